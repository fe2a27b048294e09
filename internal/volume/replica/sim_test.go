package replica

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

var traceLines = flag.Int("lines", 40, "last lines of the trace that a failure prints")

// usualSeeds of TestSimulation are enough for each rare event to happen.
const usualSeeds = 60

// TestSimulation has users write at whoever is Primary, while sites crash, links are cut, disks fail, logs overflow,
// and people hand over, take over and change the configuration. The judge looks at every snapshot, every read, the
// beginning of every reign, and the end.
func TestSimulation(t *testing.T) {
	writes, images, audits, events := 0, 0, 0, map[string]int{}
	for seed := range testkit.Seeds(1, usualSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := simulate(t, seed)
			writes, images = writes+w.acknowledged, images+w.images
			audits += w.audits
			for _, s := range w.sites {
				for _, code := range s.events {
					events[code]++
				}
			}
		})
	}
	t.Logf("%d writes acknowledged, %d images judged, %d claims tested; %v", writes, images, audits, events)
	if testkit.SeedCount(usualSeeds) >= usualSeeds && images > 0 && audits == 0 {
		t.Error("no claim was tested")
	}
	for _, code := range []string{
		"overflowed", "branch-kept", "deposed", "secondary", "resync-paused", "synchronous", "damaged", "conflict",
	} {
		if testkit.SeedCount(usualSeeds) >= usualSeeds && images > 0 && events["replica."+code] == 0 {
			t.Errorf("no seed has come to replica.%s", code)
		}
	}
}

func simulate(t *testing.T, seed uint64) *world { return simulateWith(t, seed, nil) }

func simulateWith(t *testing.T, seed uint64, change func(*world)) *world {
	w := newWorld(t, seed, options{sites: 2 + int(seed%2), log: 128 << 10 << (seed / 2 % 4), change: change})
	m := &mischief{world: w, planned: seed%5 == 0}
	for _, x := range w.wires {
		x.latency, x.perKiB = w.between(0, 5*ms), w.between(0, 1)*w.between(0, 200*time.Microsecond)
	}
	w.await("the first Primary", func() bool { w.sites[0].open(); return w.sites[0].reign != nil })
	w.sites[0].edit(m.settings)
	working := true
	w.every(w.between(ms, 12*ms), func() {
		for _, s := range w.sites {
			if working {
				s.use()
			}
		}
		if m.planned && len(m.leaders()) > 1 {
			t.Errorf("UNSAFE: two Primaries, and nobody has taken over")
		}
	})
	w.every(100*ms, w.compareClaims)
	for range 30 {
		w.runFor(w.between(0, []time.Duration{5 * ms, 100 * ms, 700 * ms}[w.rand.IntN(3)]))
		m.strike(w.sites[w.rand.IntN(len(w.sites))])
		if s := w.sites[w.rand.IntN(len(w.sites))]; w.rand.IntN(3) == 0 {
			s.audit()
		}
	}
	w.runFor(3 * time.Second) // all faults end
	working = false
	m.repair()
	w.converge()
	for _, s := range w.sites {
		if s.saw("replica.damaged") && s.rotted == nil {
			t.Errorf("%s calls its log damaged, and no disk has lost what was durable", s.name)
		}
		w.await(s.name+" is fit", func() bool { return s.state().Fitness.Verdict == fit })
		w.await("all memory is freed", func() bool { return s.memory.used <= (len(w.sites)-1)*testUnit })
	}
	return w
}

// mischief is what goes wrong, and what people do. planned: nobody takes over.
type mischief struct {
	*world
	planned bool
}

func (m *mischief) settings(c *replicapb.Config) {
	for _, member := range c.Members {
		member.Activity = []replicapb.Activity{0, 0, 0, 0, 0, 0, paused, stopped}[m.rand.IntN(8)]
		member.Settings = &replicapb.Settings{
			Synchronous: []replicapb.Protection{0, 1, 1, 2}[m.rand.IntN(4)], EveryWrite: m.rand.IntN(4) == 0,
			LogProtection:     []replicapb.LogProtection{0, 0, 0, 0, 1, 2, 3, 4}[m.rand.IntN(8)],
			LatencyProtection: []replicapb.Protection{0, 0, 0, 0, 1, 2}[m.rand.IntN(6)], HighWrites: 20, LowWrites: 10,
			Timeout: 400,
		}
	}
}

func (m *mischief) tell(s *site, o *replicapb.Order, then func(*replicapb.Answer)) {
	m.say("%s is ordered: %v", s.name, o)
	s.volumes[0].Order(o, func(a *replicapb.Answer, err error) {
		if o.GetTakeover() != nil {
			s.endTakeovers(1)
		}
		if m.say("%s answers %v: %v %v", s.name, o, a, err); err == nil && then != nil {
			then(a)
		}
	})
}

func (m *mischief) leaders() []*site {
	return slices.DeleteFunc(slices.Clone(m.sites), func(s *site) bool { return !s.leads() })
}

func (m *mischief) primary() *site {
	leaders := m.leaders()
	if len(leaders) == 0 {
		return nil
	}
	return leaders[m.rand.IntN(len(leaders))]
}

func (m *mischief) strike(s *site) {
	p, duration := m.primary(), m.between(0, []time.Duration{30 * ms, 2500 * ms}[m.rand.IntN(2)])
	if s.host == nil {
		return
	}
	switch m.rand.IntN(24) {
	case 0, 1, 2:
		s.crash(m.rand.IntN(3) > 0)
		m.after(duration, s.start)
	case 3, 4:
		x := m.wires[m.rand.IntN(len(m.wires))]
		m.say("%s-%s is cut for %v", x.sites[0].name, x.sites[1].name, duration)
		x.cutOff()
		m.after(duration, func() { x.cut = false })
	case 5, 6:
		if p != nil {
			m.migrate(p, s)
		}
	case 7, 8:
		if !m.planned {
			m.takeOver(p, s, duration)
		}
	case 9:
		if p != nil && p.edit(m.settings) {
			m.say("%s sets %v", p.name, p.table.Config.Members)
			m.tell(p, resume(s), nil)
		}
	case 10:
		if p != nil && p.edit(func(c *replicapb.Config) { m.reshape(p, c) }) {
			m.say("%s reshapes: %v, log %d", p.name, p.table.Config.Volumes, p.table.Config.LogSize)
		}
	case 11:
		m.failDisk(s, duration)
	case 12:
		m.say("%s: the manager is away, or the Secondary pauses, for %v", s.name, duration)
		state := []*bool{&s.absent, &s.noRoom, &s.table.Paused}[m.rand.IntN(3)]
		set := func(to bool) {
			if *state = to; s.host != nil {
				s.retable()
			}
		}
		set(true)
		m.after(duration, func() { set(false) })
	case 13:
		if p != nil {
			message := &replicapb.Message{Snapshot: fmt.Sprint("message-", m.tick()), SnapshotOnPrimary: true}
			m.tell(p, &replicapb.Order{Kind: &replicapb.Order_Send{Send: message}}, nil)
		}
	case 14:
		n := m.rand.IntN(3)
		m.say("%s: disk %d hangs for %v", s.name, n, duration)
		s.disks[n].Hung = true
		m.after(duration, func() { s.disks[n].Hung = false; s.disks[n].Kick() })
	case 15:
		if s.whole() && !s.busy {
			m.endVolumes(s, duration)
			return
		}
	case 16:
		m.killDisk(p, s, duration)
	case 17:
		m.damageLog(p, s, duration)
	case 18:
		m.slowDown(duration)
	case 19, 23:
		m.split(p, s, duration)
	case 20, 21:
		m.reshapeBadly(p, s, duration)
	case 22:
		m.fillDisk(s, duration)
	}
	if s.whole() && !s.busy {
		s.snapshot("", func([]byte) {})
	}
}

// endVolumes stops or just closes some volumes of a site, in any order, and serves them again later.
func (m *mischief) endVolumes(s *site, duration time.Duration) {
	host := s.host
	for _, n := range m.rand.Perm(3)[:1+m.rand.IntN(3)] {
		v, orderly := s.volumes[n], m.rand.IntN(2) == 0
		m.say("%s: volume %d ends for %v; orderly: %v", s.name, n, duration, orderly)
		var reopen func()
		reopen = func() {
			if s.host == host && s.disks[n].Hung { // a volume ends only when its own disks are quiet
				m.after(10*ms, reopen)
			} else if s.host == host {
				s.reopen(n)
			}
		}
		end := func(error) {
			v.Close(block.ErrGone)
			m.after(duration+m.between(ms, 20*ms), reopen)
		}
		if orderly {
			v.Stop(end)
		} else {
			end(nil)
		}
	}
}

func (m *mischief) reshape(p *site, c *replicapb.Config) {
	switch v := c.Volumes[m.rand.IntN(len(c.Volumes))]; m.rand.IntN(3) {
	case 0:
		c.LogSize = min(c.LogSize+m.rand.Int64N(64)*page, logStart+largestLog)
	case 1:
		v.Length = min(v.Length+m.rand.Int64N(200)*sector, diskSize)
	default:
		if len(c.Volumes) == 3 {
			c.Volumes = c.Volumes[:2]
		} else {
			m.addVolume(p, c)
		}
	}
}

// failDisk has writes and flushes fail for a while. The judge would not forgive what a Primary's log loses in a flush.
func (m *mischief) failDisk(s *site, duration time.Duration) {
	n := m.rand.IntN(3)
	if s.dead != nil {
		return
	}
	m.say("%s: disk %d fails for %v", s.name, n, duration)
	s.disks[n].Fault = func(r *block.Request) error {
		forgiven := n > 0 || s.reign == nil && s.debt == nil && s.core().role == secondary
		if (r.Op == block.Write || r.Op == block.Flush && forgiven) && m.rand.IntN(3) == 0 {
			return block.ErrIO
		}
		return nil
	}
	m.after(duration, func() {
		if s.dead == nil || *s.dead != n {
			s.disks[n].Fault = nil
		}
	})
}

func (m *mischief) migrate(p, to *site) {
	reign, wasFit := p.reign, to.judgeFitness()
	m.tell(p, migrateTo(to), func(a *replicapb.Answer) {
		if a.Position != nil {
			wasFit("a migration")
		}
		if a.Position != nil && reign != nil && reign == m.lastReign(p) && to.reign == nil && to.leads() &&
			to.core().Header().Term == p.core().Header().Term && to.lastReignBefore(reign) {
			to.debt = &debt{reign: reign, all: m.tick(), why: "in a hand-over", term: to.core().Header().Term}
		}
	})
}

func (w *world) lastReign(s *site) *reign {
	for _, r := range slices.Backward(w.reigns) {
		if r.site == s {
			return r
		}
	}
	return nil
}

// lastReignBefore: the site has not reigned since another reign began.
func (s *site) lastReignBefore(r *reign) bool {
	return slices.Index(s.w.reigns, s.w.lastReign(s)) < slices.Index(s.w.reigns, r)
}

// takeOver at a site, mostly after its Primary has lost power or its links. A listed member owes all flushes.
func (m *mischief) takeOver(p, s *site, duration time.Duration) {
	var owed *debt
	if p != nil && p != s {
		r := p.core()
		if l := r.link(s.name); p.reign != nil && p.term == r.Header().Term && l.listed && r.recordOf(l).GetListed() &&
			s.lastReignBefore(p.reign) && // else it has a history of its own, of which p has not heard
			s.rotted == nil { // what a damaged log owes is in judgeFitness
			owed = &debt{reign: p.reign, all: p.reign.flushed, fuas: m.tick(), why: "that it had synchronously"}
		}
		if m.rand.IntN(2) == 0 {
			p.crash(true)
			m.after(duration, p.start)
		} else if x := m.wire(p, s); m.rand.IntN(4) > 0 {
			x.cutOff()
			m.after(duration, func() { x.cut = false })
		}
	}
	reigns, force := len(m.reigns), s.core().usable() && m.rand.IntN(8) == 0
	if force && s.core().session != nil && s.core().session.asked.GetNeedsPass() || !s.core().usable() {
		force = false // it would accept a copy that is not usable
	}
	m.orderTakeover(s, force, func(a *replicapb.Answer) {
		if owed != nil && len(m.reigns) == reigns && a.Position != nil {
			owed.term = s.core().Header().Term
			s.debt = owed
		}
	})
}

// repair what only people can: they end pauses, and choose among Primaries.
func (m *mischief) repair() {
	for round := 0; round < 40 && !m.reaches(time.Second, m.agreed) && !m.t.Failed(); round++ {
		p := m.primary()
		if p == nil {
			if m.planned {
				continue
			}
			s := m.sites[m.rand.IntN(len(m.sites))]
			// Rivals, and copies that lack a volume, leave a person no choice but force.
			m.orderTakeover(s, round >= 10 && s.core().usable() && s.core().session == nil, nil)
			continue
		}
		for _, s := range m.sites {
			if s != p && p.linkTo(s).Phase == replicapb.Phase_PHASE_CONFLICT {
				m.orderTakeover(p, true, nil)
				break
			}
			m.tell(p, resume(s), nil)
		}
		if slices.ContainsFunc(p.table.Config.Members, func(x *replicapb.Member) bool { return x.Activity != 0 }) {
			p.edit(func(c *replicapb.Config) {
				for _, member := range c.Members {
					member.Activity = 0
				}
			})
		}
	}
}
