package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// image is the naive model of a volume: a snapshot is a copy of it.
type image struct {
	name string
	now  []uint64 // the number in each sector
	// unflushed values may come back after a power cut, unanswered ones after any crash.
	unflushed, unanswered map[int][]uint64
	busy                  map[int]bool
	// streak is how many more requests write in order, from the cursor on.
	streak, cursor int

	parent *image
	moment uint64   // of the parent
	then   []uint64 // the parent at that moment
	filled uint64   // of a full-sized snapshot: its own moment
}

// model is a world, and what its users may see.
type model struct {
	*world
	images []*image
	flying int
	// fragile: the cache fails or is too small, so snapshots may break. faulty: any request may fail.
	fragile, faulty bool
	restoring       *image
	holes           int // that were told
}

func newModel(t *testing.T, seed uint64, length, cache int64) *model {
	m := &model{world: newWorld(t, seed, length, cache)}
	m.bulk, m.set.bulk = 2*page, 2*page
	m.add("v", m.numbers(m.disks["v"].Bytes()))
	return m
}

func (m *model) add(name string, now []uint64) *image {
	im := &image{name: name, now: slices.Clone(now)}
	im.unflushed, im.unanswered, im.busy = map[int][]uint64{}, map[int][]uint64{}, map[int]bool{}
	m.images = append(m.images, im)
	return im
}

func (m *model) numbers(b []byte) (all []uint64) {
	for s := range slices.Chunk(b, sector) {
		if all = append(all, order.Uint64(s)); !bytes.Equal(s[8:], s[:sector-8]) {
			m.Fatal("a sector is torn")
		}
	}
	return all
}

func (m *model) excused(im *image, err error) bool {
	if err != nil && !m.faulty && (!m.fragile || im.parent == nil) {
		m.Fatalf("%s: %v", im.name, err)
	}
	return err != nil
}

// request begins a random one on sectors that no other has.
func (m *model) request(im *image) {
	first, n := m.rand.IntN(len(im.now)), 1+m.rand.IntN(24)
	if m.rand.IntN(3) > 0 {
		first, n = first&^7, (n+7)&^7
	}
	dice := m.rand.IntN(10)
	if im.streak > 0 && m.rand.IntN(4) > 0 {
		first, n, dice = im.cursor%len(im.now), 16+8*m.rand.IntN(2), 4+m.rand.IntN(6)
		im.streak, im.cursor = im.streak-1, first+n
	}
	asks := m.thin && m.rand.IntN(4) == 0
	if asks || m.thin && m.rand.IntN(3) == 0 {
		n, dice = 3*n, 3
	}
	n = min(n, len(im.now)-first)
	for i := range n {
		if im.busy[first+i] {
			return
		}
	}
	r := &block.Request{Op: block.Write, Offset: int64(first) * sector, Length: int64(n) * sector}
	r.Data = m.pattern(r.Length)
	values := m.numbers(r.Data)
	switch {
	case asks:
		r.Op, r.Data = block.Status, nil
	case dice < 3 || im == m.restoring:
		r.Op = block.Read
	case dice == 3:
		r.Op, r.Data, values = block.Zero, nil, make([]uint64, n)
		if m.thin {
			r.Flags = block.Unmap
		}
	case dice == 4:
		r.Flags = block.FUA
	}
	for i, value := range values {
		if im.busy[first+i] = true; r.Op != block.Read && !asks {
			im.unanswered[first+i] = append(im.unanswered[first+i], value)
		}
	}
	m.flying++
	r.Owner = completion(func(*block.Request) {
		m.flying--
		for i := range n {
			delete(im.busy, first+i)
		}
		switch {
		case m.excused(im, r.Err):
		case asks:
			m.judgeHoles(im, first, r.Extents)
		case r.Op == block.Read:
			m.judge(im, first, m.numbers(r.Data))
		default:
			im.written(first, values, r.Flags == block.FUA)
		}
	})
	m.volume(im.name).Submit(r)
}

func (im *image) written(first int, values []uint64, durable bool) {
	for i, value := range values {
		s := first + i
		im.unflushed[s] = append(append(im.unflushed[s], im.now[s]), im.unanswered[s]...)
		im.now[s] = value
		if delete(im.unanswered, s); durable {
			delete(im.unflushed, s)
		}
	}
}

func (m *model) judge(im *image, first int, values []uint64) {
	for i, value := range values {
		if s := first + i; value != im.now[s] && !slices.Contains(im.unanswered[s], value) {
			m.Fatalf("sector %d of %s has %x, not %x or one of %x", s, im.name, value, im.now[s], im.unanswered[s])
		}
	}
}

func (m *model) quiet() { m.run("answers", func() bool { return m.flying == 0 }) }

// load of n requests. The last ones are still under way afterwards.
func (m *model) load(n int) {
	for range n {
		m.run("a turn", func() bool { return m.flying < 6 })
		m.request(m.images[m.rand.IntN(2)*m.rand.IntN(len(m.images))])
	}
}

func (m *model) flush(im *image) {
	if m.quiet(); !m.excused(im, m.do(im.name, block.Request{Op: block.Flush})) {
		clear(im.unflushed)
	}
}

// moment of an image, with requests under way; 0: none could be taken.
func (m *model) moment(of *image) uint64 {
	if m.finish(); m.tables[of.name].Snapshots == nil {
		m.quiet()
		m.addLog(of.name)
		m.apply()
	}
	id, t, decide, err := m.prepare(of.name, true)
	defer t.Release()
	if err != nil && m.fragile {
		return 0
	}
	m.must(err)
	m.run("the last answers", func() bool { return len(of.busy) == 0 })
	decide()
	clear(of.unflushed)
	return id
}

func (m *model) snap(of *image, full bool) *image {
	id := m.moment(of)
	if id == 0 {
		return nil
	}
	im := m.add(fmt.Sprint("s", m.ids), of.now)
	im.parent, im.moment, im.then = of, id, slices.Clone(of.now)
	if full {
		m.create(im.name, m.length)
		m.addLog(im.name)
		im.filled = m.fill(im.name, point(of.name, id))
	} else {
		m.show(im.name, of.name, id)
	}
	return im
}

// finish all fills.
func (m *model) finish() {
	for _, im := range m.images {
		if m.tables[im.name].Snapshots.GetFill() != nil {
			m.finishFill(im.name)
		}
	}
	m.restoring = nil
}

func (m *model) refresh(im *image) {
	m.quiet()
	id, of := m.moment(im.parent), im.parent
	im.filled = m.fill(im.name, point(of.name, id), point(of.name, im.moment), point(im.name, im.filled))
	im.moment, im.now, im.then = id, slices.Clone(of.now), slices.Clone(of.now)
	clear(im.unflushed)
}

func (m *model) restore(from *image) {
	m.finish()
	m.flush(from)
	to := from.parent
	m.fill(to.name, point(from.name, 0), point(to.name, from.moment), point(from.name, from.filled))
	m.restoring, to.now = from, slices.Clone(from.now)
	clear(to.unflushed)
}

func (m *model) drop(im *image) {
	if slices.ContainsFunc(m.images, func(x *image) bool { return x.parent == im }) {
		return
	}
	m.finish()
	m.quiet()
	m.images = remove(m.images, im)
	m.delete(im.name, im.parent.name, im.moment)
}

// dropLog deletes all snapshots, and then takes the source's log away while requests are under way.
func (m *model) dropLog() {
	for len(m.images) > 1 {
		m.drop(m.images[len(m.images)-1])
	}
	m.finish()
	source := m.images[0]
	table := m.tables[source.name]
	if table.Snapshots == nil {
		return
	}
	table.Snapshots.Moments = nil
	m.apply()
	for !m.volume(source.name).State().GetIdle() {
		m.load(1)
	}
	table.Snapshots = nil
	m.apply()
	log := source.name + ".log"
	m.names = remove(m.names, log)
	m.quiet()
	m.volume(log).Close(block.ErrGone)
}

// survives runs steps, and crashes if the fuse blows meanwhile.
func (m *model) survives(steps func()) (ok bool) {
	defer func() {
		if r := recover(); r == (crashed{}) {
			m.cut(m.rand.IntN(3) > 0)
		} else if r != nil {
			panic(r)
		}
	}()
	steps()
	return true
}

func (m *model) cut(power bool) {
	m.fuse, m.flying = 0, 0
	m.crash(power)
	for _, im := range m.images {
		clear(im.busy)
		for s, values := range im.unflushed {
			if power {
				im.unanswered[s] = append(im.unanswered[s], values...)
			}
		}
	}
}

// verify all volumes, and that the change maps name every difference. What is read counts from then on.
func (m *model) verify() {
	m.quiet()
	for _, im := range m.images {
		b, err := m.read(im.name, 0, m.length)
		if m.excused(im, err) {
			if !errors.Is(err, ErrBroken) || m.state(im.parent.name, im.moment).Broken == "" {
				m.Fatalf("%s is not reported as broken: %v", im.name, err)
			}
			continue
		}
		values := m.numbers(b)
		m.judge(im, 0, values)
		for s := range im.unanswered {
			im.written(s, values[s:s+1], false)
		}
	}
	for _, im := range m.images[1:] {
		mapped := slices.Clone(im.then)
		for _, r := range m.changes(im.parent.name, im.moment) {
			copy(mapped[r.Offset/sector:][:r.Length/sector], im.parent.now[r.Offset/sector:])
		}
		if !slices.Equal(mapped, im.parent.now) {
			m.Fatalf("the map lacks a change of %s since %s", im.parent.name, im.name)
		}
	}
	m.verifyBitmaps()
}

// verifyBitmaps of sources and views since each older view: they name every sector that differs from that.
func (m *model) verifyBitmaps() {
	readable := func(im *image) bool { _, err := m.read(im.name, 0, m.length); return err == nil }
	for _, old := range m.images[1:] {
		if old.filled != 0 || !readable(old) {
			continue
		}
		moment := named(m.tables[old.parent.name].Snapshots, old.moment)
		moment.Name, moment.Volume, moment.Logged = old.name, idOf(old.name), m.tables[old.name].Snapshots != nil
		m.apply()
		for _, im := range m.images {
			if !slices.Contains(m.volume(im.name).Bitmaps(), old.name) || !readable(im) {
				continue
			}
			dirty := m.bitmap(im.name, old.name, 1+len(m.images)%3)
			for s := range im.now {
				if im.now[s] != old.now[s] && !covers(dirty, int64(s)*sector) {
					m.Fatalf("the bitmap of %s since %s lacks sector %d", im.name, old.name, s)
				}
			}
		}
	}
}

// TestCrashAtEveryWrite repeats one history of all operations, and ends it one write later each time.
// R 5.15, R 5.16.
func TestCrashAtEveryWrite(t *testing.T) {
	for fuse, whole := 1, false; !whole && !t.Failed(); fuse++ {
		t.Run(fmt.Sprint(fuse), func(t *testing.T) {
			m := newModel(t, 1, 64<<10, 768<<10)
			m.fuse = fuse
			v := m.images[0]
			var first, second, full *image
			whole = m.survives(func() {
				for _, step := range []func(){
					func() { first = m.snap(v, false) },
					func() { second = m.snap(v, false) },
					func() { m.snap(first, false) },
					func() { full = m.snap(v, true) },
					func() { m.drop(second) },
					func() { m.restore(first) },
					func() { m.refresh(full) },
				} {
					step()
					m.load(8)
				}
				m.settle()
			})
			m.fuse = 0
			m.verify()
			m.load(8)
			m.quiet()
			m.audit()
			m.verify()
		})
	}
}

func (m *model) step() {
	im := m.images[m.rand.IntN(len(m.images))]
	switch dice := m.rand.IntN(10); {
	case dice < 3 && len(m.images) < 6 && m.fragile:
		m.snap(m.images[0], false)
	case dice < 3 && len(m.images) < 6:
		m.snap(im, dice == 0)
	case dice == 3 && im.parent != nil:
		m.drop(im)
	case dice == 4 && im.parent != nil && !m.fragile:
		m.restore(im)
	case dice == 5 && im.filled != 0:
		m.refresh(im)
	case dice == 6:
		m.flush(im)
	case dice == 7:
		m.trouble()
	case dice == 8 && m.rand.IntN(3) == 0:
		m.dropLog()
	}
	if m.rand.IntN(3) == 0 {
		m.images[0].streak, m.images[0].cursor = 30, 0
	}
	m.load(m.rand.IntN(50))
}

// trouble has reads and writes of one disk fail for a while. A flush that fails would excuse any loss, so only the
// cache's do.
func (m *model) trouble() {
	d := m.disks[m.names[m.rand.IntN(len(m.names))]]
	if m.fragile {
		d = m.disks["cache"]
	}
	if d == nil {
		return
	}
	rate := 1 + m.rand.IntN(12)
	if !m.fragile { // a cache that is out for long breaks snapshots
		rate += 60
	}
	d.Fault = func(r *block.Request) error {
		if d.Name == "v" && r.Op == block.Write && m.rand.IntN(8) == 0 {
			return block.ErrIO
		}
		if m.rand.IntN(rate) == 0 && (r.Op != block.Flush || d.Name == "cache") {
			return block.ErrGone
		}
		return nil
	}
	m.faulty = !m.fragile
	defer func() { d.Fault, m.faulty = nil, false }()
	m.load(100)
	m.quiet()
	if d.Fault = nil; m.rand.IntN(2) == 0 {
		m.loop.RunFor(time.Second)
	}
	panic(crashed{}) // that decides the writes that have failed
}

// TestRandomHistories with crashes, also during recovery, and failing disks. In a third of them the cache is too small.
func TestRandomHistories(t *testing.T) {
	for seed := range testkit.Seeds(0, 40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cache := int64(4 << 20)
			if seed%3 == 0 {
				cache = 640 << 10
			}
			m := newModel(t, seed, 192<<10, cache)
			m.fragile = seed%3 == 0
			m.randomHistory()
		})
	}
}

func (m *model) randomHistory() {
	for range 30 {
		if m.fuse == 0 {
			m.fuse = m.writes + 1 + m.rand.IntN(600)
		}
		for ok := m.survives(m.step); !ok; ok = m.survives(m.verify) {
			m.fuse = m.rand.IntN(2) * (m.writes + 1 + m.rand.IntN(40))
		}
	}
	m.fuse = 0
	m.quiet()
	m.audit()
	m.verify()
}
