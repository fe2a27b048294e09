package snapshot

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// world is volumes that each have one simulated disk, and the tables that are decided for them.
type world struct {
	// tracked is what the source has grown by after Track.
	tracked Range
	testing.TB
	rand   *rand.Rand
	loop   *volsim.Loop
	set    *Set
	memory int
	bulk   int64 // 0: as usual
	length int64
	names  []string
	disks  map[string]*volsim.Disk
	tables map[string]*tablepb.Table
	ids    uint64
	told   map[ID]int
	// writes that the disks were asked for. At the one numbered fuse, if any, run panics with crashed.
	writes, fuse int
	thin         bool
}

func init() { invariant.Thorough = true }

type crashed struct{}

func idOf(name string) []byte { return append([]byte(name), make([]byte, 16-len(name))...) }

func point(name string, moment uint64) *tablepb.Point {
	return &tablepb.Point{Volume: idOf(name), Moment: moment}
}

// newWorld with the volumes "v", its log and "cache".
func newWorld(t testing.TB, seed uint64, length, cache int64) *world {
	w := &world{
		TB: t, rand: rand.New(rand.NewPCG(seed, 14)), loop: volsim.NewLoop(time.Second), length: length,
		disks: map[string]*volsim.Disk{}, tables: map[string]*tablepb.Table{}, told: map[ID]int{},
		memory: int(max(length, 512<<10)), thin: seed&thinSeeds != 0,
	}
	w.create("cache", cache).Cache = &tablepb.Cache{}
	w.create("v", length)
	w.addLog("v")
	w.start()
	t.Cleanup(func() { w.set.Kill() })
	return w
}

func (w *world) create(name string, length int64) *tablepb.Table {
	w.disks[name] = w.newDisk(name, length)
	return w.table(name, &tablepb.Target{Length: length})
}

func (w *world) newDisk(name string, length int64) *volsim.Disk {
	d := volsim.NewDisk(w.loop, w.rand, name, length, sector)
	if d.Jitter = 300 * time.Microsecond; length == w.length {
		d.Garbage()
	}
	if w.thin {
		w.thinOut(d)
	}
	d.Log = func(r *block.Request) {
		if r.Op != block.Read && r.Op != block.Status {
			w.writes++
		}
	}
	return d
}

func (w *world) table(name string, root *tablepb.Target) *tablepb.Table {
	w.names, w.tables[name] = append(w.names, name), &tablepb.Table{Volume: idOf(name), Name: name, Root: root}
	return w.tables[name]
}

func (w *world) addLog(name string) {
	w.create(name+".log", max(minLog, w.length/8))
	w.tables[name].Snapshots = &tablepb.Snapshots{Log: idOf(name + ".log"), Cache: idOf("cache")}
}

type diskBody struct{ *volsim.Disk }

func (d diskBody) SubmitBelow(r *block.Request) { d.Submit(r) }
func (diskBody) Bypassed() bool                 { return false }

func (w *world) start() {
	w.set = NewSet(Config{Loop: w.loop, Memory: w.memory, Changed: func(id ID) { w.told[id]++ }})
	w.set.finest, w.set.bulk = 13, cmp.Or(w.bulk, w.set.bulk)
	w.apply()
}

func (w *world) volume(name string) *Volume { return w.set.volumes[ID(idOf(name))] }

// apply the tables that have changed, in any order.
func (w *world) apply() {
	for _, i := range w.rand.Perm(len(w.names)) {
		name := w.names[i]
		v, table := w.volume(name), proto.CloneOf(w.tables[name])
		if v == nil {
			v = w.set.Add(ID(idOf(name)), diskBody{w.disks[name]})
		}
		if !proto.Equal(v.table, table) {
			w.must(v.Check(table))
			v.Apply(table)
		}
	}
}

func (w *world) crash(power bool) {
	w.set.Kill()
	w.loop = volsim.NewLoop(w.loop.Now())
	for _, name := range w.names {
		if d := w.disks[name]; d != nil {
			d.Crash(power, w.loop)
		}
	}
	w.start()
}

func (w *world) must(err error) {
	if err != nil {
		w.Helper()
		w.Fatal(err)
	}
}

func (w *world) run(what string, so func() bool) {
	blown := func() bool { return w.fuse > 0 && w.writes >= w.fuse }
	if !w.loop.RunUntil(func() bool { return blown() || so() }, 2*time.Minute) {
		w.Helper()
		w.Fatalf("no end of %s; v: %v; cache: %v", what, w.volume("v").State(), w.volume("cache").CacheState())
	}
	if blown() {
		panic(crashed{})
	}
}

// settle waits until no background work is left.
func (w *world) settle() {
	w.run("rest", func() bool {
		c := w.volume("cache").cache
		return c.loaded && !c.needsReconcile && !c.header.Sweeping && len(c.discardGroups) == 0 &&
			!c.committing.Held() &&
			!slices.ContainsFunc(w.set.sources, func(s *source) bool {
				return !s.loaded || s.needsReconcile || s.edits != s.durableEdits || !s.log.empty() ||
					!s.fill.planned() || s.fill.active()
			})
	})
}

type completion func(*block.Request)

func (f completion) Completed(r *block.Request) { f(r) }

func (w *world) do(name string, r block.Request) error {
	done := false
	r.Owner = completion(func(*block.Request) { done = true })
	w.volume(name).Submit(&r)
	w.run("a "+r.Op.String()+" of "+name, func() bool { return done })
	return r.Err
}

func (w *world) read(name string, at, n int64) ([]byte, error) {
	b := make([]byte, n)
	return b, w.do(name, block.Request{Op: block.Read, Offset: at, Length: n, Data: b})
}

func (w *world) content(name string) []byte {
	w.Helper()
	b, err := w.read(name, 0, w.tables[name].Root.Length)
	w.must(err)
	return b
}

func (w *world) expect(name string, want []byte) {
	w.Helper()
	if !bytes.Equal(w.content(name), want) {
		w.Fatalf("%s has the wrong content", name)
	}
}

// pattern is data in which each sector repeats a number of its own.
func (w *world) pattern(n int64) (b []byte) {
	for range n / sector {
		b = append(b, bytes.Repeat(order.AppendUint64(nil, w.rand.Uint64()), sector/8)...)
	}
	return b
}

func (w *world) write(name string, at, n int64) []byte {
	w.Helper()
	b := w.pattern(n)
	w.must(w.do(name, block.Request{Op: block.Write, Offset: at, Length: n, Data: b}))
	return b
}

func (w *world) newID() uint64 { w.ids++; return w.ids * 0x9e3779b97f4a7c15 }

// prepare a moment. decide puts it into the tables.
func (w *world) prepare(name string, saved bool) (id uint64, t *Taking, decide func(), err error) {
	id = w.newID()
	next, done := proto.CloneOf(w.tables[name]), false
	next.Snapshots.Moments = append(next.Snapshots.Moments, &tablepb.Moment{Id: id, Saved: saved})
	t = w.set.Take([]*tablepb.Table{next}, []uint64{id}, func(e error) { done, err = true, e })
	w.run("a moment", func() bool { return done })
	return id, t, func() {
		if w.tables[name] = next; saved {
			w.tables["cache"].Cache.Kept = append(w.tables["cache"].Cache.Kept, &tablepb.Kept{Moment: id})
		}
	}, err
}

func (w *world) take(name string, saved bool) uint64 {
	w.Helper()
	id, t, decide, err := w.prepare(name, saved)
	w.must(err)
	decide()
	w.apply()
	t.Release()
	return id
}

func (w *world) show(name, of string, moment uint64) {
	view := &tablepb.Target_View{View: point(of, moment)}
	w.table(name, &tablepb.Target{Length: w.tables[of].Root.Length, Kind: view})
	w.apply()
}

func (w *world) snapshot(name, of string) uint64 {
	w.Helper()
	id := w.take(of, true)
	w.show(name, of, id)
	return id
}

func (w *world) delete(name, of string, id uint64) {
	w.volume(name).Close(block.ErrGone)
	w.names = remove(w.names, name)
	s, c := w.tables[of].Snapshots, w.tables["cache"].Cache
	s.Moments = remove(s.Moments, named(s, id))
	c.Kept = slices.DeleteFunc(c.Kept, func(k *tablepb.Kept) bool { return k.Moment == id })
	w.apply()
}

// fill a volume, and return the moment that stands for it as filled.
func (w *world) fill(name string, from *tablepb.Point, since ...*tablepb.Point) uint64 {
	s, id := w.tables[name].Snapshots, w.newID()
	s.Fill, s.Moments = &tablepb.Fill{Id: id, From: from, Since: since}, append(s.Moments, &tablepb.Moment{Id: id})
	w.apply()
	return id
}

func (w *world) finishFill(name string) {
	w.run("the fill of "+name, func() bool { return w.volume(name).State().GetFill().GetDone() })
	w.tables[name].Snapshots.Fill = nil
	w.apply()
}

func (w *world) state(name string, id uint64) *iodpb.MomentState {
	moments := w.volume(name).State().Moments
	return moments[slices.IndexFunc(moments, func(m *iodpb.MomentState) bool { return m.Id == id })]
}

func (w *world) changes(name string, since uint64) (ranges []Range) {
	done := false
	var fault error
	w.volume(name).Changes(since, 0, 0, w.tracked, func(c Changes, err error) {
		ranges, fault, done = c.Ranges, err, true
	})
	w.run("changes", func() bool { return done })
	w.must(fault)
	return ranges
}

// audit the cache at rest: bitmaps, index and rows agree.
func (w *world) audit() {
	w.Helper()
	w.settle()
	c, done := w.volume("cache").cache, false
	var found space
	var blocks, counted uint32
	var err error
	w.set.Spawn(func() {
		err = c.walk(c.header.top(), c.header.Height, func(r ref) { found.use(r.Slot) })
		for n, _ := c.scan(key{}); n.len() > 0; n, _ = c.scan(n.key(n.len() - 1).next()) {
			for i := range n.len() {
				if n.ref(i).hasData() {
					blocks++
				}
			}
		}
		done = true
	})
	w.run("the audit", func() bool { return done })
	w.must(err)
	for _, r := range c.rows {
		counted += r.Saved + r.Written
	}
	if found.used != c.space.used || blocks != counted {
		w.Fatalf("%d pages and %d blocks; bitmaps say %d, rows %d", found.used, blocks, c.space.used, counted)
	}
	for i, g := range found.groups {
		if !bytes.Equal(g.bits, c.space.groups[i].bits) {
			w.Fatalf("bitmap %d differs from the index", i)
		}
	}
}
