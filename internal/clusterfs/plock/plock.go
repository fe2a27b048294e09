// Package plock is the core that grants the POSIX locks of one GFS2 (docs/design/gfs2.md). The kernel passes each
// fcntl call to its node's member. The oldest member is also the master, which finds conflicts.
//
// Members own the truth: each tells the master what it holds, and tells a new master everything. The master counts a
// grant as held until the member has seen it. So only a member's own word frees or weakens its lock.
//
//	P1  Two owners never hold locks that exclude each other, whichever messages are lost.
//	P2  An unlock that has returned is in nobody's way.
//	P3  Requests that do not wait are answered in their order, and a close is not answered.
//
// The caller delivers each node's messages at most once. After it may have lost one, it calls [Locks.Connected].
package plock

import (
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plockpb"
)

// Kind of an [Op], by the kernel's number.
type Kind uint8

// The kinds.
const (
	Lock Kind = iota + 1
	Unlock
	Test
	// Cancel takes back a Lock that waits. Linux 6.1 sends a closing Unlock instead.
	Cancel
)

// Op is a request of the kernel, or its answer.
type Op struct {
	Kind            Kind
	Exclusive, Wait bool
	// Close: the owner has closed the file, and nobody waits for an answer.
	Close     bool
	Pid, Node uint32
	// Result is 0 or a negative errno. A Test gets 1 and the lock in its way.
	Result                    int32
	Space                     uint32
	Inode, First, Last, Owner uint64
}

// Peer is a member of the lockspace.
type Peer struct {
	Node string
	ID   uint32
}

// Wire takes what a [Locks] puts out.
type Wire interface {
	Send(node string, m *plockpb.Message)
	Answer(Op)
}

// Locks is one node's part in the POSIX locks of a lockspace.
type Locks struct {
	name string
	self Peer
	wire Wire
	// round is 0 while the lockspace is stopped.
	round  uint64
	member member
	// master is nil unless this node is it.
	master *master
	// own are the messages to this node itself.
	own []*plockpb.Message
}

// New returns a node's part in a lockspace, which is stopped.
func New(name string, self Peer, wire Wire) *Locks {
	l := &Locks{name: name, self: self, wire: wire}
	l.member = member{Locks: l, held: map[uint64]locks.Table{}}
	return l
}

// Stop lets all requests wait for the next start.
func (l *Locks) Stop() { l.round, l.master, l.member.masterNode = 0, nil, "" }

// Start a round with these members, the oldest first. The locks of all others are free from now on.
func (l *Locks) Start(round uint64, members []Peer) {
	l.round, l.master, l.member.masterNode = round, nil, members[0].Node
	if members[0] == l.self {
		l.master = newMaster(l, members)
	}
	l.member.report()
	l.drain()
}

// Request takes a request of the kernel.
func (l *Locks) Request(op Op) {
	l.member.queue = append(l.member.queue, op)
	l.member.advance()
	l.drain()
}

// Receive takes a message of another node.
func (l *Locks) Receive(from string, m *plockpb.Message) {
	l.receive(from, m)
	l.drain()
}

// Connected says that messages reach a node again, and that earlier ones may be lost.
func (l *Locks) Connected(node string) {
	if l.master != nil {
		l.master.poll(node)
	} else if node == l.member.masterNode {
		l.member.report()
	}
}

func (l *Locks) receive(from string, m *plockpb.Message) {
	switch {
	case l.round == 0 || m.GetRound() != l.round:
	case m.GetPoll() != nil || m.GetReply() != nil:
		l.member.receive(m)
	case l.master != nil:
		l.master.receive(from, m)
	}
}

func (l *Locks) send(node string, m *plockpb.Message) {
	m.Lockspace, m.Round = l.name, l.round
	if node == l.self.Node {
		l.own = append(l.own, m)
	} else {
		l.wire.Send(node, m)
	}
}

func (l *Locks) drain() {
	for len(l.own) > 0 {
		m := l.own[0]
		l.own = l.own[1:]
		l.receive(l.self.Node, m)
	}
}

// lockOf returns what an op asks for.
func (l *Locks) lockOf(op Op) *fspb.Lock {
	lock := &fspb.Lock{
		Session: uint64(l.self.ID), Owner: op.Owner, Pid: op.Pid, First: op.First, Last: op.Last, Kind: locks.Shared,
	}
	if op.Kind == Unlock {
		lock.Kind = locks.Unlock
	} else if op.Exclusive {
		lock.Kind = locks.Exclusive
	}
	return lock
}
