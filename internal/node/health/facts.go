package health

import (
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Facts are all that a judgement rests on. The methods need only the first three fields.
type Facts struct {
	*statepb.State
	Local *Local
	Now   time.Time
	// CertificatesAhead is how far the clock by which certificates end is ahead of Now.
	CertificatesAhead time.Duration

	// These are as the status shows them.
	Nodes        []*v1.NodeInfo
	Groups       []*v1.GroupInfo
	Sites        []*v1.GlobalSite
	GlobalGroups []*v1.GlobalGroup
	FileSystems  []*v1.ClusterFS
	// Judged are the conditions, for the promises.
	Judged []*v1.Condition
}

func (f *Facts) hasQuorum() bool { return f.Local.Lease.Held && f.Local.Leader != "" }

func (f *Facts) isMember(node string) bool { return state.MemberOf(f.State, node) != nil }

func (f *Facts) on(group, node string) *statepb.GroupOnNode {
	return f.GetGroupStatus()[group].GetNodes()[node]
}

func (f *Facts) sortedGroups() (all []*v1.Group) {
	for _, name := range state.SortedKeys(f.GetGroups()) {
		all = append(all, f.GetGroups()[name])
	}
	return all
}

// trouble is what a node has reported under a code; empty: nothing.
func (f *Facts) trouble(code, node string) string {
	for _, c := range f.Local.Conditions {
		if c.Code == code && c.Node == node {
			return strings.TrimPrefix(c.Message, node+": ")
		}
	}
	return ""
}

func (f *Facts) Peer(node string) *guardpb.PeerState {
	for _, p := range f.Local.Peers.GetPeers() {
		if p.GetNode() == node {
			return p
		}
	}
	return nil
}

// StoppedHere: the node that is asked has stopped everything, which the state can't know without a quorum.
func (f *Facts) StoppedHere(node string) bool { return f.Local.Lease.Stopped && node == f.Local.Node }

// LastOf is the newest event about a node with one of these codes; nil: none is kept.
func (f *Facts) LastOf(node string, codes ...string) *v1.Event {
	for _, e := range slices.Backward(f.GetEvents()) {
		if e.GetNode() == node && slices.Contains(codes, e.GetCode()) {
			return e
		}
	}
	return nil
}

// Others are the members of the view but this one.
func (f *Facts) Others() (names []string) {
	for _, m := range f.GetView().GetMembers() {
		if m.GetNode() != f.Local.Node {
			names = append(names, m.GetNode())
		}
	}
	return names
}
