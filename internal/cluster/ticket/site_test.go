package ticket_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
)

// The models of what a cluster does around the core.

const lookEvery = 100 * time.Millisecond

// site has two nodes, which apply the log late, and one replica.
type site struct {
	wish  ticket.Wish
	nodes []*node
	// lostQuorum: the nodes have stopped, and start again when the leader's doubt is committed.
	lostQuorum bool
	data       copyOfData
}

type node struct {
	place *place
	clock clock
	name  string
	lease *ticket.Lease
	// runsUntil is when its groups have stopped, unless it goes on serving.
	runsUntil time.Duration
	// lagsUntil is when it applies the log again, and sleepsUntil when it renews again.
	lagsUntil, sleepsUntil time.Duration
	confirmed              uint64
}

func newSite(p *place) *site {
	s := &site{wish: ticket.Wish{Hold: true}}
	for range 2 {
		n := &node{place: p}
		n.boot()
		s.nodes = append(s.nodes, n)
		p.every(lookEvery, n.look)
		p.every(ticket.TickEvery, func() {
			if !p.down && p.now >= n.sleepsUntil {
				n.lease.Tick()
			}
		})
	}
	p.every(lookEvery, p.replicate)
	p.every(ticket.TickEvery, func() {
		if !p.down {
			p.process.leader.Tick()
			p.changeSetup()
		}
	})
	return s
}

func (n *node) boot() {
	n.clock, n.name = n.place.newClock(), fmt.Sprint(n.place.Uint64())
	n.lease = ticket.NewLease(n.place.key, n)
}

func (n *node) Now() time.Duration { return n.clock.read(n.place.now) }

func (n *node) Renew(to ticket.Key, q ticket.Renewal) {
	name := n.name
	n.place.send(n.place.key, to, func(p *place) {
		x := p.process
		if p.site != nil && p.deposed != nil && p.deposed.key == to && p.stormy && p.oneIn(2) {
			x = p.deposed
		}
		x.voter.Renew(name, q)
	})
}

// serves returns the term that the node serves; 0: none.
func (n *node) serves() uint64 {
	if term, deadline := n.lease.Deadline(); !n.place.down && n.Now() < deadline {
		return term
	}
	return 0
}

// look applies the log, and confirms its grant.
func (n *node) look() {
	p := n.place
	if p.down || p.lostQuorum || p.now < n.lagsUntil {
		return
	}
	g := p.record.Grant
	n.lease.SetGrant(g)
	if !n.lease.Confirms(g) || g.Basis == ticket.NoBasis && p.now < n.runsUntil {
		return
	}
	n.confirmed = g.Serial
	if g.Basis == ticket.Unpinning && p.rebootWhenUnpinned == n {
		p.rebootWhenUnpinned = nil
		n.boot()
		n.lease.SetGrant(g)
	}
	if !slices.ContainsFunc(p.nodes, func(other *node) bool { return other.confirmed != g.Serial }) {
		p.process.leader.Settle(g.Serial)
	}
}

func (p *place) setWish(w ticket.Wish) {
	p.wish = w
	if !p.down {
		p.process.leader.SetWish(w)
	}
}

// coldStart follows a power cut.
func (p *place) coldStart() {
	p.start()
	p.deposed = nil
	if p.site == nil {
		return
	}
	for _, n := range p.nodes {
		n.boot()
	}
	p.lostQuorum = true
	p.doubt()
}

// doubt is the first act of each leader after a lost quorum.
func (p *place) doubt() {
	if p.site == nil || !p.lostQuorum {
		return
	}
	p.process.leader.Doubt()
	p.noteQuorum()
}

// noteQuorum lets the nodes start when the log has no grant from before the loss.
func (p *place) noteQuorum() {
	if p.site != nil && p.record.Grant.Basis == ticket.NoBasis {
		p.lostQuorum = false
	}
}

// changeSetup is the administrator's command, which the cluster repeats until it is done.
func (p *place) changeSetup() {
	has, wanted := p.record.Accepted.Setup, p.setup
	same := slices.Equal(has.Voters.Sites, wanted.Voters.Sites) && has.Lease == wanted.Lease &&
		slices.Equal(has.Voters.Arbiters, wanted.Voters.Arbiters)
	if !same && p.process.leader.ChangeSetup(wanted.Voters, wanted.Lease, wanted.Wait) == nil {
		p.seen["new setup"]++
	}
}

// copyOfData is a site's member of the replica. It follows T7.
type copyOfData struct {
	// log has the numbers of writes.
	log     []int
	term    uint64
	primary bool
	// Flushes wait for the awaited. asked is the last request, and received says how much each member has.
	awaited  []ticket.Key
	asked    ticket.List
	received map[ticket.Key]int
	// joinedAt is the length of the log when flushes began to wait for a member.
	joinedAt map[ticket.Key]int
	lastSeen map[ticket.Key]time.Duration
}

// replicate is one step of the site's replica.
func (p *place) replicate() {
	d, r := &p.data, p.record
	if p.down {
		return
	}
	if r.Grant.Basis != ticket.NoBasis && r.Grant.Term > d.term {
		list := r.Confirmed[replica]
		*d = copyOfData{
			log: d.log, term: r.Grant.Term, primary: true, awaited: list.Sites, asked: list,
			received: map[ticket.Key]int{}, joinedAt: map[ticket.Key]int{}, lastSeen: map[ticket.Key]time.Duration{},
		}
		for _, member := range list.Sites {
			d.lastSeen[member] = p.now
		}
	}
	if !d.primary {
		return
	}
	if p.nodes[0].serves() == d.term {
		p.checkData(p)
		p.writes++
		d.log = append(slices.Clip(d.log), p.writes)
	}
	p.sendLog()
	p.updateList()
	// A machine that was paused may not have noticed the time.
	if p.nodes[0].serves() == d.term || p.stormy {
		p.answerFlushes()
	}
}

func (p *place) sendLog() {
	d := &p.data
	for _, other := range p.sites() {
		linked := p.reaches(p.key, other.key) && p.reaches(other.key, p.key)
		if other == p || other.down || !linked || other.data.term > d.term || p.stormy && p.oneIn(2) {
			continue
		}
		if other.data.primary && other.data.term == d.term {
			p.fail("K2: two Primaries have term %d", d.term)
		}
		other.data = copyOfData{log: d.log, term: d.term}
		d.received[other.key], d.lastSeen[other.key] = len(d.log), p.now
	}
}

func (p *place) updateList() {
	const patience = 500 * time.Millisecond
	d := &p.data
	wanted := []ticket.Key{p.key}
	for _, other := range p.sites() {
		seen, ever := d.lastSeen[other.key]
		if other == p || !ever || p.now > seen+patience {
			continue
		}
		if !slices.Contains(d.awaited, other.key) {
			d.awaited, d.joinedAt[other.key] = append(slices.Clip(d.awaited), other.key), len(d.log)
		}
		if d.received[other.key] >= d.joinedAt[other.key] {
			wanted = append(wanted, other.key)
		}
	}
	if !slices.Equal(wanted, d.asked.Sites) {
		d.asked = ticket.List{Serial: d.asked.Serial + 1, Sites: wanted}
		p.requests[request{p.key, d.term, d.asked.Serial}] = wanted
	}
	list, confirmed := p.record.Confirmed[replica]
	if confirmed && p.record.Accepted.Term == d.term && list.Serial == d.asked.Serial {
		d.awaited = list.Sites
		return
	}
	term, list, key := d.term, d.asked, p.key
	p.after(p.delay(), func() {
		if p.find(key) != nil {
			p.process.leader.SetList(replica, term, list)
		}
	})
}

func (p *place) answerFlushes() {
	d := &p.data
	safe := len(d.log)
	for _, member := range d.awaited {
		if member != p.key {
			safe = min(safe, d.received[member])
		}
	}
	p.answer(p, d.log[:safe])
}
