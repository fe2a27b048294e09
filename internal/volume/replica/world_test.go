package replica

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// The sizes of a simulated site. Volumes 1 and 2 are replicated from the start, and 3 can be added.
const (
	testUnit   = 32 << 10
	volumeSize = 256 << 10
	diskSize   = 384 << 10
	largestLog = 2 << 20
	logStart   = logformat.MapStart + page
	ms         = time.Millisecond
)

// A world is several sites with their disks, links and volume managers, in virtual time.
type world struct {
	t     testing.TB
	rand  *rand.Rand
	loop  *volsim.Loop
	sites []*site
	wires []*wire
	judge
	trace      []string
	spareCache int64
	// commits is true if users often write and flush in turn.
	commits bool
	// champion has made the last takeover; nil: another one may be under way.
	champion *site
	// thin: volumes have holes, of which so many were told.
	thin  bool
	holes int
}

// A site is one member. Its process is host, its manager has table and snapshots.
type site struct {
	w     *world
	name  string
	loop  *volsim.Loop
	disks [4]*volsim.Disk // the log, and the volumes by number
	// host is nil while the site is down.
	host    *Host
	volumes [4]*Volume
	memory  *memory
	table   *replicapb.Table
	lengths [4]int64
	bound   [4]bool
	// snapshots by label; busy: some are being taken. absent: the manager does nothing.
	snapshots    map[string][]byte
	busy, absent bool
	noRoom       bool
	// full: its disk group has no room for another volume, or a longer one.
	full   bool
	events []string
	// commitsUntil is how long other users leave a run of commits alone.
	commitsUntil time.Duration
	clients
	ailments
}

type options struct {
	sites    int
	log      int64
	settings *replicapb.Settings
	// change the world before it starts.
	change func(*world)
}

func TestMain(m *testing.M) {
	invariant.Thorough = true
	os.Exit(m.Run())
}

func newWorld(t testing.TB, seed uint64, o options) *world {
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 15)), loop: volsim.NewLoop(time.Second)}
	w.commits = seed%4 == 3
	if seed%3 == 2 { // the other worlds read their logs back more often
		w.spareCache = 32 * MaxData
	}
	c := &replicapb.Config{
		Id: bytes.Repeat([]byte{7}, 16), Name: "db", Term: 1, Version: 1, MapPages: 1,
		LogSize: logStart + cmp.Or(o.log, 1<<20), Volumes: []*replicapb.Volume{testVolume(1), testVolume(2)},
	}
	for i := range cmp.Or(o.sites, 2) {
		s := &site{w: w, name: string(rune('a' + i)), loop: volsim.NewLoop(time.Second), snapshots: map[string][]byte{}}
		s.lengths, s.bound = [4]int64{c.LogSize, volumeSize, volumeSize, volumeSize}, [4]bool{1: true, 2: true}
		for n := range s.disks {
			size := int64(diskSize)
			if n == 0 {
				size = logStart + largestLog
			}
			s.disks[n] = volsim.NewDisk(s.loop, w.rand, fmt.Sprint(s.name, n), size, 512)
			s.disks[n].Latency, s.disks[n].Jitter = 100*time.Microsecond, 400*time.Microsecond
			if n > 0 && (i > 0 || n == 3) {
				s.disks[n].Garbage()
			}
		}
		settings := cmp.Or(proto.CloneOf(o.settings), &replicapb.Settings{})
		c.Members = append(c.Members, &replicapb.Member{Name: s.name, Settings: settings})
		for _, other := range w.sites {
			w.wires = append(w.wires, &wire{w: w, sites: [2]*site{other, s}, latency: ms})
		}
		w.sites = append(w.sites, s)
	}
	for i, s := range w.sites {
		s.table = &replicapb.Table{Config: proto.CloneOf(c), Member: s.name, Founding: i == 0}
	}
	if o.change != nil {
		o.change(w)
	}
	for _, s := range w.sites {
		s.start()
	}
	w.every(20*ms, w.tend)
	t.Cleanup(func() {
		for _, s := range w.sites {
			if t.Failed() && s.host != nil {
				state := s.state()
				state.Config = nil
				t.Logf("%s: %v", s.name, state)
			}
			s.crash(false)
		}
		if t.Failed() {
			for _, line := range w.trace[max(0, len(w.trace)-*traceLines):] {
				t.Log(line)
			}
		}
	})
	return w
}

// testVolume has regions that share entries with those of the others.
func testVolume(number uint32) *replicapb.Volume {
	return &replicapb.Volume{
		Number: number, Name: fmt.Sprint("v", number), Length: volumeSize,
		FirstEntry: 430 + 40*number, RegionShift: 11 + number,
	}
}

func (w *world) say(format string, args ...any) {
	if len(w.trace) == 2000 {
		w.t.Error("something repeats without end")
	}
	w.trace = append(w.trace, fmt.Sprintf("%9.3f ", w.loop.Now().Seconds())+fmt.Sprintf(format, args...))
}

func (w *world) after(d time.Duration, f func()) { w.loop.Set(&block.Timer{Fire: f}, w.loop.Now()+d) }

func (w *world) every(d time.Duration, f func()) { w.after(d, func() { f(); w.every(d, f) }) }

func (w *world) between(a, b time.Duration) time.Duration {
	return a + time.Duration(w.rand.Int64N(int64(b-a)+1))
}

// step runs what is next anywhere.
func (w *world) step() {
	now, _ := w.loop.Next()
	for _, s := range w.sites {
		if at, ok := s.loop.Next(); ok {
			now = min(now, at)
		}
	}
	for _, s := range w.sites {
		s.loop.Wake(now)
	}
	w.loop.Wake(now)
}

func (w *world) runFor(d time.Duration) {
	over := false
	for w.after(d, func() { over = true }); !over && !w.t.Failed(); {
		w.step()
	}
}

func (w *world) reaches(limit time.Duration, holds func() bool) bool {
	for end := w.loop.Now() + limit; !holds(); w.step() {
		if w.loop.Now() > end || w.t.Failed() {
			return false
		}
	}
	return true
}

func (w *world) await(what string, holds func() bool) {
	w.t.Helper()
	if !w.reaches(time.Minute, holds) {
		w.t.Fatalf("never: %s", what)
	}
}

func (w *world) tend() {
	for _, s := range w.sites {
		if s.whole() && !s.absent {
			s.manage()
		}
	}
	for _, x := range w.wires {
		x.dial()
	}
}

// memory spoils what is freed, and counts what is not.
type memory struct {
	*volsim.Loop
	t          testing.TB
	taken      map[*byte]int
	used, most int
	// dead is true while a crash ends the fibers. Their deferred calls free buffers that a disk may still write, which
	// a process that has died can't do.
	dead bool
}

func (m *memory) Alloc(n int) []byte {
	b := m.Loop.Alloc(n)
	m.taken[&b[0]], m.used = n, m.used+n
	m.most = max(m.most, m.used)
	return b
}

func (m *memory) Free(b []byte) {
	if m.taken[&b[0]] != len(b) {
		m.t.Errorf("%d bytes are freed where %d were taken", len(b), m.taken[&b[0]])
	}
	delete(m.taken, &b[0])
	m.used -= len(b)
	for i := 0; i < len(b) && !m.dead; i += 256 {
		b[i] ^= 0xa5
	}
	m.Loop.Free(b)
}

// body is a disk as a volume.
type body struct{ *volsim.Disk }

func (body) Bypassed() bool { return false }

func (s *site) start() {
	if s.host != nil {
		return
	}
	w := s.w
	s.memory = &memory{Loop: s.loop, t: w.t, taken: map[*byte]int{}}
	s.host = NewHost(Config{
		SpareCache: w.spareCache,
		Loop:       s.memory, Random: w.rand.Uint64, Changed: func(ID, *replicapb.Table) {},
		Date: func() time.Time { return time.Unix(w.rand.Int64N(1<<32), 0) }, // a clock that jumps all the time
		Room: func(id ID, _ int64) bool {
			if s.volumes[id[0]].closed != nil {
				w.t.Errorf("%s asks for room in a volume that has ended", s.name)
			}
			return !s.noRoom
		},
		News: func(_ ID, n *replicapb.News) {
			if n.Code != "" {
				s.events = append(s.events, n.Code)
				w.say("%s: %s", s.name, n.Text)
			}
			if n.Code == "replica.deposed" && w.champion == s {
				w.t.Errorf("UNSAFE: %s has made the last takeover, and is deposed", s.name)
			}
		},
	})
	s.host.unit = testUnit
	for n := range s.volumes {
		s.volumes[n] = s.host.Add(ID{byte(n)}, body{s.disks[n]})
	}
	s.retable()
}

// reopen a volume that was closed.
func (s *site) reopen(n int) {
	s.volumes[n] = s.host.Add(ID{byte(n)}, body{s.disks[n]})
	s.retable()
}

// whole: the site runs, and none of its volumes has ended.
func (s *site) whole() bool {
	ended := func(v *Volume) bool { return v.closed != nil || v.stopped }
	return s.host != nil && !slices.ContainsFunc(s.volumes[:], ended)
}

func (s *site) retable() {
	for _, n := range s.w.rand.Perm(len(s.volumes)) {
		if s.volumes[n].closed != nil {
			continue
		}
		t := &tablepb.Table{Name: fmt.Sprint("v", n), Root: &tablepb.Target{Length: s.lengths[n]}}
		if n == 0 {
			t.Replica = proto.CloneOf(s.table)
		} else if s.bound[n] {
			t.Binding = &replicapb.Binding{Log: make([]byte, 16), Number: uint32(n)}
		}
		if err := s.volumes[n].Check(t); err != nil {
			s.w.t.Fatalf("%s: table %d: %v", s.name, n, err)
		}
		s.volumes[n].Apply(t)
	}
}

func (s *site) crash(power bool) {
	if s.host == nil {
		return
	}
	s.w.say("%s crashes; power lost: %v", s.name, power)
	s.endReign(power)
	s.endTakeovers(s.takingOver)
	s.memory.dead = true
	s.host.Kill()
	s.host, s.busy, s.loop = nil, false, volsim.NewLoop(s.w.loop.Now())
	for _, d := range s.disks {
		d.Crash(power, s.loop)
	}
	for _, x := range s.w.wires {
		x.lose(s, power)
	}
}

func (s *site) core() *replica { return s.volumes[0].replica }

func (s *site) state() *replicapb.State {
	if s.host == nil {
		return &replicapb.State{}
	}
	return s.volumes[0].State()
}

func (s *site) linkTo(other *site) *replicapb.LinkState {
	for _, l := range s.state().Links {
		if l.Member == other.name {
			return l
		}
	}
	return &replicapb.LinkState{}
}

func (s *site) leads() bool { return s.host != nil && s.core().open && s.core().primary() }

func (s *site) saw(code string) bool { return slices.Contains(s.events, code) }

// order something, and wait for the answer.
func (s *site) order(o *replicapb.Order) (answer *replicapb.Answer, err error) {
	s.w.t.Helper()
	answered := false
	s.volumes[0].Order(o, func(a *replicapb.Answer, e error) { answer, err, answered = a, e, true })
	if !s.w.reaches(10*time.Second, func() bool { return answered }) {
		s.w.t.Fatalf("%s does not answer %v", s.name, o)
	}
	return answer, err
}

func (s *site) must(o *replicapb.Order) *replicapb.Answer {
	s.w.t.Helper()
	answer, err := s.order(o)
	if err != nil {
		s.w.t.Fatalf("%s refuses %v: %v", s.name, o, err)
	}
	return answer
}

func migrateTo(s *site) *replicapb.Order {
	return &replicapb.Order{Kind: &replicapb.Order_Migrate{Migrate: s.name}}
}

func takeover(force bool) *replicapb.Order {
	return &replicapb.Order{Kind: &replicapb.Order_Takeover{Takeover: &replicapb.Takeover{Force: force}}}
}

func foresee(force bool) *replicapb.Order {
	return &replicapb.Order{Kind: &replicapb.Order_Foresee{Foresee: &replicapb.Takeover{Force: force}}}
}

func resume(s *site) *replicapb.Order {
	return &replicapb.Order{Kind: &replicapb.Order_Resume{Resume: s.name}}
}

// edit the configuration as a Primary's manager does; false: it may not now.
func (s *site) edit(f func(c *replicapb.Config)) bool {
	state := s.state()
	if state.Role != primary || state.Need.GetConfig() != nil || !logformat.SameVersion(state.Config, s.table.Config) {
		return false
	}
	c := proto.CloneOf(s.table.Config)
	f(c)
	c.Term, c.Version = state.Term, c.Version+1
	s.adopt(c)
	return true
}

func (s *site) isBunker() bool { return logformat.MemberIn(s.table.Config, s.name).GetBunkerOf() != "" }

func (s *site) adopt(c *replicapb.Config) {
	s.table.Config, s.lengths[0] = proto.CloneOf(c), max(s.lengths[0], c.LogSize)
	for _, v := range s.table.Config.Volumes {
		v.Uncopied, v.Grown, v.Source, v.Lacking = 0, false, "", 0
		v.Restorer, v.Torn = "", false
		s.bound[v.Number], s.lengths[v.Number] = !s.isBunker(), max(s.lengths[v.Number], v.Length)
	}
	s.retable()
}

// manage is the volume manager's part.
func (s *site) manage() {
	state := s.state()
	if state.Role == 0 {
		return
	}
	proceed := func() {
		order := &replicapb.Order{Kind: &replicapb.Order_Proceed{Proceed: state.Need.Id}}
		s.volumes[0].Order(order, func(*replicapb.Answer, error) {})
	}
	if s.table.Founding || len(state.Released) > 0 && !s.table.Leaving {
		s.table.Founding = false
		for _, n := range state.Released {
			s.bound[n] = false
		}
		s.retable()
	}
	label := state.Need.GetSnapshot()
	for name := range s.snapshots {
		if name[:6] == "resync" && name != state.Kept && name != label {
			delete(s.snapshots, name)
		}
	}
	s.survey(state)
	s.publishLengths()
	switch need := state.Need; {
	case need.GetConfig() != nil && s.lacksRoom(need.GetConfig()):
	case need.GetConfig() != nil:
		s.adopt(need.GetConfig())
	case label != "" && s.snapshots[label] != nil:
		proceed()
	case label != "" && !s.busy:
		s.snapshot(label, func(image []byte) { s.snapshots[label] = image })
	case need.GetRestore() != "":
		image := s.snapshots[need.GetRestore()]
		if image == nil {
			s.w.t.Fatalf("UNSAFE: %s goes back to snapshots that it has let go", s.name)
		}
		for n := 1; n < len(s.disks); n++ {
			s.disks[n].Put(image[(n-1)*diskSize:n*diskSize], 0)
		}
		proceed()
	}
}

// publishLengths of a Primary's volumes that are longer than its configuration says, since another history has grown
// them. Writes to that space wait for this.
func (s *site) publishLengths() {
	longer := func(v *replicapb.Volume) bool { return s.lengths[v.Number] > v.Length }
	if !slices.ContainsFunc(s.table.Config.Volumes, longer) {
		return
	}
	s.edit(func(c *replicapb.Config) {
		for _, v := range c.Volumes {
			v.Length = max(v.Length, s.lengths[v.Number])
		}
	})
}

// raw content of the volumes.
func (s *site) raw() []byte {
	return slices.Concat(s.disks[1].Bytes(), s.disks[2].Bytes(), s.disks[3].Bytes())
}

// snapshot copies the volumes one after the other, and has the judge look at that.
func (s *site) snapshot(label string, then func(image []byte)) {
	var quiescence *Quiescence
	reign, since, host := s.reign, s.w.ticks, s.host
	s.busy = true
	quiescence = s.host.Quiesce([]ID{{1}, {2}}, label, func(err error) {
		if err != nil {
			s.busy = false
			quiescence.Release()
			return
		}
		first := slices.Clone(s.disks[1].Bytes())
		s.w.after(3*ms, func() {
			if s.host != host {
				return
			}
			image := s.raw()
			copy(image, first)
			if s.w.isPrefix(s.name+"'s snapshot "+label, image); label == "" && reign != nil && s.reign == reign {
				s.w.has(s.name+"'s snapshot", image, reign, since)
			}
			s.busy = false
			quiescence.Release()
			then(image)
		})
	})
}

// A wire lies between two sites.
type wire struct {
	w       *world
	sites   [2]*site
	ends    [2]*plug
	latency time.Duration
	// perKiB is what a KiB takes. cut: nothing passes.
	perKiB time.Duration
	cut    bool
	// tamper may change bytes on their way; carried counts them.
	tamper  func(f *replicapb.Frame, data []byte)
	carried int
}

type plug struct {
	wire     *wire
	other    *plug
	receiver Receiver
	closed   bool
	// free is when it has sent its last frame, and arrives when that is at the other end.
	free, arrives time.Duration
}

// Arrived grows while the other end sends.
func (p *plug) Arrived() int64 {
	if p.other == nil {
		return 0
	}
	return int64(min(p.other.free, p.wire.w.loop.Now()))
}

func (w *world) wire(a, b *site) *wire {
	return w.wires[slices.IndexFunc(w.wires, func(x *wire) bool {
		return x.sites == [2]*site{a, b} || x.sites == [2]*site{b, a}
	})]
}

func (x *wire) dial() {
	away := func(s *site) bool { return s.host == nil || s.table.Leaving || s.host.Endpoint(ID{}) == nil }
	if x.cut || slices.ContainsFunc(x.sites[:], away) || x.ends[0] != nil && !x.ends[0].closed && !x.ends[1].closed {
		return
	}
	x.ends = [2]*plug{{wire: x}, {wire: x}}
	for i, p := range x.ends {
		p.other = x.ends[1-i]
		p.receiver = x.sites[i].host.Endpoint(ID{}).Connect(x.sites[1-i].name, p)
	}
}

func (p *plug) Send(f *replicapb.Frame, data []byte) {
	x := p.wire
	if len(data) > MaxData {
		x.w.t.Errorf("a frame with %d bytes", len(data))
	}
	f, data = proto.CloneOf(f), slices.Clone(data)
	if x.carried += len(data); x.tamper != nil {
		x.tamper(f, data)
	}
	p.free = max(p.free, x.w.loop.Now()) + x.perKiB*time.Duration(len(data))/1024
	p.arrives = max(p.arrives+1, p.free+x.latency) // in order, also when the latency falls
	x.w.after(p.arrives-x.w.loop.Now(), func() {
		if p.other != nil && !p.other.closed {
			p.other.receiver.Receive(f, data)
			clear(data)
		}
	})
}

func (p *plug) Close(why error) {
	if p.closed = true; p.other != nil {
		p.other.endAfter(max(p.arrives+1-p.wire.w.loop.Now(), p.wire.latency), why)
	}
}

func (p *plug) endAfter(d time.Duration, why error) {
	p.wire.w.after(d, func() {
		if !p.closed {
			p.closed = true
			p.receiver.Closed(why)
		}
	})
}

// sever the connection: what is on its way is lost, and each side notices when its patience ends.
func (x *wire) sever() {
	for _, p := range x.ends {
		if p != nil {
			p.other = nil
			p.endAfter(x.w.between(100*ms, 300*ms), ErrSilence)
		}
	}
}

func (x *wire) cutOff() {
	x.cut = true
	x.sever()
}

func (x *wire) lose(s *site, power bool) {
	if i := slices.Index(x.sites[:], s); i >= 0 && x.ends[i] != nil {
		if x.ends[i].Close(errors.New("reset")); power {
			x.sever()
		}
	}
}

// agreed: one site is Primary, and all others have applied all that it has.
func (w *world) agreed() bool {
	i := slices.IndexFunc(w.sites, (*site).leads)
	if i < 0 {
		return false
	}
	p := w.sites[i].core()
	busy := func(v *replicapb.Volume) bool { return v.Uncopied > 0 }
	if p.starting || p.edited() || len(p.queue) > 0 || slices.ContainsFunc(p.Head().Config.Volumes, busy) {
		return false
	}
	for n, s := range w.sites {
		if s.isBunker() {
			continue
		}
		if !s.whole() {
			return false
		}
		if r := s.core(); !r.usable() || n != i && r.primary() || r.Applied().Offset != p.Head().Offset ||
			r.Head().Sum != p.Head().Sum || r.wantedConfig() != nil || s.flying > 0 ||
			n != i && p.link(s.name).acked != p.Head().Offset {
			return false
		}
	}
	return true
}

// converge waits for that, and compares the volumes.
func (w *world) converge() {
	w.t.Helper()
	w.await("all sites have the same", w.agreed)
	first := w.sites[0]
	for _, s := range w.sites {
		if s.isBunker() {
			continue
		}
		w.isPrefix(s.name+" at rest", s.raw())
		if s.reign != nil && s.leads() && s.term == s.core().Header().Term {
			w.has(s.name+" at rest", s.raw(), s.reign, w.ticks)
		}
		for _, v := range s.core().Head().Config.Volumes {
			a, b := first.disks[v.Number].Bytes()[:v.Length], s.disks[v.Number].Bytes()[:v.Length]
			for at := 0; at < len(a); at += sector {
				if !bytes.Equal(a[at:at+sector], b[at:at+sector]) {
					w.t.Fatalf("UNSAFE: %s at %d: %s has %x, and %s %x", v.Name, at, first.name, a[at:at+8], s.name,
						b[at:at+8])
				}
			}
		}
	}
}
