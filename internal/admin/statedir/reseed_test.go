package statedir

import (
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/node/points"
)

// One node goes on alone only if a majority of the points says that nobody else is there.
func TestOthersAreGone(t *testing.T) {
	told := func(sets ...points.Set) points.Answers { return points.Answers{Sets: sets} }
	for _, c := range []struct {
		told points.Answers
		want string
	}{
		{told(points.Set{Points: 1, Told: 1}), ""},
		{told(points.Set{Points: 3, Told: 2}), ""},
		{told(points.Set{Points: 3, Told: 1}), "1 of 3 coordination points say that the other nodes are gone"},
		{told(points.Set{Points: 1}), "0 of 1"},
		// The others may have taken the one that was wanted.
		{told(points.Set{Points: 3, Told: 3}, points.Set{Points: 1}), "0 of 1"},
		{told(points.Set{Points: 3, Told: 3}, points.Set{}), ""},
		{points.Answers{Signs: []points.Sign{{Point: "p", Node: "n2"}}}, "n2 is alive"},
		{points.Answers{Suspecting: []string{"arb1"}}, "arb1 has sided against n1"},
	} {
		err := judgeOthers("n1", c.told)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %v", c.told, err)
		}
	}
}
