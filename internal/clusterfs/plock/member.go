package plock

import (
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plockpb"
)

// member answers the kernel, and knows what this node holds.
type member struct {
	*Locks
	// masterNode is empty while the lockspace is stopped.
	masterNode string
	held       map[uint64]locks.Table
	// queue has the ops that have not begun. The kernel matches answers by their order, so they wait for each other.
	queue []Op
	calls []*call
	// The current talk, and how many messages it has had in each direction.
	talk, sent, seen uint64
	lastCall         uint64
}

// call is an op that waits for the master.
type call struct {
	Op
	number uint64
	kind   plockpb.Request_Kind
}

func (m *member) tell(message *plockpb.Message) {
	if m.masterNode != "" { // else the next report makes up for it
		m.sent++
		message.Talk, message.Sequence = m.talk, m.sent
		m.send(m.masterNode, message)
	}
}

// report begins a new talk. Grants of earlier talks do not count from now on.
func (m *member) report() {
	m.talk, m.sent, m.seen = m.talk+1, 0, 0
	for _, inode := range slices.Sorted(maps.Keys(m.held)) {
		m.tellHoldings(inode)
	}
	m.tell(&plockpb.Message{Body: &plockpb.Message_Reported{Reported: &fspb.Empty{}}})
	for _, c := range m.calls {
		m.tellCall(c)
	}
}

func (m *member) tellHoldings(inode uint64) {
	holdings := &plockpb.Holdings{Inode: inode, Locks: m.held[inode], Seen: m.seen}
	m.tell(&plockpb.Message{Body: &plockpb.Message_Holdings{Holdings: holdings}})
}

func (m *member) tellCall(c *call) {
	request := &plockpb.Request{Number: c.number, Kind: c.kind, Inode: c.Inode, Lock: m.lockOf(c.Op)}
	m.tell(&plockpb.Message{Body: &plockpb.Message_Request{Request: request}})
}

func (m *member) ask(kind plockpb.Request_Kind, op Op) {
	m.lastCall++
	c := &call{Op: op, number: m.lastCall, kind: kind}
	m.calls = append(m.calls, c)
	m.tellCall(c)
}

func (m *member) answer(op Op, errno clusterfs.Errno) {
	op.Result = -int32(errno)
	m.wire.Answer(op)
}

// advance begins queued ops, until one that does not wait needs the master.
func (m *member) advance() {
	for len(m.queue) > 0 && !slices.ContainsFunc(m.calls, func(c *call) bool { return !c.Wait }) {
		op := m.queue[0]
		m.queue = m.queue[1:]
		m.begin(op)
	}
}

func (m *member) begin(op Op) {
	switch {
	case op.Kind == Lock && op.Wait:
		m.ask(plockpb.Request_KIND_WAIT, op)
	case op.Kind == Lock:
		m.ask(plockpb.Request_KIND_TRY, op)
	case op.Kind == Test:
		m.ask(plockpb.Request_KIND_TEST, op)
	case op.Kind == Unlock && op.Close:
		m.close(op)
	case op.Kind == Unlock:
		m.set(op)
		m.ask(plockpb.Request_KIND_SYNC, op)
	case op.Kind == Cancel:
		m.cancel(op)
	default:
		m.answer(op, clusterfs.EINVAL)
	}
}

// set changes what this node holds.
func (m *member) set(op Op) {
	m.held[op.Inode] = m.held[op.Inode].With(m.lockOf(op))
	if len(m.held[op.Inode]) == 0 {
		delete(m.held, op.Inode)
	}
	m.tellHoldings(op.Inode)
}

// close also ends the owner's waits, since Linux 6.1 tells of a killed waiter in this way. If another thread has closed
// the file, the waiter lives and needs an answer. The kernel ignores the answer to a dead one.
func (m *member) close(op Op) {
	for {
		c := m.takeWaiter(func(c *call) bool { return c.Inode == op.Inode && c.Owner == op.Owner })
		if c == nil {
			break
		}
		m.answer(c.Op, clusterfs.EINTR)
	}
	m.set(op)
}

func (m *member) cancel(op Op) {
	waiter := op
	waiter.Kind, waiter.Wait = Lock, true
	if m.takeWaiter(func(c *call) bool { return c.Op == waiter }) == nil {
		m.answer(op, clusterfs.ENOENT) // the kernel then waits for the lock's own answer
	} else {
		m.answer(op, clusterfs.OK)
	}
}

// takeWaiter withdraws the first matching call that waits for a lock; nil: there is none.
func (m *member) takeWaiter(matches func(*call) bool) *call {
	c := m.take(func(c *call) bool { return c.kind == plockpb.Request_KIND_WAIT && matches(c) })
	if c != nil {
		m.tell(&plockpb.Message{Body: &plockpb.Message_Cancel{Cancel: c.number}})
	}
	return c
}

func (m *member) take(matches func(*call) bool) *call {
	i := slices.IndexFunc(m.calls, matches)
	if i < 0 {
		return nil
	}
	c := m.calls[i]
	m.calls = slices.Delete(m.calls, i, i+1)
	return c
}

func (m *member) receive(message *plockpb.Message) {
	switch {
	case message.GetPoll() != nil:
		m.report()
	case message.GetTalk() == m.talk && message.GetSequence() == m.seen+1:
		m.seen++
		m.finish(message.GetReply())
		m.advance()
	}
}

func (m *member) finish(reply *plockpb.Reply) {
	c := m.take(func(c *call) bool { return c.number == reply.GetNumber() })
	blocker := reply.GetBlocker()
	switch {
	case c == nil: // a grant has crossed its cancellation
		m.tellHoldings(reply.GetInode())
	case c.kind == plockpb.Request_KIND_TEST && blocker != nil:
		op := c.Op
		op.Exclusive, op.First, op.Last = blocker.GetKind() == locks.Exclusive, blocker.GetFirst(), blocker.GetLast()
		op.Pid, op.Node, op.Result = blocker.GetPid(), uint32(blocker.GetSession()), 1
		m.wire.Answer(op)
	case c.kind == plockpb.Request_KIND_TEST, c.kind == plockpb.Request_KIND_SYNC:
		m.answer(c.Op, clusterfs.OK)
	case blocker != nil:
		m.answer(c.Op, clusterfs.EAGAIN)
	case m.weakens(c.Op):
		m.set(c.Op)
		m.ask(plockpb.Request_KIND_SYNC, c.Op) // P2
	default:
		m.set(c.Op)
		m.answer(c.Op, clusterfs.OK)
	}
}

// weakens says whether a lock turns an exclusive one of its owner into a shared one.
func (m *member) weakens(op Op) bool {
	return !op.Exclusive && slices.ContainsFunc(m.held[op.Inode], func(l *fspb.Lock) bool {
		return l.Owner == op.Owner && l.Kind == locks.Exclusive && l.First <= op.Last && op.First <= l.Last
	})
}
