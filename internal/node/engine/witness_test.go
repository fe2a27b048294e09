package engine

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Which side of a split should win: what counts, and what counts where nothing is set.
func TestWeightOfASide(t *testing.T) {
	s := &statepb.State{
		Cluster: &v1.Cluster{PreferredSite: "west"},
		Nodes: map[string]*v1.Node{
			"n1": {Name: "n1", Site: "east", Weight: new(uint32(5))}, "n2": {Name: "n2", Site: "east", Weight: new(uint32(0))},
			"n3": {Name: "n3", Site: "west"}, "n4": {Name: "n4", Site: "west"},
		},
		Groups: map[string]*v1.Group{"db": {Name: "db", Priority: new(uint32(10))}, "web": {Name: "web"}, "test": {Name: "test", Priority: new(uint32(0))}},
		GroupStatus: map[string]*statepb.GroupStatus{
			"db":   {Instances: map[string]*statepb.Instance{"": {Online: true, Active: "n3"}}},
			"web":  {Instances: map[string]*statepb.Instance{"": {Online: true, Active: "n1"}}},
			"test": {Instances: map[string]*statepb.Instance{"": {Online: true, Active: "n2"}}},
		},
	}
	east, west := []string{"n1", "n2"}, []string{"n3", "n4"}
	for _, c := range []struct {
		rule       v1.PreferredFencing
		east, west uint64
	}{
		{v1.PreferredFencing_PREFERRED_FENCING_NONE, 0, 0},
		{v1.PreferredFencing_PREFERRED_FENCING_NODE_WEIGHT, 5, 2},
		{v1.PreferredFencing_PREFERRED_FENCING_GROUP_PRIORITY, 1, 10},
		{v1.PreferredFencing_PREFERRED_FENCING_SITE, 0, 2},
	} {
		s.Cluster.PreferredFencing = c.rule
		if e, w := weight(s, east), weight(s, west); e != c.east || w != c.west {
			t.Errorf("%v: %d and %d, want %d and %d", c.rule, e, w, c.east, c.west)
		}
		if outweighs(s, west, east) != (c.west > c.east) || outweighs(s, east, west) != (c.east > c.west) {
			t.Errorf("%v: the wrong side should win", c.rule)
		}
	}
	s.GroupStatus["db"].Instances[""].Online = false
	s.Cluster.PreferredFencing = v1.PreferredFencing_PREFERRED_FENCING_GROUP_PRIORITY
	if w := weight(s, west); w != 0 {
		t.Errorf("a group that is offline weighs %d", w)
	}
}
