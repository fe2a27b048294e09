package api

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// A user's uid must be the same on all nodes only if the group takes its files along.
func TestStandbyWithAnotherUID(t *testing.T) {
	for _, c := range []struct{ fileSystem, standby, want string }{
		{"xfs", "postgres has uid 105", ""},
		{"xfs", "postgres has uid 999", "n2 is not ready for shop: db: user postgres has uid 999 here"},
		{"tmpfs", "postgres has uid 999", ""},
	} {
		on := func(want v1.Want, account string) *statepb.GroupOnNode {
			return &statepb.GroupOnNode{Want: want, Resources: map[string]*v1.ResourceStatus{"db": {Account: account}}}
		}
		s := clusterOf(2)
		s.Groups = map[string]*v1.Group{"shop": {Name: "shop", SystemList: []string{"n1", "n2"}}}
		s.Groups["shop"].Resources = []*v1.Resource{
			{Name: "files", Type: "Mount", Attributes: map[string]string{"FSType": c.fileSystem}},
			{Name: "db", Type: "PostgreSQL"},
		}
		s.GroupStatus = map[string]*statepb.GroupStatus{"shop": {Nodes: map[string]*statepb.GroupOnNode{
			"n1": on(v1.Want_WANT_ONLINE, "postgres has uid 105"),
			"n2": on(v1.Want_WANT_OFFLINE, c.standby),
		}}}
		got := ""
		for _, f := range (&look{State: s, local: &Local{}}).found("standby-unready") {
			got += f
		}
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// A script that waits for "healthy" must not go on before a standby that has just started has ended its drill.
func TestStandbyBeforeItsFirstDrill(t *testing.T) {
	for name, c := range map[string]struct {
		probed, undrilled bool
		findings          int
	}{"unprobed": {false, false, 1}, "undrilled": {true, true, 1}, "ready": {true, false, 0}} {
		s := clusterOf(2)
		s.NodeStatus = map[string]*statepb.NodeStatus{"n2": {Phase: statepb.NodePhase_NODE_PHASE_RUNNING}}
		s.Groups = map[string]*v1.Group{"shop": {Name: "shop", SystemList: []string{"n1", "n2"},
			Resources: []*v1.Resource{{Name: "db"}}}}
		s.GroupStatus = map[string]*statepb.GroupStatus{"shop": {Nodes: map[string]*statepb.GroupOnNode{
			"n1": {Want: v1.Want_WANT_ONLINE},
			"n2": {Probed: c.probed, Resources: map[string]*v1.ResourceStatus{"db": {Undrilled: c.undrilled}}},
		}}}
		if found := (&look{State: s, local: &Local{}}).found("standby-unknown"); len(found) != c.findings {
			t.Errorf("%s: %v", name, found)
		}
	}
}

// The status and the dry runs know of a standby without room.
func TestStandbyWithoutSpace(t *testing.T) {
	s := clusterOf(2)
	s.Groups = map[string]*v1.Group{"shop": {Name: "shop", SystemList: []string{"n1", "n2"}}}
	s.GroupStatus = map[string]*statepb.GroupStatus{"shop": {Nodes: map[string]*statepb.GroupOnNode{
		"n1": {Want: v1.Want_WANT_ONLINE}, "n2": {Probed: true},
	}}}
	l := &look{State: s, local: &Local{}}
	l.local.Conditions = []Condition{{Code: health.DiskFull, Node: "n2", Message: "n2: /run/holdfast is full"}}
	const want = "n2 is not ready for shop: /run/holdfast is full"
	if found := l.found("standby-unready"); len(found) != 1 || found[0] != want {
		t.Errorf("status: %v", found)
	}
	move := []*v1.SimulatedGroup{{Group: "shop", Before: "n1", NodesAfter: []string{"n2"}}}
	if doubts := l.facts().Doubts(move, true); len(doubts) != 1 || doubts[0] != want {
		t.Errorf("dry run: %v", doubts)
	}
}

// found returns the conditions whose codes begin so.
func (l *look) found(code string) (briefs []string) {
	for _, c := range l.status().GetConditions() {
		if strings.HasPrefix(c.GetCode(), code) {
			briefs = append(briefs, c.GetBrief())
		}
	}
	return briefs
}
