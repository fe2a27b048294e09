package service

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

func TestPoolPrefersAnotherZoneThatHasRoom(t *testing.T) {
	p := &placement{holdings: map[string]recipe.Holding{}, zones: state.Zones{"n1": "a", "n2": "a", "n3": "b"}}
	for i, node := range []string{"n1", "n2", "n3"} {
		p.pools = append(p.pools, &v1.NodePool{Node: node})
		p.holdings[node] = recipe.Holding{HasPool: true, Spare: int64(30 - 10*i)}
	}
	for total, want := range map[int64]string{10: "n1 n3", 11: "n1 n2"} {
		if p.choose(nil, 0, total); strings.Join(p.holders, " ") != want {
			t.Errorf("for %d bytes: %v", total, p.holders)
		}
	}
}
