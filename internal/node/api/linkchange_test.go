package api

import (
	"fmt"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// nodesOn makes three nodes with a link in each network. A network is an address without the node's number.
func nodesOn(networks ...string) (nodes []*v1.Node) {
	for n := 1; n <= 3; n++ {
		node := &v1.Node{Name: fmt.Sprint("n", n)}
		for _, network := range networks {
			node.Links = append(node.Links, &v1.Link{Address: fmt.Sprint(network, n)})
		}
		nodes = append(nodes, node)
	}
	return nodes
}

func TestLinkChanges(t *testing.T) {
	const up, down = guardpb.LinkState_LINK_STATE_UP, guardpb.LinkState_LINK_STATE_DOWN
	const cutOff, absent = "would keep no link to n2", "node n3: is not in the cluster"
	for name, c := range map[string]struct {
		networks    []string
		second      guardpb.LinkState
		gfs2        bool
		fault, note string
	}{
		"no change":               {networks: []string{"10.0.1.", "10.0.2."}, second: down, gfs2: true},
		"a new link":              {networks: []string{"10.0.1.", "10.0.2.", "fd00::"}, second: down, gfs2: true},
		"one link changes":        {networks: []string{"fd00::", "10.0.2."}, second: up, note: absent},
		"the first link goes":     {networks: []string{"10.0.2."}, second: up, note: absent},
		"a dead link is repaired": {networks: []string{"10.0.1.", "fd00::"}, second: down, gfs2: true, note: absent},
		"only a dead link stays":  {networks: []string{"fd00::", "10.0.2."}, second: down, fault: cutOff, note: absent},
		"all links change":        {networks: []string{"fd00::", "fd01::"}, second: up, fault: cutOff, note: absent},
		"the link of a GFS2": {
			networks: []string{"fd00::", "10.0.2."}, second: up, gfs2: true, fault: "unmount each GFS2", note: absent,
		},
	} {
		l := &look{
			State: &statepb.State{
				Nodes: map[string]*v1.Node{},
				View:  &statepb.View{Members: []*statepb.Member{{Node: "n1"}, {Node: "n2"}}},
			},
			local: &Local{Node: "n1", Peers: &guardpb.Peers{
				Peers: []*guardpb.PeerState{{Node: "n2", Links: []guardpb.LinkState{up, c.second}}},
			}},
		}
		for _, n := range nodesOn("10.0.1.", "10.0.2.") {
			l.Nodes[n.GetName()] = n
		}
		if c.gfs2 {
			space := &v1.Lockspace{Members: []*v1.LockspaceMember{{Node: "n2"}}}
			l.Lockspaces = &v1.Lockspaces{Spaces: map[string]*v1.Lockspace{"home": space}}
		}
		cfg := &v1.Configuration{Nodes: nodesOn(c.networks...)}
		faults, notes := l.unsafeLinkChanges(cfg), l.absentFromLinkChange(cfg)
		if (len(faults) > 0) != (c.fault != "") || !strings.Contains(fmt.Sprint(faults), c.fault) {
			t.Errorf("%s: the faults are %v, not %q", name, faults, c.fault)
		}
		if (len(notes) > 0) != (c.note != "") || !strings.Contains(fmt.Sprint(notes), c.note) {
			t.Errorf("%s: the notes are %v, not %q", name, notes, c.note)
		}
	}
}
