// Package lockspace is the core that controls one node's kernel lock manager (DLM) by the cluster's log
// (docs/design/gfs2.md). It does what dlm_controld does beside corosync. Package state decides who is a member.
//
//	G1  No kernel starts a round before all members of that round have stopped.
//	G2  No kernel starts without a lost member while that member can still write.
//	G3  A kernel starts without a dead member only after it has closed its connection to it, so that it replays the
//	    member's journal. A member that returns is a new one to the kernel.
//	G4  A node whose kernel takes part is reset when it loses its lease or its membership.
//	G5  The kernel joins no lockspace that the node has not announced.
//
// The caller passes on what the kernel, the log and the other nodes say, and calls [Node.Tick] each [TickEvery].
package lockspace

import (
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plock"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plockpb"
)

// TickEvery is how often a node repeats its proposals, and shows its peers that it lives.
const TickEvery = 500 * time.Millisecond

// Kernel is the lock manager. A method that fails does not return.
type Kernel interface {
	AddNode(id uint32, address string, local bool)
	// RemoveNode closes the connection. The kernel then takes a member of this id for dead.
	RemoveNode(id uint32)
	AddSpace(name string, id uint32)
	RemoveSpace(name string)
	AddMember(name string, id uint32)
	RemoveMember(name string, id uint32)
	// Stop returns when the lockspace grants nothing any more.
	Stop(name string)
	Start(name string)
	// Finish lets the mount or unmount go on that waits in the kernel.
	Finish(name string, errno clusterfs.Errno)
}

// Machine is all that a [Node] acts on.
type Machine interface {
	Kernel
	plock.Wire
	// Propose a change. The node repeats it until the record shows it.
	Propose(*v1.ChangeLockspaceRequest)
	// ProposeIfRefused proposes a change only if a volume refuses a node's writes.
	ProposeIfRefused(device, node string, change *v1.ChangeLockspaceRequest)
	// Ready tells the agent that a member may mount.
	Ready(name string, member uint64)
	// Reset the machine. The node does nothing afterwards.
	Reset(why string)
}

// Node controls one kernel.
type Node struct {
	name, boot string
	machine    Machine
	record     *v1.Lockspaces
	leaseOver  bool
	wasReset   bool
	// spaces are those that the kernel has.
	spaces map[string]*space
	// known are the ids of the nodes that the kernel knows; local is this node's, or 0.
	known map[uint32]bool
	local uint32
	// ready has the member that may mount, by lockspace.
	ready map[string]uint64
	// silent counts the ticks since each peer was heard.
	silent map[string]int
}

// New returns the node of a kernel that knows no node and no lockspace.
func New(name, boot string, machine Machine) *Node {
	return &Node{
		name: name, boot: boot, machine: machine, spaces: map[string]*space{}, known: map[uint32]bool{},
		ready: map[string]uint64{}, silent: map[string]int{},
	}
}

// SetRecord takes the log's record, unless that is older than the last one.
func (n *Node) SetRecord(record *v1.Lockspaces) {
	if record.GetRevision() >= n.record.GetRevision() {
		n.record = record
		n.align()
	}
}

// SetLease says whether the node's lease is over.
func (n *Node) SetLease(over bool) {
	if over != n.leaseOver {
		n.leaseOver = over
		n.align()
	}
}

// Joining says that a mount waits in the kernel.
func (n *Node) Joining(name string) {
	s := &space{Node: n, name: name, members: map[uint32]uint64{}}
	n.spaces[name] = s
	record := n.record.GetSpaces()[name]
	if m := n.own(record); m.GetPhase() == state.Announced && n.ready[name] == m.GetNumber() {
		s.begin(record, m)
	} else {
		s.release(errNotAnnounced)
	}
	delete(n.ready, name) // a member mounts once
	n.align()
}

// Leaving says that an unmount waits in the kernel, which is done with the disk.
func (n *Node) Leaving(name string) {
	if s := n.spaces[name]; s != nil {
		s.leaving = true
		n.align()
	}
}

// Gone says that the kernel no longer has a lockspace.
func (n *Node) Gone(name string) {
	delete(n.spaces, name)
	n.align()
}

// Lock takes a request for a POSIX lock.
func (n *Node) Lock(op plock.Op) {
	for _, s := range n.spaces {
		if s.locks != nil && s.id == op.Space && !n.wasReset {
			s.locks.Request(op)
		}
	}
}

// Receive takes a message of another node.
func (n *Node) Receive(from string, m *plockpb.Message) {
	delete(n.silent, from)
	if s := n.spaces[m.GetLockspace()]; s != nil && s.locks != nil && !n.wasReset {
		s.locks.Receive(from, m)
	}
}

// Connected says that messages reach a node again, and that earlier ones may be lost.
func (n *Node) Connected(node string) {
	for _, name := range state.SortedKeys(n.spaces) {
		if s := n.spaces[name]; s.locks != nil {
			s.locks.Connected(node)
		}
	}
}

// Tick counts time. A node that was paused misses its ticks, so it blames nobody for the silence.
func (n *Node) Tick() {
	n.watchPeers()
	n.align()
}

// Peers returns the addresses of the nodes that this one talks to.
func (n *Node) Peers() map[string]string {
	addresses := map[string]string{}
	for _, peer := range state.LockPeers(n.record, n.name) {
		addresses[peer] = n.record.GetNodes()[peer].GetAddress()
	}
	return addresses
}

// Mounts says whether the kernel may use a disk. Only a reset ends that if the node can't go on.
func (n *Node) Mounts() bool {
	for _, s := range n.spaces {
		if s.joined && !s.released {
			return true
		}
	}
	return false
}

// Idle says that the node has no lockspace and expects none.
func (n *Node) Idle() bool { return n.record != nil && len(n.spaces) == 0 && !n.takesPart() }

// own returns this node's member if that is of this boot and is not lost; else nil.
func (n *Node) own(record *v1.Lockspace) *v1.LockspaceMember {
	m := state.MemberOn(record, n.name)
	if m.GetBoot() != n.boot || m.GetPhase() != state.Announced && m.GetPhase() != state.Entered {
		return nil
	}
	return m
}

func (n *Node) takesPart() bool {
	for _, record := range n.record.GetSpaces() {
		if n.own(record) != nil {
			return true
		}
	}
	return false
}
