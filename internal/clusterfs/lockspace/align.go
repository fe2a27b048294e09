package lockspace

import (
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// align brings the kernel in line with the record. It needs none of the records in between.
func (n *Node) align() {
	if n.wasReset {
		return
	}
	if why := n.whyReset(); why != "" {
		n.wasReset = true
		n.machine.Reset(why)
		return
	}
	names := state.SortedKeys(n.spaces)
	for _, name := range names {
		n.spaces[name].stop()
	}
	n.alignNodes() // G3: between stop and start
	for _, name := range names {
		n.spaces[name].start()
		n.spaces[name].propose()
	}
	for _, name := range state.SortedKeys(n.record.GetSpaces()) {
		n.prepare(name)
		n.shutOut(name)
	}
}

// whyReset is G4. The kernel can't drop a GFS2 whose locks others have recovered: even a forced unmount hangs.
func (n *Node) whyReset() string {
	if !n.Mounts() {
		return ""
	}
	if n.leaseOver {
		return "this node has lost its lease"
	}
	for _, s := range n.spaces {
		left := s.leaving && state.MemberOn(s.inRecord(), n.name) == nil
		if s.joined && !s.released && s.me() == nil && !left {
			return "the cluster counts this node as lost"
		}
	}
	return n.record.GetNodes()[n.name].GetExpelled()
}

// alignNodes tells the kernel of the nodes. Its own id can change only while it has no lockspace.
func (n *Node) alignNodes() {
	wanted := map[uint32]bool{}
	for _, entry := range n.record.GetNodes() {
		wanted[entry.GetId()] = true
	}
	for _, id := range slices.Sorted(maps.Keys(n.known)) {
		if wanted[id] || id == n.local && len(n.spaces) > 0 {
			continue
		}
		n.machine.RemoveNode(id)
		delete(n.known, id)
		if id == n.local {
			n.local = 0
		}
	}
	for _, node := range state.SortedKeys(n.record.GetNodes()) {
		entry, local := n.record.Nodes[node], node == n.name
		if n.known[entry.Id] || local && (n.local != 0 || entry.Boot != n.boot) {
			continue
		}
		n.machine.AddNode(entry.Id, entry.Address, local)
		n.known[entry.Id] = true
		if local {
			n.local = entry.Id
		}
	}
}

// prepare lets an announced member mount. It does not while a member is lost: the agent can give up its wait for the
// fence, but a mount in the kernel could not.
func (n *Node) prepare(name string) {
	record := n.record.Spaces[name]
	m := n.own(record)
	if m.GetPhase() != state.Announced || m.NodeId != n.local || n.spaces[name] != nil || n.ready[name] == m.Number {
		return
	}
	if state.LockspaceTrouble(record) == "" {
		n.ready[name] = m.Number
		n.machine.Ready(name, m.Number)
	}
}

// shutOut asks a volume whether it refuses the expired members (G2). The log itself knows when a disk does.
func (n *Node) shutOut(name string) {
	record := n.record.Spaces[name]
	if !state.OnVolume(record) || n.own(record) == nil {
		return
	}
	for _, m := range state.MembersIn(record, state.Expired) {
		n.machine.ProposeIfRefused(record.Device, m.Node, &v1.ChangeLockspaceRequest{
			Kind: v1.ChangeLockspaceRequest_KIND_SHUT_OUT, Lockspace: name, Member: m.Number,
		})
	}
}
