package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

func (s *site) refuses(o *replicapb.Order, words string) {
	s.w.t.Helper()
	if _, err := s.order(o); err == nil || !strings.Contains(err.Error(), words) {
		s.w.t.Fatalf("%s answers %v with %v, want %q", s.name, o, err, words)
	}
}

func (s *site) refusesWrites() bool {
	q := transfer.Request(block.Write, 0, 0, make([]byte, sector))
	return errors.Is(s.outcome(func(then func(error)) { s.submit(1, q, then) }), block.ErrReadOnly)
}

func TestTakeoverIsRefused(t *testing.T) {
	w := newWorld(t, 1, options{change: func(w *world) { w.wires[0].cut = true }})
	a, b := w.sites[0], w.sites[1]
	a.reigns()
	b.refuses(takeover(false), "its first synchronisation is not complete")
	w.wire(a, b).cut = false
	w.converge()
	a.refuses(takeover(false), "is the Primary already")
	b.refuses(takeover(false), "the Primary a is still connected")
	b.refuses(migrateTo(a), "run that at a")
	if !b.refusesWrites() {
		t.Error("UNSAFE: a Secondary takes a write")
	}
	a.crash(true)
	b.must(takeover(false))
	b.reigns()
}

func TestOldPrimaryKeepsItsBranchAndGetsDifferences(t *testing.T) {
	w, a, b := synchronised(t, options{})
	a.puts(16)
	w.converge()
	w.disconnect(a, b)
	b.must(takeover(false))
	if b.reigns(); b.linkTo(a).Role == primary {
		t.Error("the new Primary shows two")
	}
	if err := errors.Join(a.put(3, 0), b.put(9, 0)); err != nil {
		t.Fatal(err)
	}
	lost, before := a.reign, w.wire(a, b).carried
	w.wire(a, b).cut = false
	w.converge()
	branch := a.state().Branch
	if !a.refusesWrites() || !a.saw("replica.deposed") || branch.GetBytes() < 16<<10 || len(a.snapshots) != 1 {
		t.Fatalf("the old Primary: %v, with %d snapshots", a.state(), len(a.snapshots))
	}
	w.has("the branch", a.snapshots[branch.Label], lost, w.ticks)
	if carried := w.wire(a, b).carried - before; carried > 33<<10 {
		t.Errorf("%d bytes were sent, and 32 KiB differ", carried)
	}
	b.must(migrateTo(a))
}

func TestMigrateAnswersOnceTheNewPrimaryIsRecorded(t *testing.T) {
	w, a, b := synchronised(t, options{})
	var shown *replicapb.Header
	a.volumes[0].Order(migrateTo(b), func(*replicapb.Answer, error) { shown = proto.CloneOf(a.core().Header()) })
	if !w.reaches(10*time.Second, func() bool { return shown != nil }) || shown.Primary != b.name ||
		shown.Offer != nil {
		t.Errorf("at its answer the old Primary has recorded %v", shown)
	}
}

func TestTwoPrimariesOfOneTerm(t *testing.T) {
	w, a, b := synchronised(t, options{sites: 3})
	c := w.sites[2]
	a.crash(true)
	w.disconnect(b, c)
	for n, s := range []*site{b, c} {
		s.must(takeover(false))
		s.reigns()
		s.puts(n + 1)
	}
	w.wire(b, c).cut = false
	if w.runFor(5 * time.Second); !b.saw("replica.conflict") || !b.leads() || !c.leads() {
		t.Fatalf("they have met: %v", b.events)
	}
	b.must(takeover(true))
	a.start()
	w.converge()
	if !b.leads() || c.state().Branch == nil {
		t.Errorf("b has not won, or c has lost its writes: %v", c.state())
	}
}

// L11.
func TestTakeoverFetchesFromAnotherSecondary(t *testing.T) {
	w, a, b := synchronised(t, options{sites: 3, settings: &replicapb.Settings{Synchronous: protectionOverride}})
	w.disconnect(a, b)
	a.puts(20)
	if err := a.outcome(a.flush); err != nil {
		t.Fatal(err)
	}
	b.debt = &debt{reign: a.reign, all: w.tick(), why: "that c has"}
	a.crash(true)
	b.must(takeover(false))
	b.reigns()
	b.puts(3)
	if w.runFor(time.Second); b.saw("replica.resync-started") || w.sites[2].state().Writes != 23 {
		t.Errorf("c does not simply follow: %v", w.sites[2].state())
	}
}

// Either site crashes at each moment of a hand-over.
func TestCrashDuringMigrate(t *testing.T) {
	for n := range 60 {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			w, a, b := synchronised(t, options{})
			a.puts(3)
			if err := a.outcome(a.flush); err != nil {
				t.Fatal(err)
			}
			owed, victim := debt{reign: a.reign, all: w.tick(), why: "in a hand-over"}, w.sites[n%2]
			a.volumes[0].Order(migrateTo(b), func(*replicapb.Answer, error) {})
			w.runFor(time.Duration(n/2) * 300 * time.Microsecond)
			victim.crash(true)
			w.after(time.Second, victim.start)
			w.await("one Primary", func() bool {
				if a.leads() && b.leads() {
					t.Error("UNSAFE: two Primaries")
				}
				return w.agreed()
			})
			w.pays("b", b.raw(), owed)
		})
	}
}

// L9.
func TestTakeoverDuringResyncGoesBack(t *testing.T) {
	w, a, b := synchronised(t, options{log: 128 << 10, settings: &replicapb.Settings{Synchronous: protectionOverride}})
	a.puts(5)
	w.converge()
	b.debt = &debt{reign: a.reign, all: w.tick(), why: "that it had before"}
	w.disconnect(a, b)
	a.puts(30)
	w.wire(a, b).cut, w.wire(a, b).perKiB = false, 5*ms
	w.await("half is copied", func() bool { return b.linkTo(a).PassCopied > 100<<10 })
	if s := b.state(); s.Usable || s.Kept == "" || b.linkTo(a).Listed {
		t.Fatalf("in the middle: %v", s)
	}
	a.crash(true)
	b.absent = true
	if !b.must(takeover(false)).Reverting {
		t.Fatal("it does not go back")
	}
	b.crash(true) // the order outlives that
	b.absent = false
	b.start()
	b.reigns()
	a.start()
	w.converge()
}

func TestResyncWaitsForRoomAndResumes(t *testing.T) {
	w, a, b := synchronised(t, options{log: 128 << 10})
	x := w.wire(a, b)
	w.disconnect(a, b)
	a.puts(16)
	before, patches := b.raw(), 0
	x.cut, x.perKiB, b.noRoom = false, 20*ms, true
	if w.runFor(10 * time.Second); string(before) != string(b.raw()) || b.state().Need.GetRoom() == 0 {
		t.Fatalf("without room for the old state: %v", b.state())
	}
	b.noRoom, b.disks[1].Latency = false, time.Second
	w.await("progress is durable", func() bool { return b.core().Header().Repair.GetCursor().GetOffset() > 0 })
	b.crash(true)
	x.tamper = func(f *replicapb.Frame, _ []byte) {
		if c := f.GetCompare(); c.GetVolume() == 1 && c.Offset == 0 {
			patches++
		}
	}
	b.start()
	if w.converge(); patches > 0 || len(b.snapshots) > 1 {
		t.Errorf("it has begun again, or has %d snapshots", len(b.snapshots))
	}
}

// A backup is good for a start although the log has wrapped many times since.
func TestBeginFromBackup(t *testing.T) {
	w := newWorld(t, 1, options{log: 128 << 10, change: func(w *world) { w.wires[0].cut = true }})
	a, b := w.sites[0], w.sites[1]
	a.reigns()
	a.puts(16)
	at := a.must(&replicapb.Order{Kind: &replicapb.Order_Position{Position: true}}).Position
	w.runFor(time.Second)
	b.disks[1].Put(a.disks[1].Bytes(), 0)
	b.disks[2].Put(a.disks[2].Bytes(), 0)
	b.table.Config.Members[1].Seed = at
	b.retable()
	for range 20 {
		a.puts(1)
	}
	compared := int64(0)
	w.wire(a, b).cut = false
	w.wire(a, b).tamper = func(f *replicapb.Frame, _ []byte) { compared += f.GetPass().GetBytes() }
	if w.converge(); compared != 16<<10 {
		t.Errorf("%d bytes were compared, and 16 KiB have changed", compared)
	}
}

// The volumes open at once, and reads come from the log's disk.
func TestTakeoverWithFullJournal(t *testing.T) {
	w, a, b := synchronised(t, options{log: 2 << 20})
	b.core().applyPauses++ // it applies nothing
	a.puts(80)
	w.await("b has all", func() bool { return a.linkTo(b).LagBytes == 0 })
	b.debt = &debt{reign: a.reign, all: w.tick(), why: "that its log has"}
	a.crash(false)
	began := w.loop.Now()
	b.must(takeover(false))
	b.reigns()
	if err := b.put(0, block.FUA); err != nil || w.loop.Now()-began > 100*ms || b.state().Applied > 1<<20 {
		t.Errorf("after %v: %v; %v", w.loop.Now()-began, err, b.state())
	}
}

func TestLeavingReleasesTheVolumes(t *testing.T) {
	w, a, b := synchronised(t, options{})
	a.puts(10)
	w.await("b has all", func() bool { return a.linkTo(b).LagBytes == 0 })
	for _, s := range w.sites {
		s.table.Leaving = true
		s.retable()
		w.await("released", func() bool { return len(s.state().Released) == 2 })
		w.has(s.name, s.raw(), a.reign, w.ticks)
	}
	a.puts(2)
	a.crash(false)
	a.start()
	w.runFor(time.Second)
	w.pays("after a restart", a.raw(), *a.debt)
}

func TestStopKeepsUnflushedWrites(t *testing.T) {
	w, a, _ := synchronised(t, options{})
	a.puts(10)
	left := 0
	for _, v := range a.volumes {
		left++
		v.Stop(func(err error) {
			if left--; err != nil {
				t.Error(err)
			}
		})
	}
	w.await("stopped", func() bool { return left == 0 })
	if a.reign.flushed = w.tick(); a.memory.used > 0 {
		t.Errorf("%d bytes are not freed", a.memory.used)
	}
	a.crash(true)
	a.start()
	a.reigns()
}

// A master that was paused may reach a Secondary after its successor has.
func TestFormerMasterIsNotFollowed(t *testing.T) {
	w, a, b := synchronised(t, options{})
	former := b.core().link("a").hello
	a.crash(false)
	a.start()
	a.reigns()
	a.puts(3)
	w.converge()
	x, asked := w.wire(a, b), false
	x.tamper = func(f *replicapb.Frame, _ []byte) { asked = asked || f.GetFollow() != nil }
	x.ends[1].receiver.Receive(&replicapb.Frame{Kind: &replicapb.Frame_Hello{Hello: former}}, nil)
	if w.runFor(time.Second); asked {
		t.Error("UNSAFE: the Secondary asks for an older history")
	}
}

func TestFirstEstimateOfAPass(t *testing.T) {
	w, a, b := synchronised(t, options{log: 128 << 10})
	w.disconnect(a, b)
	a.puts(16)
	w.runFor(time.Minute)
	w.wire(a, b).cut, w.wire(a, b).perKiB = false, 10*ms
	w.await("half is copied", func() bool { return b.linkTo(a).PassCopied > 128<<10 })
	if rate := b.linkTo(a).Rate >> 10; rate < 80 || rate > 120 {
		t.Errorf("%d KiB/s on a link of 100", rate)
	}
}
