package replica

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/flaws"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/journal"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// This mischief makes a copy unfit, and then has people try to give it the role.

// ailments of a site, as the judge knows them.
type ailments struct {
	// dead is the number of a disk that answers nothing but errors; nil: none does.
	dead *int
	// rotted is the last page of its log that was damaged; nil: none was.
	rotted *rottenPage
	// agreedAt is when its Primary last said nothing better of it than it says itself.
	agreedAt time.Duration
	// takingOver counts its orders to take over that have no answer yet.
	takingOver int
	// tookOverAt is when the last one ended, and tookOverTerm the term that the site had then.
	tookOverAt   time.Duration
	tookOverTerm uint64
}

type rottenPage struct {
	epoch  uint64
	offset int64
}

// lostIn reports whether a Primary has begun its epoch before the page, straight after the epoch that had it.
func (p *rottenPage) lostIn(r *replica) bool {
	index, end := logformat.History{Epochs: r.Head().Epochs, End: r.Head().Offset}.Find(p.epoch)
	return index >= 0 && index == len(r.Head().Epochs)-2 && end <= p.offset && r.epochEnd-end <= testUnit &&
		r.Head().Epoch().Term > r.Head().Epochs[index].Term
}

// lacksRoom for a configuration.
func (s *site) lacksRoom(c *replicapb.Config) bool {
	return s.full && slices.ContainsFunc(c.GetVolumes(), func(v *replicapb.Volume) bool {
		return !s.bound[v.Number] || v.Length > s.lengths[v.Number]
	})
}

// survey is the manager's report. This one knows of no dead disk: the replica must find that by itself.
func (s *site) survey(state *replicapb.State) {
	survey := &replicapb.Survey{Number: state.SurveyWanted}
	if s.lacksRoom(state.Config) {
		survey.Flaws = append(survey.Flaws, flaws.New(replicapb.Flaw_KIND_NO_ROOM, "its disk group is full"))
	}
	if !proto.Equal(survey, state.Survey) {
		order := &replicapb.Order{Kind: &replicapb.Order_Survey{Survey: survey}}
		s.volumes[0].Order(order, func(*replicapb.Answer, error) {})
	}
}

// tempt people to give a site the role soon, one way or the other.
func (m *mischief) tempt(p, s *site, within time.Duration) {
	m.after(m.between(0, within), func() {
		switch {
		case p == nil || p == s || p.host == nil || s.host == nil:
		case m.planned || m.rand.IntN(2) == 0:
			m.migrate(p, s)
		case p.leads():
			m.takeOver(p, s, within)
		}
	})
}

// killDisk of a Secondary's volume.
func (m *mischief) killDisk(p, s *site, duration time.Duration) {
	n := 1 + m.rand.IntN(2)
	if s.dead != nil || s.core().role != secondary || s.core().changing.Held() {
		return
	}
	m.say("%s: disk %d is dead for %v", s.name, n, duration)
	s.dead = &n
	s.disks[n].Fault = func(*block.Request) error { return block.ErrGone }
	m.after(duration, func() {
		s.dead = nil
		s.disks[n].Fault = nil
	})
	m.tempt(p, s, duration/4)
}

// fillDisk has a disk refuse all writes but those of the log's header and map, as a thin one does that is full.
func (m *mischief) fillDisk(s *site, duration time.Duration) {
	if s.dead != nil || s.core().role != secondary {
		return
	}
	x := refusal{disk: m.rand.IntN(3), op: block.Write, err: block.ErrNoSpace}
	if x.disk == 0 {
		x.from = logStart
	}
	m.say("%s: disk %d is full for %v", s.name, x.disk, duration)
	x.afflict(s)
	m.after(duration, func() {
		if s.dead == nil || *s.dead != x.disk {
			s.disks[x.disk].Fault = nil
		}
	})
}

// damageLog of a Secondary where it has acknowledged a batch, not applied it, and logged a later one since.
func (m *mischief) damageLog(p, s *site, duration time.Duration) {
	r := s.core()
	if !r.open || r.role != secondary || !r.usable() || r.saving.Held() || r.changing.Held() {
		return
	}
	for i, b := range r.Batches() {
		witness := func(later *logformat.Batch) bool {
			return later.Data != nil && later.End.Offset <= min(r.Durable(), b.From+journal.WitnessUnits*testUnit) &&
				logformat.BatchHeader(later.Data).Durable() >= b.End.Offset
		}
		if b.From >= r.Header().Bound && b.End.Offset-b.From > page && slices.ContainsFunc(r.Batches()[i:], witness) {
			m.say("%s: its log is damaged at %d", s.name, b.From)
			s.rotted = &rottenPage{b.End.Epoch().Id, b.From}
			at, _ := r.Ring().Locate(b.From)
			s.crash(false)
			s.disks[0].Put(make([]byte, sector), logStart+at)
			s.start()
			m.tempt(p, s, min(duration, 10*ms))
			return
		}
	}
}

// slowDown a wire beyond the time for which a hasty takeover would wait.
func (m *mischief) slowDown(duration time.Duration) {
	x := m.wires[m.rand.IntN(len(m.wires))]
	if was := x.latency; was <= 5*ms {
		m.say("%s-%s is slow for %v", x.sites[0].name, x.sites[1].name, duration)
		x.latency = m.between(100*ms, 400*ms)
		m.after(duration, func() { x.latency = was })
	}
}

// split a site off. It takes over, while the others move the role among themselves.
func (m *mischief) split(p, s *site, duration time.Duration) {
	others := slices.DeleteFunc(slices.Clone(m.sites), func(o *site) bool { return o == s || o == p })
	if m.planned || p == nil || p == s || len(others) == 0 {
		return
	}
	m.say("%s is split off for %v", s.name, duration)
	for _, o := range []*site{p, others[0]} {
		x := m.wire(s, o)
		x.cutOff()
		m.after(time.Second+duration, func() { x.cut = false })
	}
	m.migrate(p, others[0])
	m.after(200*ms, func() {
		if others[0].leads() {
			m.migrate(others[0], p)
		}
	})
	m.after(500*ms, func() {
		if s.host != nil {
			m.takeOver(nil, s, 0)
		}
	})
}

// reshapeBadly adds or grows a volume while a Secondary's disk group may be full.
func (m *mischief) reshapeBadly(p, s *site, duration time.Duration) {
	if p == nil || p == s || s.full {
		return
	}
	s.full = m.rand.IntN(2) == 0
	m.after(duration, func() { s.full = false })
	p.edit(func(c *replicapb.Config) {
		if len(c.Volumes) < 3 {
			m.addVolume(p, c)
		} else {
			c.Volumes[0].Length = min(c.Volumes[0].Length+8*page, diskSize)
		}
	})
	m.say("%s reshapes: %v; %s is full: %v", p.name, p.table.Config.Volumes, s.name, s.full)
	m.tempt(p, s, 20*ms)
}

// addVolume 3, if no site still has it. Only the Primary's has content that the judge knows.
func (m *mischief) addVolume(p *site, c *replicapb.Config) {
	if slices.ContainsFunc(m.sites, func(s *site) bool { return s.bound[3] }) {
		return
	}
	for _, s := range m.sites {
		s.disks[3].Garbage()
	}
	p.disks[3].Put(make([]byte, diskSize), 0)
	c.Volumes = append(c.Volumes, testVolume(3))
}
