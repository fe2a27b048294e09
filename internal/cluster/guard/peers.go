package guard

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
)

// sentRing is for how many rounds send times are kept: a lease of the longest
// peerinact at the shortest heartbeat fits.
const sentRing = 8192

// stamp names a heartbeat of a node.
type stamp struct{ incarnation, sequence uint64 }

func (a stamp) newer(b stamp) bool {
	return a.incarnation > b.incarnation || a.incarnation == b.incarnation && a.sequence > b.sequence
}

// peer is a configured node.
type peer struct {
	node      string
	addresses []string
	linkNames []string
	links     []link

	// By the applied view: 0 if not a voter.
	raftID      uint64
	incarnation uint64
	stays       uint64

	newest    stamp         // newest heartbeat, fresh or not
	infoStamp stamp         // heartbeat that info is of
	info      Heartbeat     // what its newest fresh heartbeat said
	heardAt   time.Duration // newest fresh heartbeat on any link; at first: when this peer was configured
	since     time.Duration // configured
	backAt    time.Duration // its first link came up again
	everHeard bool
	down      bool // silent on all links for peerinact
	state     guardpb.LinkState

	// What this node acknowledges of it (L6).
	young   stamp
	youngAt time.Duration

	// What it acknowledges of this node.
	acked  uint64 // newest number that counts
	newAck ack    // newest that arrived, whether it counts or not

	boots     boots
	suspicion suspicion
	// Its newest goodbye, and when it was first heard. A change of the view is no news of it.
	bye   stamp
	byeAt time.Duration

	silenceNumber uint64
	silenceEnd    time.Duration
}

// ack is an acknowledgement as it arrived.
type ack struct {
	sequence    uint64
	incarnation uint64 // of the guard that gave it
	raftID      uint64
	appended    uint64
}

// link to one peer.
type link struct {
	last      stamp // newest packet
	lastAt    time.Duration
	heardAt   time.Duration // newest fresh packet
	everHeard bool
	state     guardpb.LinkState
	// Since when it is up, how often it has failed, and how often lately.
	upAt     time.Duration
	failures uint64
	flaps    int
	// The peer's guard that was heard before it failed last.
	guard uint64
	// flapping: it has to hold for a while before it is told as up.
	flapping bool
	counters
}

const (
	// flapsFree failures have no consequences. Each minute for which the link holds takes one off.
	flapsFree = 3
	// probation after one more; it doubles with each that follows, up to longestProbation. Meanwhile the
	// cluster shows as degraded, so a longer one would call people to a link that works.
	probation, longestProbation = 10 * time.Second, time.Minute
)

// probation of a link that comes and goes, counted from when it is up again. It is only told:
// heartbeats over the link count as ever, so that it ends no lease and no membership.
func (l *link) probation() time.Duration {
	if l.flaps <= flapsFree {
		return 0
	}
	return min(probation<<(l.flaps-flapsFree-1), longestProbation)
}

// failed: it was up.
func (l *link) failed(now time.Duration) {
	l.failures++
	l.flaps -= min(int((now-l.upAt)/time.Minute), l.flaps)
	l.guard = l.last.incarnation
}

// back it is. Another guard at its other end means that the node was away, not the link.
func (l *link) back(now time.Duration) {
	l.state, l.upAt = guardpb.LinkState_LINK_STATE_UP, now
	switch l.guard {
	case 0:
	case l.last.incarnation:
		l.flaps = min(l.flaps+1, flapsFree+8)
	default:
		l.flaps = 0
	}
}

// judge whether l is on probation; true: that has changed.
func (l *link) judge(now time.Duration) bool {
	was := l.flapping
	long := l.probation()
	l.flapping = long > 0 && (l.state != guardpb.LinkState_LINK_STATE_UP || now < l.upAt+long)
	return l.flapping != was
}

// told is the state of l for others than guard.
func (l *link) told() guardpb.LinkState {
	if l.flapping && l.state == guardpb.LinkState_LINK_STATE_UP {
		return guardpb.LinkState_LINK_STATE_TROUBLE
	}
	return l.state
}

// Receive takes an authenticated heartbeat of peer from that arrived on link.
// Replays are found here.
func (c *Core) Receive(now time.Duration, linkIndex int, from string, hb Heartbeat) {
	c.begin(now)
	c.noteEcho(&hb)
	p := c.byName[from]
	if p == nil || p == c.self || linkIndex < 0 || linkIndex >= len(p.links) {
		c.Dropped(linkIndex, from, DropForeign)
		return
	}
	l := &p.links[linkIndex]
	st := stamp{hb.Incarnation, hb.Sequence}
	switch {
	case !c.speaks(p, &hb):
		return
	case st.incarnation == 0 || st.sequence == 0 || hb.AckIncarnation == c.cfg.Incarnation && hb.Ack > c.seq:
		l.malformed++
		return
	case !st.newer(l.last) || st.incarnation < p.newest.incarnation: // H2
		l.replayed++
		return
	}
	if l.last.incarnation == st.incarnation {
		l.lost += st.sequence - l.last.sequence - 1
		l.arrival.add(c.now - l.lastAt)
	}
	l.received++
	l.last, l.lastAt = st, c.now
	if st.newer(p.newest) {
		p.newest = st
	}
	sent, ok := c.sentTime(hb.EchoSequence)
	hearsUs := hb.EchoIncarnation == c.cfg.Incarnation && ok && c.now-sent <= c.echoLimit()
	c.spoke(p, hb.Boot, hearsUs)
	if !hearsUs {
		return // H1
	}
	l.roundTrip.add(c.now - sent - hb.EchoDelay)
	c.silenceOver(p, st)
	c.heard(p, l)
	if st.newer(p.infoStamp) {
		c.take(p, st, &hb)
		c.together(p)
	}
	c.heardSuspect(p)
}

// together moves the own rounds towards those of the first peer, in the order of names, that is heard (H7): step by
// step, so that no round comes late.
func (c *Core) together(p *peer) {
	for _, first := range c.peers {
		if first == c.self || c.quick > 0 {
			return // the others go by this node
		}
		if first == p {
			break
		}
		if first.everHeard && !first.down {
			return
		}
	}
	every := c.roundEvery()
	off := c.now - c.lastBeat
	if off > every/2 {
		off -= every
	}
	if max(off, -off) > every/300 {
		c.nextBeat = max(c.nextBeat+min(max(off/4, -every/16), every/16), c.now)
		c.schedule()
	}
}

// echoLimit is how old the number that a packet echoes may be. It allows for what
// is lost on the way before the link shows trouble anyhow.
func (c *Core) echoLimit() time.Duration {
	return min(c.inact, max(c.trouble, 3*c.heartbeat))
}

// sentTime of an own round, if it is still known.
func (c *Core) sentTime(seq uint64) (time.Duration, bool) {
	if seq == 0 || seq > c.seq || c.seq-seq >= sentRing {
		return 0, false
	}
	return c.sentAt[seq%sentRing], true
}

// heard: p is alive, and l works both ways.
func (c *Core) heard(p *peer, l *link) {
	l.heardAt = c.now
	p.heardAt, p.down = c.now, false
	if l.state != guardpb.LinkState_LINK_STATE_UP {
		l.everHeard, p.everHeard = true, true
		l.back(c.now)
		c.peersDirty = true
		if l.judge(c.now); l.flapping {
			c.soonest(c.now + l.probation())
		}
		if c.linksUp(p) == 1 {
			p.backAt = c.now
			c.soonest(c.now + graceBeats*c.heartbeat)
		}
		c.sumUp(p)
		c.soonest(c.now + c.trouble)
	}
}

func (c *Core) linksUp(p *peer) (n int) {
	for i := range p.links {
		if p.links[i].state == guardpb.LinkState_LINK_STATE_UP {
			n++
		}
	}
	return n
}

// take what the newest heartbeat of p says.
func (c *Core) take(p *peer, st stamp, hb *Heartbeat) {
	was := &p.info
	if was.RaftID != hb.RaftID || was.Incarnation != hb.Incarnation || (was.EngineDown > 0) != (hb.EngineDown > 0) {
		c.peersDirty = true
	}
	// These change on all peers at once, and decide nothing: one table for all of them is enough.
	if was.Epoch != hb.Epoch || was.Leader != hb.Leader || was.HoldsLease != hb.HoldsLease {
		c.peersStale = true
	}
	every := was.Every
	p.infoStamp, p.info = st, *hb
	if hb.Every != every {
		c.hurry()
	}
	if hb.Seeded && !c.seeded {
		c.seed()
	}
	if hb.Stopped || hb.Remains {
		c.heardGoodbye(p, hb)
	} else if !p.suspicion.raised {
		p.young, p.youngAt = st, c.now
	}
	p.newAck = ack{}
	if hb.Ack != 0 && hb.AckIncarnation == c.cfg.Incarnation { // L1
		p.newAck = ack{hb.Ack, hb.Incarnation, hb.RaftID, hb.Appended}
		gained := max(hb.Appended, c.appended) > c.epoch && c.countUnanimous()
		if c.count(p) || gained {
			c.updateLease()
		}
	}
}

// watchPeer follows what silence makes of p and its links.
func (c *Core) watchPeer(p *peer) {
	if c.now < c.graceEnd {
		return // H3
	}
	for i := range p.links {
		l := &p.links[i]
		if state := c.linkState(l); state != l.state {
			if l.state == guardpb.LinkState_LINK_STATE_UP {
				l.failed(c.now)
			}
			l.state = state
			c.peersDirty = true
		}
		if l.judge(c.now) {
			c.peersDirty = true
		}
	}
	p.down = c.now-p.heardAt >= c.inact
	c.sumUp(p)
	c.watchSilence(p)
	c.watchBoots(p)
}

// sumUp the links of p.
func (c *Core) sumUp(p *peer) {
	if state := c.peerState(p); state != p.state {
		p.state = state
		c.peersDirty = true
	}
}

func (c *Core) linkState(l *link) guardpb.LinkState {
	silent := c.now - l.heardAt
	switch {
	case !l.everHeard:
		return guardpb.LinkState_LINK_STATE_CONNECTING
	case silent >= c.inact:
		return guardpb.LinkState_LINK_STATE_DOWN
	case silent >= c.trouble:
		return guardpb.LinkState_LINK_STATE_TROUBLE
	}
	return guardpb.LinkState_LINK_STATE_UP
}

// peerState by the states of the links.
func (c *Core) peerState(p *peer) guardpb.LinkState {
	var up, trouble, connecting int
	for i := range p.links {
		switch p.links[i].state {
		case guardpb.LinkState_LINK_STATE_UP:
			up++
		case guardpb.LinkState_LINK_STATE_TROUBLE:
			trouble++
		case guardpb.LinkState_LINK_STATE_CONNECTING:
			connecting++
		}
	}
	if c.now-p.since < c.inact && up+trouble > 0 {
		up += connecting // links that have just begun are not yet missed
		connecting = 0
	}
	switch {
	case up+trouble == 1 && len(p.links) > 1:
		if up == 0 {
			return guardpb.LinkState_LINK_STATE_TROUBLE
		}
		if c.now < p.backAt+graceBeats*c.heartbeat {
			return guardpb.LinkState_LINK_STATE_UP // the others may come right after it
		}
		return guardpb.LinkState_LINK_STATE_JEOPARDY
	case up > 0:
		return guardpb.LinkState_LINK_STATE_UP
	case trouble > 0:
		return guardpb.LinkState_LINK_STATE_TROUBLE
	case connecting > 0 && !p.everHeard:
		return guardpb.LinkState_LINK_STATE_CONNECTING
	}
	return guardpb.LinkState_LINK_STATE_DOWN
}

// deadline of p: when its silence changes something.
func (p *peer) deadline(c *Core, sooner func(time.Duration)) {
	after := func(t time.Duration) {
		if t = max(t, c.graceEnd); t > c.now {
			sooner(t)
		}
	}
	for i := range p.links {
		switch l := &p.links[i]; l.state {
		case guardpb.LinkState_LINK_STATE_UP:
			after(l.heardAt + c.trouble)
			if l.flapping {
				after(l.upAt + l.probation())
			}
		case guardpb.LinkState_LINK_STATE_TROUBLE:
			after(l.heardAt + c.inact)
		case guardpb.LinkState_LINK_STATE_CONNECTING:
			after(p.since + c.inact)
		}
	}
	after(p.heardAt + c.inact)
	after(p.backAt + graceBeats*c.heartbeat)
	after(p.silenceEnd)
}

func (c *Core) peerTable() *guardpb.Peers {
	t := &guardpb.Peers{Seeded: c.seeded, Cold: c.cold, Conditions: c.conditions, Pace: c.pace.needs}
	if c.watchdog > 0 {
		t.Watchdog = durationpb.New(c.watchdog)
	}
	for _, p := range c.peers {
		if p == c.self {
			continue
		}
		s := &guardpb.PeerState{
			Node: p.node, State: p.state, Suspected: p.suspicion.raised,
			RaftId: p.info.RaftID, GuardIncarnation: p.info.Incarnation, Epoch: p.info.Epoch,
			Leader: p.info.Leader, EngineDown: p.info.EngineDown > 0, HoldsLease: p.info.HoldsLease,
			Boot: p.boots.speaker, Duplicate: p.boots.duplicate,
		}
		for i := range p.links {
			l := &p.links[i]
			s.Links = append(s.Links, l.told())
			if l.flapping && i < len(p.linkNames) {
				s.Flapping = append(s.Flapping, p.linkNames[i])
			}
		}
		t.Peers = append(t.Peers, s)
	}
	return t
}
