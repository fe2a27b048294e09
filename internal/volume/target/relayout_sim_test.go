package target

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

const (
	relaidSize = simBlocks * simBlock
	relaidStep = 13 * page
	// shapeDisks is how many disks a layout has for itself. Odd ones hold second copies.
	shapeDisks = 4
)

var shapes = []string{"concat", "stripe", "summed", "mirror", "mirror-stripe", "stripe-mirror"}

// relayoutRecord is what vold has decided.
type relayoutRecord struct {
	begun, reverse, ended bool
	border                int64
	out                   [2 * shapeDisks]bool // by the disk of its map: that copy is detached
}

func (r relayoutRecord) goal() int64 {
	if r.reverse {
		return max(r.border-relaidStep, 0)
	}
	return min(r.border+relaidStep, relaidSize)
}

// relayoutWorld has the users and the naive model of world, with other tables and another vold.
type relayoutWorld struct {
	*world
	from, to string
	record   relayoutRecord
	behind   bool // the volume does not have the decided table
	turns    int  // that are still to come
	silent   bool // between Prepare and Resume
	// spared is true once a first copy has failed. Its twin is then the last one, so no disk gets trouble any more.
	spared bool
}

func newRelayoutWorld(t testing.TB, seed uint64, from, to string, turns int) *relayoutWorld {
	return newRelayoutWorldWith(t, seed, from, to, turns, func(*world) {})
}

// newRelayoutWorldWith calls prepare before the volume starts.
func newRelayoutWorldWith(t testing.TB, seed uint64, from, to string, turns int, prepare func(*world)) *relayoutWorld {
	w := &relayoutWorld{from: from, to: to, turns: turns, world: &world{
		t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 9)), seen: map[string]int{}, model: newModel(simBlocks),
		size: relaidSize, loop: volsim.NewLoop(time.Hour), trouble: make([]trouble, 2*shapeDisks), sums: true,
		users: make([]*user, 6),
	}}
	for i := range 2 * shapeDisks {
		size := int64(relaidSize)
		if shape := []string{from, to}[i/shapeDisks]; shape != "concat" && shape != "stripe" {
			size += MapLength(relaidSize, simRegion) + SumsLength(relaidSize)
		}
		d := volsim.NewDisk(w.loop, w.rand, fmt.Sprint(i), size, simBlock)
		d.Jitter, d.Fault = 300*time.Microsecond, func(r *block.Request) error { return w.fault(i, r) }
		d.Log = func(*block.Request) {
			if w.silent {
				w.fail("V2: disk %d gets a request while the volume is held", i)
			}
		}
		d.Put(bytes.Repeat([]byte{byte(0xe0 + i)}, relaidSize), 0)
		w.disks = append(w.disks, d)
	}
	prepare(w.world)
	w.boot()
	u := w.users[0]
	u.Op, u.Flags, u.Data = block.Write, block.FUA, make([]byte, relaidSize)
	u.begun = w.model.begin(0, simBlocks, func(i int) uint64 { return uint64(1 + i) })
	for i := 0; i < relaidSize; i += 8 {
		binary.LittleEndian.PutUint64(u.Data[i:], uint64(1+i/simBlock))
	}
	w.all(u)
	return w
}

// all of the volume is written or read.
func (w *relayoutWorld) all(u *user) {
	u.Owner, u.life, u.busy, u.first, u.n, u.Offset, u.Length = u, w.life, true, 0, simBlocks, 0, relaidSize
	w.volume.Submit(&u.Request)
	if !w.loop.RunUntil(func() bool { return !u.busy }, time.Minute) || u.Err != nil {
		w.fail("%v of the whole volume: %v", u.Op, u.Err)
	}
}

func (r relayoutRecord) tree(shape string, d int) *tablepb.Target {
	const half, unit = relaidSize / 2, 2 * page
	mirror := func(d int, data ...*tablepb.Target) *tablepb.Target {
		id := ID{0: 0xaa, 15: byte(d)}
		m, mapLength := &tablepb.Mirror{Id: id[:], Region: simRegion, Checksums: true}, MapLength(relaidSize, simRegion)
		for i, t := range data {
			m.Plexes = append(m.Plexes, &tablepb.Plex{
				Number: uint32(i), State: active, Data: t, Map: extentOf(d+i, relaidSize, mapLength),
				Sums: extentOf(d+i, relaidSize+mapLength, SumsLength(relaidSize)),
			})
		}
		for i, p := range m.Plexes {
			if r.out[d+i] {
				p.State = tablepb.PlexState_PLEX_STATE_DETACHED
			}
		}
		return &tablepb.Target{Length: data[0].Length, Kind: &tablepb.Target_Mirror{Mirror: m}}
	}
	column := func(d int) *tablepb.Target { return extentOf(d, 0, half+unit) }
	stripe := func(a, b *tablepb.Target) *tablepb.Target {
		t := stripeOf(unit, a, b)
		t.Length, t.GetStripe().Slack = relaidSize, 2*unit
		return t
	}
	switch shape {
	case "concat":
		return concatOf(extentOf(d, 0, half), extentOf(d+2, 0, half))
	case "stripe":
		return stripe(column(d), column(d+2))
	case "summed":
		return mirror(d, extentOf(d, 0, relaidSize))
	case "mirror":
		return mirror(d, extentOf(d, 0, relaidSize), extentOf(d+1, 0, relaidSize))
	case "mirror-stripe":
		return mirror(d, stripe(column(d), column(d+2)), stripe(column(d+1), column(d+3)))
	}
	return stripe(mirror(d, column(d), column(d+1)), mirror(d+2, column(d+2), column(d+3)))
}

func (r relayoutRecord) table(fromShape, toShape string) *tablepb.Table {
	from, to := r.tree(fromShape, 0), r.tree(toShape, shapeDisks)
	switch {
	case !r.begun || r.ended && r.reverse:
		return tableOf(from)
	case r.ended:
		return tableOf(to)
	}
	return tableOf(&tablepb.Target{Length: relaidSize, Kind: &tablepb.Target_Relayout{
		Relayout: &tablepb.Relayout{From: from, To: to, Border: r.border, Goal: r.goal()},
	}})
}

func (w *relayoutWorld) boot() {
	w.life++
	w.preparing, w.silent, w.behind = false, false, true
	for i := range w.users {
		w.users[i] = &user{w: w.world}
	}
	w.volume = New(Config{
		Loop: w.loop, DirtyRegions: 16, Event: w.event, Disk: func(id ID) block.Device { return w.disks[id[15]] },
	})
	w.timer = block.Timer{Fire: w.vold}
	w.vold()
}

// event lets a first copy fail only for a map that crashes have torn: its disk has no trouble.
func (w *relayoutWorld) event(e Event) {
	w.world.event(e)
	if failed, ok := e.(PlexFailed); ok && failed.Plex == 0 {
		if !errors.Is(failed.Err, errIncomplete) || w.life < 3 {
			w.fail("a first copy fails: %v", failed.Err)
		}
		w.spared = true
		clear(w.trouble)
	}
}

func (w *relayoutWorld) crash(power bool) {
	w.say("crash; power lost: %t", power)
	w.loop = volsim.NewLoop(w.loop.Now())
	for _, d := range w.disks {
		d.Crash(power, w.loop)
	}
	w.model.crash(power)
	w.boot()
}

func (w *relayoutWorld) vold() {
	w.loop.Set(&w.timer, w.loop.Now()+time.Duration(1+w.rand.IntN(3))*time.Millisecond)
	if w.preparing {
		return
	}
	next := w.record
	for _, e := range w.volume.Events() {
		if e, ok := e.(PlexFailed); ok {
			next.out[uint32(e.Mirror[15])+e.Plex] = true
		}
	}
	switch {
	case w.behind:
	case next.ended, !next.begun && w.seen["ok.write"] < 3 && w.life == 1:
		if next == w.record {
			return
		}
	case !next.begun:
		next.begun = true
	case w.turns > 0 && next.goal() != next.border && next.border > relaidStep:
		next.reverse = !next.reverse
	case w.volume.State().Relayout.Ready:
		next.border, next.ended = next.goal(), next.goal() == next.border
	case next == w.record:
		return
	}
	w.decide(next)
}

// decide a record, or not. The hold may have run out by then.
func (w *relayoutWorld) decide(next relayoutRecord) {
	w.preparing = true
	w.volume.Prepare(next.table(w.from, w.to), func(err error) {
		if err != nil {
			w.say("%+v is refused: %v", next, err)
			w.preparing = false
			return
		}
		luck := w.rand.IntN(6)
		if w.silent = true; luck > 0 {
			if next.reverse != w.record.reverse {
				w.turns--
			}
			w.record, w.behind = next, luck == 1
		}
		w.say("%+v: decided %t, in force %t", next, luck > 0, luck > 1)
		w.loop.Set(&block.Timer{Fire: func() {
			w.silent, w.preparing = false, false
			w.volume.Resume(luck <= 1)
		}}, w.loop.Now()+500*time.Microsecond)
	})
}

// live under load until the relayout is over, or stop says so. Users get a turn after calm events.
func (w *relayoutWorld) live(calm int, stop func() bool) (over bool) {
	for limit := w.loop.Now() + time.Minute; !w.record.ended || w.behind || w.preparing; w.loop.Step() {
		if stop() {
			return false
		}
		if w.loop.Now() > limit {
			w.fail("the relayout does not end: %+v, %+v", w.record, w.volume.State().Relayout)
		}
		if w.rand.IntN(calm) == 0 {
			w.load()
		}
	}
	return true
}

// readAll has the model judge each block, when the users have rested.
func (w *relayoutWorld) readAll() {
	idle := func() bool { return !slices.ContainsFunc(w.users, func(u *user) bool { return u.busy }) }
	if !w.loop.RunUntil(idle, time.Minute) {
		w.fail("a user gets no answer")
	}
	u := w.users[0]
	u.Op, u.Flags, u.Data, u.begun = block.Read, 0, make([]byte, relaidSize), w.model.ask()
	w.all(u)
	repaired := w.seen["target.Healed"] > 0
	if w.seen["error.read"]+w.seen["error.write"]+w.seen["error.flush"] > 0 || repaired {
		w.fail("users got errors, or sound blocks were repaired: %v", w.seen)
	}
}

// TestRelayoutCrashAfterEveryWrite of any disk, with and without power in turn. The relayout then goes on.
//
// R: 6.02, 6.08
func TestRelayoutCrashAfterEveryWrite(t *testing.T) {
	for turns, way := range [][2]string{{"concat", "stripe-mirror"}, {"mirror", "stripe"}} {
		t.Run(fmt.Sprint(way), func(t *testing.T) {
			t.Parallel()
			n := 0
			for over := false; !over && (n < 60 || !testing.Short()); n++ {
				w := newRelayoutWorld(t, 3, way[0], way[1], turns)
				writes := func() (n int) {
					for _, d := range w.disks {
						n += d.Writes
					}
					return n
				}
				last := writes() + n
				over = w.live(12, func() bool { return writes() > last })
				w.crash(n%2 == 0)
				w.readAll()
				if !w.loop.RunUntil(func() bool { return w.record.ended }, time.Minute) {
					w.fail("the relayout does not go on")
				}
				w.readAll()
			}
			if t.Log(n, "crashes"); n < 200 && !testing.Short() {
				t.Errorf("only %d crashes: the life is too short to prove anything", n)
			}
		})
	}
}

// TestRelayoutUnderChaos goes from each layout to each, turns around, crashes, and loses second copies.
func TestRelayoutUnderChaos(t *testing.T) {
	failures := 0
	for seed := range fixedseed.Seeds(max(30, 3*len(shapes)*len(shapes))) {
		n := uint64(len(shapes))
		w := newRelayoutWorld(t, seed, shapes[seed%n], shapes[seed/n%n], int(seed/n/n%3))
		w.liveInChaos()
		failures += w.seen["target.PlexFailed"]
	}
	if failures == 0 {
		t.Error("no plex has failed")
	}
}

func (w *relayoutWorld) liveInChaos() {
	for !w.live(4, func() bool { return w.rand.IntN(150) == 0 }) {
		clear(w.trouble)
		if luck := w.rand.IntN(8); luck < 2 {
			w.crash(luck == 0)
		} else if luck < 5 && !w.spared {
			w.trouble[1+2*w.rand.IntN(shapeDisks)].writes = 1
		}
	}
	clear(w.trouble)
	w.readAll()
	w.crash(true)
	w.readAll()
}
