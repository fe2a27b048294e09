package api

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestANewCFSShareNeedsOneRelease(t *testing.T) {
	g := lone("a", "CFSShare", "PathName", "/srv/home")
	for name, c := range map[string]struct {
		before map[string]*v1.Group
		other  string
		faults int
	}{
		"during an upgrade": {nil, "1.0", 1},
		"after it":          {nil, "1.1", 0},
		"during the next":   {map[string]*v1.Group{g.GetName(): g}, "1.2", 0},
	} {
		standings := map[string]*statepb.Standing{"n1": {Version: "1.1"}, "n2": {Version: c.other}}
		l := &look{State: &statepb.State{Protocol: 3, Standings: standings, Groups: c.before}}
		if faults := l.unknownCFSShares(&v1.Configuration{Groups: []*v1.Group{g}}); len(faults) != c.faults {
			t.Errorf("%s: %v", name, faults)
		}
	}
}
