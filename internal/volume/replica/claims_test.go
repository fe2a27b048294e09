package replica

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// This part of the judge tests what members say of themselves and of each other: L14.

// audit a Secondary that calls itself usable: a twin with a copy of its disks takes over, and every sector is read.
func (s *site) audit() {
	if !s.whole() || !s.core().open || s.core().role != secondary || s.core().Header().Role != secondary {
		return
	}
	w, r, claim := s.w, s.core(), s.state().Fitness
	unwritten := r.saving.Held() || r.Written() != r.Head().Offset // the twin would not get what the claim is about
	if claim.Verdict != fit && claim.Verdict != goesBack || unwritten {
		return
	}
	w.audits++
	w.say("%s is audited: %v", s.name, claim)
	twin := s.fork()
	defer twin.crash(false)
	twin.w.runFor(100 * ms)
	if !r.Header().Repair.GetReverting() {
		if _, err := twin.order(takeover(false)); err != nil {
			w.t.Errorf("UNSAFE: %s says %v, and can't take over: %v", s.name, claim, err)
			return
		}
	} else if r.Header().Primary != s.name {
		return // a later takeover has ended its own
	}
	image := twin.readAll()
	w.isPrefix(s.name+", which says that it is usable,", image)
	if added := logformat.VolumeIn(twin.core().Head().Config, 3); added != nil &&
		logformat.VolumeIn(r.Fallback().Config, 3).GetLacking() == 0 {
		w.isComplete(s.name, image[2*diskSize:][:volumeSize])
	}
	if reign := s.promisedReign(); reign != nil && claim.Loss == replicapb.Fitness_LOSS_UNFLUSHED {
		w.pays(s.name, image, debt{reign: reign, all: reign.flushed, fuas: w.tick(), why: "against its claim"})
	}
}

// fork a site into a world of its own, as if its process were killed and all other sites lost.
func (s *site) fork() *site {
	random := rand.New(rand.NewPCG(uint64(s.w.ticks), 16))
	w := &world{t: s.w.t, rand: random, loop: volsim.NewLoop(time.Second), judge: s.w.judge}
	twin := &site{
		w: w, name: s.name, loop: volsim.NewLoop(time.Second), table: proto.CloneOf(s.table), lengths: s.lengths,
		bound: s.bound, snapshots: maps.Clone(s.snapshots),
	}
	for n, d := range s.disks {
		twin.disks[n] = volsim.NewDisk(twin.loop, random, d.Name, d.Info().Size, sector)
		twin.disks[n].Put(d.Bytes(), 0)
	}
	w.sites = []*site{twin}
	w.every(20*ms, w.tend)
	twin.start()
	return twin
}

// readAll volumes of a site that becomes Primary, as its users would.
func (s *site) readAll() []byte {
	s.w.await(s.name+" serves", func() bool {
		return s.leads() && !s.core().starting && s.core().absent(s.core().Head().Config) == ""
	})
	image := make([]byte, 3*diskSize)
	for _, v := range s.core().Head().Config.Volumes {
		q := transfer.Request(block.Read, 0, 0, image[(v.Number-1)*diskSize:][:volumeSize])
		if err := s.outcome(func(then func(error)) { s.submit(int(v.Number), q, then) }); err != nil {
			s.w.t.Errorf("UNSAFE: %s can't read %s: %v", s.name, v.Name, err)
		}
	}
	return image
}

// isComplete: an added volume has nothing of the garbage with which a Secondary begins.
func (w *world) isComplete(what string, volume []byte) {
	for at := 0; at < len(volume); at += sector {
		if _, err := w.origin(volume[at:]); err != nil {
			w.t.Errorf("UNSAFE: %s says that it is usable, and lacks the added volume at %d: %v", what, at, err)
			return
		}
	}
}

// promisedReign is the one whose flushes a member means when it says that it lacks none; nil: there is none, or the
// claim says itself that it may be outdated. That is so when people have changed the settings or the roles, or when
// the Primary has just gone on alone and its news is on the way.
func (s *site) promisedReign() *reign {
	r := s.core()
	for _, p := range s.w.sites {
		same := p.leads() && p.core().Term().Is(r.Term()) && logformat.SameVersion(p.table.Config, r.Head().Config)
		if same && p.reign != nil && p.term == r.Header().Term && (r.facts().Strict || p.linkTo(s).Listed) {
			return p.reign
		}
	}
	return nil
}

// compareClaims: what a Primary says of a connected member is what that member says, but for the time that news takes.
func (w *world) compareClaims() {
	const patience = 2 * time.Second
	for _, s := range w.sites {
		flatters := func(p *site) bool {
			l := p.linkTo(s)
			return p.leads() && l.Connected && l.Fitness.Verdict == fit && s.state().Fitness.GetVerdict() != fit
		}
		if !slices.ContainsFunc(w.sites, flatters) {
			s.agreedAt = w.loop.Now()
		} else if w.loop.Now()-s.agreedAt > patience {
			w.t.Errorf("UNSAFE: a Primary calls %s usable, which says %v", s.name, s.state().Fitness)
		}
	}
}

// judgeFitness returns what to call when the site has got the role without force. It objects if the site has had one
// and the same ailment all the time.
func (s *site) judgeFitness() func(by string) {
	dead, rotted := s.dead, s.rotted
	var wanted *replicapb.Config
	if s.host != nil && s.core().open && s.lacksRoom(s.core().wantedConfig()) {
		wanted = s.core().wantedConfig()
	}
	return func(by string) {
		switch {
		case dead != nil && s.dead == dead:
			s.w.t.Errorf("UNSAFE: %s gets the role by %s, with a dead disk", s.name, by)
		case wanted != nil && s.lacksRoom(wanted) && s.leads() && s.core().wantedConfig() == wanted:
			s.w.t.Errorf("UNSAFE: %s gets the role by %s, without room for its volumes", s.name, by)
		case rotted != nil && s.leads() && rotted.lostIn(s.core()):
			s.w.t.Errorf("UNSAFE: %s gets the role by %s, and takes a damaged page for the end of its log", s.name, by)
		}
	}
}

// orderTakeover and judge its answer.
func (m *mischief) orderTakeover(s *site, force bool, then func(*replicapb.Answer)) {
	wasFit, wasPrimary := s.judgeFitness(), s.leads()
	ordered := m.loop.Now()
	m.champion = nil
	s.takingOver++
	m.tell(s, takeover(force), func(a *replicapb.Answer) {
		if a.Source != "" {
			return
		}
		if !force && !wasPrimary {
			wasFit("a takeover")
		}
		// Of two takeovers that overlap, the one that answers last may have begun its term first.
		rival := func(o *site) bool {
			overtook := o.tookOverAt >= ordered && o.tookOverTerm > s.core().Header().GetTerm()
			return o != s && (o.takingOver > 0 || overtook)
		}
		if s.leads() && !slices.ContainsFunc(m.sites, rival) {
			m.champion = s
		}
		if then != nil {
			then(a)
		}
	})
}

// endTakeovers that were ordered, by an answer or a crash.
func (s *site) endTakeovers(n int) {
	if n > 0 {
		s.takingOver -= n
		s.tookOverAt = s.w.loop.Now()
		s.tookOverTerm = s.core().Header().GetTerm()
	}
}
