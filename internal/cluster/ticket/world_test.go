package ticket_test

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
)

const (
	// stopTime is how long a node's groups outlive its deadline.
	stopTime = 300 * time.Millisecond
	// drift is how much faster or slower than true time a clock may run.
	drift   = 0.01
	replica = "data"
)

// world has the sites and arbiters of one ticket, and the network between them.
type world struct {
	*rand.Rand
	now    time.Duration
	events events
	places []*place
	cut    map[[2]ticket.Key]bool
	// stormy: messages are also lost, repeated and very late, and disks and nodes are slow.
	stormy bool
	// setup is what the administrators want.
	setup ticket.Setup
	// rebootWhenUnpinned aims at a moment that chance seldom hits: just after a node has confirmed the end of a pin.
	rebootWhenUnpinned *node
	keys               int
	judge
	seen map[string]int
}

// A place is a site or an arbiter.
type place struct {
	*world
	clock
	key    ticket.Key
	down   bool
	record ticket.Record
	// process is the arbiter's, or the leader's. deposed is an earlier leader that does not know of this one.
	process, deposed *process
	*site
}

type clock struct {
	offset time.Duration
	rate   float64
}

type event struct {
	at time.Duration
	do func()
}

type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, j int) bool { return e[i].at < e[j].at }
func (e events) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

func newWorld(seed uint64, sites, arbiters int, seen map[string]int) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), cut: map[[2]ticket.Key]bool{}, seen: seen}
	w.judge = judge{w: w, holders: map[uint64]ticket.Key{}, requests: map[request][]ticket.Key{}}
	w.setup = ticket.Setup{Lease: ticket.DefaultLease, Wait: ticket.DefaultWait}
	for i := range sites + arbiters {
		p := &place{world: w, clock: w.newClock(), key: w.newKey()}
		if i < sites {
			p.site = newSite(p)
		}
		w.places = append(w.places, p)
	}
	w.setup.Voters = w.voters()
	first := w.places[0]
	first.record = ticket.First(first.key, 1, w.setup, []string{replica})
	for _, p := range w.places {
		p.start()
	}
	return w
}

func (w *world) newKey() ticket.Key {
	w.keys++
	return ticket.Key(fmt.Sprint("voter", w.keys))
}

func (w *world) newClock() clock {
	return clock{offset: w.upTo(time.Hour), rate: 1 + drift*float64(w.IntN(3)-1)}
}

func (c clock) read(now time.Duration) time.Duration {
	return c.offset + time.Duration(float64(now)*c.rate)
}

func (w *world) voters() (v ticket.Voters) {
	for _, p := range w.places {
		if p.site != nil {
			v.Sites = append(v.Sites, p.key)
		} else {
			v.Arbiters = append(v.Arbiters, p.key)
		}
	}
	return v
}

func (w *world) sites() []*place { return w.places[:len(w.setup.Voters.Sites)] }

func (w *world) find(key ticket.Key) *place {
	for _, p := range w.places {
		if p.key == key && !p.down {
			return p
		}
	}
	return nil
}

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.Int64N(int64(d))) + 1 }
func (w *world) oneIn(n int) bool                   { return w.IntN(n) == 0 }

// delay is short, but in a storm it is sometimes longer than a lease.
func (w *world) delay() time.Duration {
	switch {
	case w.stormy && w.oneIn(25):
		return w.upTo(3 * ticket.DefaultLease)
	case w.stormy && w.oneIn(5):
		return w.upTo(ticket.TickEvery)
	}
	return w.upTo(20 * time.Millisecond)
}

func (w *world) after(d time.Duration, do func()) { heap.Push(&w.events, event{w.now + d, do}) }

func (w *world) every(d time.Duration, do func()) {
	var again func()
	again = func() {
		do()
		w.after(d, again)
	}
	w.after(w.upTo(d), again)
}

// run judges the world after each event.
func (w *world) run(d time.Duration) {
	end := w.now + d
	for w.events[0].at <= end {
		e := heap.Pop(&w.events).(event)
		w.now = e.at
		e.do()
		w.check()
	}
	w.now = end
}

func (w *world) reaches(from, to ticket.Key) bool { return !w.cut[[2]ticket.Key{from, to}] }

func (w *world) send(from, to ticket.Key, deliver func(*place)) {
	if !w.reaches(from, to) || w.stormy && w.oneIn(30) {
		return
	}
	w.after(w.delay(), func() {
		if p := w.find(to); p != nil {
			deliver(p)
		}
	})
	if w.stormy && w.oneIn(30) {
		w.send(from, to, deliver)
	}
}

// A process implements the machine of a Voter or a Site.
type process struct {
	place *place
	key   ticket.Key
	clock clock
	voter *ticket.Voter
	// leader is nil on an arbiter.
	leader *ticket.Site
	// saved is when the last save ends.
	saved time.Duration
	// promised is in the last record that it has begun to save.
	promised ticket.Ballot
}

// start is an arbiter's start, or the election of a leader.
func (p *place) start() {
	x := &process{place: p, key: p.key, clock: p.newClock()}
	p.down, p.deposed, p.process = false, p.process, x
	if p.site == nil {
		x.voter = ticket.NewVoter(p.key, p.record, x)
		return
	}
	x.leader = ticket.NewSite(p.key, p.record, p.wish, x)
	x.voter = x.leader.Voter
}

func (x *process) isCurrent() bool    { return x.place.process == x && !x.place.down }
func (x *process) Now() time.Duration { return x.clock.read(x.place.now) }

func (x *process) Save(r ticket.Record) {
	p := x.place
	x.promised = r.Promised
	x.saved = max(x.saved+1, p.now+p.delay())
	p.after(x.saved-p.now, func() {
		if x.isCurrent() {
			before := p.record
			p.record = r
			p.committed(p, before)
			p.noteQuorum()
			x.voter.Saved(r)
		}
	})
}

func (x *process) Poll(to ticket.Key, poll ticket.Poll) {
	x.place.isDurable(x.place, poll.Prepare, poll.Value)
	x.place.send(x.key, to, func(p *place) {
		if p.site != nil {
			p.process.leader.Poll(x.key, poll)
		} else {
			p.process.voter.Poll(x.key, poll)
		}
	})
}

func (x *process) Vote(to ticket.Key, v ticket.Vote) {
	x.place.isDurable(x.place, v.Promised, v.Accepted)
	x.place.send(x.key, to, func(p *place) { p.process.leader.Vote(x.key, v) })
}

func (x *process) Acknowledge(name string, q ticket.Renewal) {
	if !x.isCurrent() { // a quorum confirms that it leads
		return
	}
	if x.promised.Number > q.Ballot.Number {
		x.place.fail("T4: %s acknowledges ballot %v while it promises %v", x.key, q.Ballot, x.promised)
	}
	x.place.send(x.key, q.Ballot.Site, func(p *place) {
		for _, n := range p.nodes {
			if n.name == name {
				n.lease.Acknowledged(x.key, q)
			}
		}
	})
}
