package plock

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plockpb"
)

// master finds conflicts for one round. It answers nothing until every member has reported.
type master struct {
	*Locks
	talks map[string]*talk
	// held has the members' last word, by inode.
	held map[uint64]locks.Table
	// grants have not come back as holdings yet.
	grants []grant
	// open requests, the oldest first.
	open []request
}

// talk is the master's side of a member's talk.
type talk struct {
	Peer
	number, received, sent uint64
	reported               bool
}

type request struct {
	*plockpb.Request
	from *talk
}

type grant struct {
	request
	sequence uint64
}

func newMaster(l *Locks, members []Peer) *master {
	m := &master{Locks: l, talks: map[string]*talk{}, held: map[uint64]locks.Table{}}
	for _, p := range members {
		m.talks[p.Node] = &talk{Peer: p}
		if p != l.self {
			m.poll(p.Node) // it may have reported before this node started the round
		}
	}
	return m
}

func (m *master) poll(node string) {
	if m.talks[node] != nil {
		m.send(node, &plockpb.Message{Body: &plockpb.Message_Poll{Poll: &fspb.Empty{}}})
	}
}

func (m *master) receive(from string, message *plockpb.Message) {
	t := m.talks[from]
	if t == nil {
		return
	}
	if message.GetTalk() > t.number && message.GetSequence() == 1 {
		m.forget(t)
		*t = talk{Peer: t.Peer, number: message.GetTalk()}
	}
	if message.GetTalk() != t.number || message.GetSequence() != t.received+1 {
		return
	}
	t.received++
	switch body := message.GetBody().(type) {
	case *plockpb.Message_Holdings:
		m.setHoldings(t, body.Holdings)
	case *plockpb.Message_Reported:
		t.reported = true
	case *plockpb.Message_Request:
		m.open = append(m.open, request{body.Request, t})
	case *plockpb.Message_Cancel:
		m.open = slices.DeleteFunc(m.open, func(r request) bool { return r.from == t && r.Number == body.Cancel })
	}
	m.serve()
}

// forget all that a member has said. Nothing is granted before it has reported again.
func (m *master) forget(t *talk) {
	for inode := range m.held {
		m.setHeld(t, inode, nil)
	}
	m.grants = slices.DeleteFunc(m.grants, func(g grant) bool { return g.from == t })
	m.open = slices.DeleteFunc(m.open, func(r request) bool { return r.from == t })
}

func (m *master) setHeld(t *talk, inode uint64, held []*fspb.Lock) {
	m.held[inode] = append(m.held[inode].Without(uint64(t.ID)), held...)
	if len(m.held[inode]) == 0 {
		delete(m.held, inode)
	}
}

func (m *master) setHoldings(t *talk, h *plockpb.Holdings) {
	m.setHeld(t, h.GetInode(), h.GetLocks())
	m.grants = slices.DeleteFunc(m.grants, func(g grant) bool {
		return g.from == t && g.Inode == h.GetInode() && g.sequence <= h.GetSeen()
	})
}

func (m *master) serve() {
	for _, t := range m.talks {
		if !t.reported {
			return
		}
	}
	waiting := m.open[:0]
	for _, r := range m.open {
		if !m.reply(r) {
			waiting = append(waiting, r)
		}
	}
	m.open = waiting
}

// reply to a request, unless it has to wait.
func (m *master) reply(r request) bool {
	reply := &plockpb.Reply{Number: r.Number, Inode: r.Inode}
	if r.Kind != plockpb.Request_KIND_SYNC {
		reply.Blocker = m.blocker(r)
	}
	if r.Kind == plockpb.Request_KIND_WAIT && reply.Blocker != nil {
		return false
	}
	t := r.from
	t.sent++
	if reply.Blocker == nil && (r.Kind == plockpb.Request_KIND_WAIT || r.Kind == plockpb.Request_KIND_TRY) {
		m.grants = append(m.grants, grant{r, t.sent})
	}
	m.send(t.Node, &plockpb.Message{Talk: t.number, Sequence: t.sent, Body: &plockpb.Message_Reply{Reply: reply}})
	return true
}

func (m *master) blocker(r request) *fspb.Lock {
	for _, g := range m.grants {
		if g.Inode == r.Inode && locks.Excludes(g.Lock, r.Lock) {
			return g.Lock
		}
	}
	return m.held[r.Inode].Blocker(r.Lock)
}
