package replica

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const bunkerLogSize = 512 << 10

// withBunker returns a Primary, an asynchronous Secondary, and the bunker that covers it.
func withBunker(t *testing.T, seed uint64) (w *world, a, b, k *site) {
	w = newWorld(t, seed, options{sites: 3, log: bunkerLogSize, change: func(w *world) {
		w.sites[2].bound = [4]bool{}
		for _, s := range w.sites {
			m := logformat.MemberIn(s.table.Config, "c")
			m.BunkerOf, m.Settings = "a", &replicapb.Settings{Synchronous: protectionOverride, Timeout: 400}
		}
	}})
	a, b, k = w.sites[0], w.sites[1], w.sites[2]
	a.reigns()
	w.converge()
	w.await("the bunker covers b", func() bool { return a.covers(b) })
	return w, a, b, k
}

func (s *site) covers(other *site) bool {
	l := s.linkTo(other)
	return l.ReliesOn != "" && l.Uncovered == ""
}

func takeoverWith(o *replicapb.Takeover) *replicapb.Order {
	return &replicapb.Order{Kind: &replicapb.Order_Takeover{Takeover: o}}
}

// owe all flushes that a reign has answered, or answers before the next one begins.
func (s *site) owe(r *reign) {
	s.w.await(s.name+" is Primary", func() bool { return s.leads() && !s.core().starting })
	image := s.readAll()
	s.w.runFor(time.Second) // the old Primary may still be answering
	s.w.pays(s.name, image, debt{reign: r, all: r.flushed, fuas: s.w.tick(), why: "that the bunker had"})
}

// leaveBehind has the Primary flush writes that only the bunker gets.
func leaveBehind(a, b *site, writes int) {
	a.w.disconnect(a, b)
	a.puts(writes)
	if err := a.outcome(a.flush); err != nil {
		a.w.t.Fatal(err)
	}
}

func TestTakeoverThroughABunker(t *testing.T) {
	w, a, b, k := withBunker(t, 1)
	leaveBehind(a, b, 15)
	if loss := a.linkTo(b).Fitness.Loss; loss != replicapb.Fitness_LOSS_UNFLUSHED {
		t.Fatalf("a takeover would lose: %v", loss)
	}
	b.refuses(takeover(false), "still connected to its bunker c")
	k.refuses(takeover(true), "is a bunker")
	a.refuses(migrateTo(k), "is a bunker")
	w.runFor(100 * ms)
	reign := a.reign
	a.crash(true)
	w.runFor(time.Second)
	if answer := b.must(foresee(false)); answer.Replay.GetMissing() < 15*16<<10 || !answer.Listed {
		t.Fatalf("the dry run answers %v", answer)
	}
	b.must(takeover(false))
	b.owe(reign)
	b.reigns()
	end := k.state().End.Offset
	b.puts(40)
	w.wire(a, b).cut = false
	a.start()
	if w.converge(); k.state().End.Offset != end || k.disks[1].Written > 0 {
		t.Fatal("the bunker takes the log of a far site, or has volumes")
	}
	b.must(migrateTo(a))
	w.await("the bunker covers b again", func() bool { return a.covers(b) })
}

// B2: the old Primary lives, and reaches only its bunker.
func TestBunkerIsSealed(t *testing.T) {
	w, a, b, k := withBunker(t, 1)
	a.pledge(true, 0)
	w.wire(b, k).latency = 50 * ms
	leaveBehind(a, b, 2)
	reign, n := a.reign, 0
	w.every(40*ms, func() {
		if n++; a.leads() {
			a.write(1, transfer.Request(block.Write, block.FUA, int64(n%64)*page, make([]byte, page)), func(error) {})
		}
	})
	b.must(takeoverWith(&replicapb.Takeover{ByTicket: true}))
	if b.owe(reign); a.leads() {
		t.Error("a has not heard of the takeover")
	}
}

// B3.
func TestBunkersReplaySurvivesACrash(t *testing.T) {
	for n := range 24 {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			w, a, b, k := withBunker(t, 1)
			leaveBehind(a, b, 15)
			reign := a.reign
			a.crash(true)
			w.runFor(time.Second)
			b.must(takeover(false))
			[]*site{b, k}[n%2].crashAtWrite(n / 2)
			if !w.reaches(10*time.Second, func() bool { return b.leads() && !b.core().starting }) {
				t.Fatal("UNSAFE: the replay does not go on by itself")
			}
			for _, d := range b.disks {
				d.Log = nil
			}
			b.owe(reign)
		})
	}
}

// B4.
func TestOnlyAPersonGivesABunkerUp(t *testing.T) {
	w, a, b, k := withBunker(t, 1)
	leaveBehind(a, b, 15)
	a.crash(true)
	w.disconnect(b, k)
	b.refuses(takeover(false), "bunker c is not connected")
	if _, err := b.order(takeoverWith(&replicapb.Takeover{ByTicket: true})); err == nil {
		t.Fatal("UNSAFE: a ticket takes over without the bunker")
	}
	w.wire(b, k).cut, w.wire(b, k).perKiB = false, 10*ms
	w.runFor(time.Second)
	b.must(takeover(false))
	w.runFor(time.Second)
	w.wire(b, k).cutOff()
	w.runFor(time.Minute)
	if b.leads() {
		t.Fatal("UNSAFE: the replay has ended by itself")
	}
	if replay := b.must(takeover(true)).Replay; replay.GetMissing() == 0 || replay.Obstacle == "" {
		t.Fatalf("force answers %v", replay)
	}
	if answer := b.must(takeoverWith(&replicapb.Takeover{AcceptLoss: true})); answer.WithoutBunker == "" {
		t.Fatalf("the answer does not name the loss: %v", answer)
	}
	b.reigns()
	end := k.state().End.Offset
	w.wire(b, k).cut, w.wire(a, b).cut = false, false
	a.start()
	w.converge()
	b.must(migrateTo(a))
	if w.runFor(5 * time.Second); k.state().End.Offset != end || a.linkTo(k).Bunker.GetKept() == 0 || a.covers(b) {
		t.Errorf("UNSAFE: the bunker has given its rest up: %v", k.state().Bunker)
	}
	a.crash(true)
	w.runFor(time.Second)
	b.refuses(takeover(false), "has none of the last one")
	k.crash(true)
	k.start()
	w.runFor(5 * time.Second)
	b.refuses(takeover(false), "has none of the last one")
}

// B1.
func TestBunkerThatWraps(t *testing.T) {
	w, a, b, _ := withBunker(t, 1)
	leaveBehind(a, b, 40)
	if a.covers(b) {
		t.Fatal("UNSAFE: the bunker is said to cover b")
	}
	a.crash(true)
	w.runFor(time.Second)
	b.refuses(takeover(false), "does not reach back")
	b.must(takeoverWith(&replicapb.Takeover{AcceptLoss: true}))
	b.reigns()
}

func TestBunkerKeepsWhatAPledgedSiteLacks(t *testing.T) {
	w, a, b, _ := withBunker(t, 1)
	a.pledge(true, 0)
	leaveBehind(a, b, 2)
	reign := a.reign
	_, _ = a.pour(60) // some may wait for the ticket
	w.runFor(time.Second)
	a.crash(true)
	if _, err := b.order(takeoverWith(&replicapb.Takeover{ByTicket: true})); err != nil {
		t.Fatalf("UNSAFE: the ticket lists b, and: %v", err)
	}
	b.owe(reign)
}

func TestBunkerThatBeginsAnew(t *testing.T) {
	w, a, b, k := withBunker(t, 1)
	k.crash(true)
	w.runFor(time.Second)
	for range 40 {
		a.puts(1)
		w.runFor(20 * ms)
	}
	leaveBehind(a, b, 2)
	k.start()
	if w.await("the bunker is listed", func() bool { return a.linkTo(k).Listed }); a.covers(b) {
		t.Fatal("UNSAFE: the bunker is said to cover writes from before its log")
	}
	w.wire(a, b).cut = false
	w.await("b has reached its floor", func() bool { return a.covers(b) })
}

func TestBunkerCoversNoSiteThatDoesNotKnowIt(t *testing.T) {
	w, a, b, _ := withBunker(t, 1)
	set := func(p replicapb.Protection) {
		a.edit(func(c *replicapb.Config) { logformat.MemberIn(c, b.name).Settings.Synchronous = p })
		w.runFor(time.Second)
	}
	set(protectionOverride)
	w.disconnect(a, b)
	if set(protectionOff); a.covers(b) || a.pledge(true, 0) != nil {
		t.Error("UNSAFE: b would take over without the bunker, and is said to be covered")
	}
}

func TestBunkerWithADamagedLog(t *testing.T) {
	w, a, b, k := withBunker(t, 1)
	damaged := k.state().End.Offset + 2*testUnit
	leaveBehind(a, b, 18)
	w.runFor(3 * time.Second) // the bunker will not read that part at a start
	k.rotLog(damaged)
	reign := a.reign
	a.crash(true)
	w.runFor(time.Second)
	b.must(takeover(false))
	w.runFor(time.Minute)
	k.crash(true)
	k.start()
	if w.runFor(time.Second); b.leads() || k.state().Bunker.GetUnreadable() == 0 {
		t.Fatalf("UNSAFE: the damage goes unnoticed: %v", k.state().Bunker)
	}
	w.wire(a, b).cut = false
	a.start() // it stands in for its bunker
	b.owe(reign)
}

// L15.
func TestFlushWaitsForTheTicketWithABunker(t *testing.T) {
	for name, lose := range map[string]func(w *world, a, b, k *site){
		"the bunker is cut off": func(w *world, a, _, k *site) { w.wire(a, k).cutOff() },
		"b becomes synchronous": func(w *world, a, b, _ *site) {
			a.edit(func(c *replicapb.Config) {
				logformat.MemberIn(c, b.name).Settings.Synchronous = protectionOverride
			})
			w.await("b knows", func() bool { return b.state().ReliesOn == "" })
			w.wire(a, b).cutOff()
		},
		"the bunker is removed": func(_ *world, a, _, _ *site) {
			a.edit(func(c *replicapb.Config) { c.Members = c.Members[:2] })
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, a, b, k := withBunker(t, 1)
			if p := a.pledge(true, 0); !slices.Equal(p.GetMembers(), []string{b.name}) {
				t.Fatalf("the pledge is %v", p)
			}
			lose(w, a, b, k)
			w.runFor(2 * time.Second)
			outcome := a.writeDurably()
			if w.runFor(2 * time.Second); *outcome != errWaits {
				t.Fatalf("UNSAFE: the flush has ended with %v", *outcome)
			}
			a.pledge(true, a.core().Header().Pledge.GetId())
			if w.await("the flush", func() bool { return *outcome != errWaits }); *outcome != nil {
				t.Fatal(*outcome)
			}
		})
	}
}

// TestBunkerSimulation strikes all three sites under load. At some moment b takes a ticket that lists it. The old
// Primary may live, and its clients go on. In the end b has every flush that it has answered, or refuses.
func TestBunkerSimulation(t *testing.T) {
	const seeds = 30
	takeovers := 0
	for seed := range testkit.Seeds(1, seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if simulateBunker(t, seed) {
				takeovers++
			}
		})
	}
	if t.Logf("%d takeovers", takeovers); testkit.SeedCount(seeds) >= seeds && takeovers < seeds/3 {
		t.Error("too few seeds have come to a takeover")
	}
}

func simulateBunker(t *testing.T, seed uint64) (tookOver bool) {
	w, a, b, k := withBunker(t, seed)
	m := &mischief{world: w, planned: true}
	w.wire(a, b).latency, w.wire(b, k).latency = w.between(0, 40*ms), w.between(0, 40*ms)
	var listed *replicapb.Pledge
	taken := false
	w.every(w.between(5*ms, 40*ms), a.use)
	w.every(w.between(20*ms, 300*ms), func() { // the ticket follows the pledge, and confirms it a round later
		if taken || !a.leads() {
			return
		}
		order := &replicapb.PledgeOrder{Wanted: true, Confirmed: listed.GetId()}
		a.volumes[0].Order(&replicapb.Order{Kind: &replicapb.Order_Pledge{Pledge: order}},
			func(answer *replicapb.Answer, err error) {
				if err == nil && !taken {
					listed = answer.Pledge
				}
			})
	})
	for i := range 40 {
		m.strikeNearBunker(a)
		w.runFor(w.between(0, []time.Duration{20 * ms, 2 * time.Second}[w.rand.IntN(2)]))
		if taken = i >= int(seed%8) && len(listed.GetMembers()) > 0; taken {
			break
		}
	}
	w.say("the ticket is taken: %v", taken)
	for try := 0; taken && try < 40 && !b.leads() && !t.Failed(); try++ {
		if b.host != nil {
			m.tell(b, takeoverWith(&replicapb.Takeover{ByTicket: true}), nil)
		}
		if w.runFor(w.between(0, 500*ms)); try < 4 && !b.leads() {
			m.strikeNearBunker(a)
		}
	}
	if !b.leads() {
		return false
	}
	w.runFor(4 * time.Second) // all faults end
	b.owe(w.lastReign(a))
	w.converge()
	return true
}

func (m *mischief) strikeNearBunker(p *site) {
	s, duration := m.sites[m.rand.IntN(3)], m.between(0, []time.Duration{30 * ms, 2500 * ms}[m.rand.IntN(2)])
	switch what := m.rand.IntN(8); {
	case s.host == nil:
	case what < 2:
		s.crash(m.rand.IntN(2) == 0)
		m.after(duration, s.start)
	case what < 5:
		x := m.wires[m.rand.IntN(len(m.wires))]
		m.say("%s-%s is cut for %v", x.sites[0].name, x.sites[1].name, duration)
		x.cutOff()
		m.after(duration, func() { x.cut = false })
	case what == 5:
		m.say("%s: its log hangs for %v", s.name, duration)
		s.stall(true)
		m.after(duration, func() { s.stall(false) })
	case p.host != nil && what == 6:
		p.edit(func(c *replicapb.Config) { c.LogSize = min(c.LogSize+m.rand.Int64N(64)*page, logStart+largestLog) })
	case p.host != nil:
		setting := replicapb.Protection(m.rand.IntN(3) / 2)
		p.edit(func(c *replicapb.Config) { logformat.MemberIn(c, "b").Settings.Synchronous = setting })
	}
}
