package replica

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// These tests have something happen at the worst moment of something else.

func failing(*block.Request) error { return block.ErrIO }

func failingWrites(r *block.Request) error {
	if r.Op == block.Write {
		return block.ErrIO
	}
	return nil
}

// halfRepaired returns a world in which b is in the middle of a pass.
func halfRepaired(t *testing.T, sites int) (w *world, a, b *site) {
	w, a, b = synchronised(t, options{sites: sites, log: 128 << 10})
	w.disconnect(a, b)
	a.puts(30)
	w.wire(a, b).cut, w.wire(a, b).perKiB = false, 5*ms
	w.await("half is copied", func() bool { return b.linkTo(a).PassCopied > 100<<10 })
	w.wire(a, b).perKiB = 0
	return w, a, b
}

// crashAtWrite has the power fail while the nth write or flush from now on is under way.
func (s *site) crashAtWrite(n int) {
	for _, d := range s.disks {
		d.Log = func(r *block.Request) {
			if r.Op == block.Read || r.Op == block.Status {
				return
			}
			if n--; n == -1 {
				s.w.after(0, func() { s.crash(true); s.start() })
			}
		}
	}
}

func TestCrashAtEachWrite(t *testing.T) {
	for n := range 48 {
		t.Run(fmt.Sprint("pass/", n), func(t *testing.T) {
			w, a, b := synchronised(t, options{log: 128 << 10})
			w.disconnect(a, b)
			for range 10 {
				a.puts(3)
			}
			host := b.host
			b.crashAtWrite(n)
			w.wire(a, b).cut = false
			if w.await("the crash", func() bool { return b.host != host || w.agreed() }); n%2 == 0 && b.host != host {
				w.wire(a, b).cutOff()
				b.must(takeover(false))
				b.reigns()
				w.wire(a, b).cut = false
			}
			w.converge()
		})
	}
	for n := range 8 {
		t.Run(fmt.Sprint("revert/", n), func(t *testing.T) {
			w, a, b := halfRepaired(t, 2)
			a.crash(true)
			b.absent = true
			b.must(takeover(false))
			b.crashAtWrite(n)
			b.absent = false
			w.runFor(time.Second)
			b.reigns()
			a.start()
			w.converge()
		})
	}
	for n := range 24 {
		t.Run(fmt.Sprint("growth/", n), func(t *testing.T) {
			w, a, _ := synchronised(t, options{log: 128 << 10})
			a.puts(9)
			a.edit(func(c *replicapb.Config) { c.LogSize += 40 << 10 })
			w.sites[n%2].crashAtWrite(n / 2)
			for i := range 12 {
				a.reigns()
				_ = a.put(i, block.FUA) // the crash may take it
			}
			w.converge()
		})
	}
}

func TestForcedTakeoverAtEachStepOfTheFirstPass(t *testing.T) {
	for n := range 30 {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			w := newWorld(t, 1, options{change: func(w *world) { w.wires[0].cut = true }})
			a, b := w.sites[0], w.sites[1]
			a.reigns()
			w.wire(a, b).cut = false
			if n < 8 {
				w.runFor(time.Duration(n) * 6 * ms)
			} else { // the repair ends while the order is carried out
				w.await("the pass", func() bool { return b.core().open && b.linkTo(a).PassDone > 0 })
				a.puts(1)
				w.await("its end", func() bool { return b.core().Header().Repair.GetUntil() > 0 })
				w.runFor(time.Duration(n-8) * 300 * time.Microsecond)
			}
			w.wire(a, b).cut = true
			a.crash(false)
			b.core().link("a").close(errors.New("reset"))
			b.must(takeover(true))
			w.reigns, a.debt = nil, nil // a person has accepted whatever it has
			a.start()
			w.wire(a, b).cut = false
			if w.converge(); !b.leads() {
				t.Error("b is not the Primary")
			}
		})
	}
}

// An order that is carried out late must not undo what people have decided since.
func TestRevertYieldsToALaterTakeover(t *testing.T) {
	w, a, b := halfRepaired(t, 3)
	c := w.sites[2]
	a.crash(true)
	b.absent = true
	b.refuses(takeover(false), "c has writes that this site lacks")
	b.must(takeover(true))
	w.runFor(100 * ms)
	b.crash(true)
	c.must(takeover(false))
	c.reigns()
	c.puts(3)
	b.start()
	w.runFor(time.Second)
	b.absent = false
	a.start()
	if w.converge(); !c.leads() || b.saw("replica.primary") {
		t.Errorf("UNSAFE: b has deposed c: %v", b.events)
	}
}

func TestRevertForgetsTheTroubleOfWhatItDrops(t *testing.T) {
	w, a, b := halfRepaired(t, 2)
	a.puts(2)
	w.await("the pass has ended", func() bool { return b.core().Header().Repair.GetUntil() > 0 })
	b.disks[1].Fault = failingWrites
	w.await("trouble", func() bool { return b.state().Error != "" })
	a.crash(true)
	b.refuses(takeover(false), "volume v1 can't be written")
	b.must(takeover(true))
	b.disks[1].Fault = nil
	b.reigns()
	b.puts(1)
}

func TestPrimaryThatMigratesHearsOfATakeover(t *testing.T) {
	w, a, b := synchronised(t, options{sites: 3})
	c := w.sites[2]
	b.stall(true)
	w.disconnect(b, c)
	a.puts(5)
	a.volumes[0].Order(migrateTo(b), func(*replicapb.Answer, error) {})
	c.must(takeover(true))
	if w.runFor(100 * ms); !a.refusesWrites() {
		t.Error("UNSAFE: two connected Primaries")
	}
}

func TestOldPrimaryWaitsForAMemberThatReadsItsLog(t *testing.T) {
	w, a, b := synchronised(t, options{})
	a.crash(true)
	b.must(takeover(false))
	b.crash(true)
	b.stall(true)
	a.start()
	b.start()
	w.after(300*ms, func() { b.stall(false) })
	if !a.refusesWrites() {
		t.Error("UNSAFE: the old Primary takes a write")
	}
}

// A request that was on its way while the Primary read its log again names offsets of a tail that is gone.
func TestLateFollowCountsForNothing(t *testing.T) {
	w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionFail}})
	x := w.wire(a, b)
	a.stall(true)
	a.write(1, transfer.Request(block.Write, 0, 0, make([]byte, page)), func(error) {})
	w.runFor(10 * ms)
	var late *replicapb.Frame
	x.tamper = func(f *replicapb.Frame, _ []byte) {
		if f.GetFollow() != nil && late == nil {
			late, x.ends[1].other = f, nil // nothing more of b arrives for now
		}
	}
	a.core().link("b").greet()
	w.await("b asks", func() bool { return late != nil })
	a.disks[0].FailAll(block.ErrIO)
	a.disks[0].Put(make([]byte, 2*page), logStart+a.core().Written())
	w.await("a new epoch", func() bool { return a.core().leading && a.core().starting })
	x.ends[0].receiver.Receive(late, nil)
	if w.runFor(ms / 2); !a.core().starting {
		t.Error("UNSAFE: a believes that b has its new epoch")
	}
}

// Without a witness the Primary takes damage for its log's end. The Secondary knows better.
func TestSecondaryKeepsWhatWasCalledDurable(t *testing.T) {
	w, a, b := synchronised(t, options{})
	gap := a.state().End.Offset + page
	if err := a.put(0, block.FUA); err != nil {
		t.Fatal(err)
	}
	w.await("b is told", func() bool { return b.core().primaryDurable > gap })
	a.rotLog(gap)
	a.crash(false)
	a.debt = nil
	a.start()
	a.reigns()
	if w.converge(); b.state().Branch == nil {
		t.Error("UNSAFE: a flushed write is gone without a trace")
	}
}

func TestWriteThatWaitsWhileItsVolumeLeaves(t *testing.T) {
	settings := &replicapb.Settings{LatencyProtection: protectionOverride, HighWrites: 2}
	w, a, b := synchronised(t, options{settings: settings})
	b.stall(true)
	a.puts(2)
	data, err := bytes.Repeat([]byte{1}, page), errWaits
	a.submit(2, transfer.Request(block.Write, block.FUA, 0, data), func(e error) { err = e })
	a.edit(func(c *replicapb.Config) { c.Volumes = c.Volumes[:1] })
	w.await("released", func() bool { return !a.bound[2] })
	b.stall(false)
	if w.runFor(time.Second); err != nil || !bytes.Equal(a.disks[2].Bytes()[:page], data) {
		t.Errorf("UNSAFE: the write is answered with %v, and the volume lacks it", err)
	}
}

func TestReleasedVolumeReturnsWithAnotherHistory(t *testing.T) {
	w, a, b := synchronised(t, options{})
	w.disconnect(a, b)
	a.absent = true
	a.edit(func(c *replicapb.Config) { c.Volumes = c.Volumes[:1] })
	w.await("released", func() bool { return len(a.state().Released) == 1 })
	b.must(takeover(false))
	w.wire(a, b).cut = false
	w.await("snapshots are due", func() bool { return a.state().Need != nil })
	a.core().needs.Proceed(a.state().Need.Id)
	w.runFor(time.Second)
	a.adopt(a.state().Need.GetConfig())
	q := transfer.Request(block.Write, 0, 0, make([]byte, sector))
	if err := a.outcome(func(then func(error)) { a.submit(2, q, then) }); !errors.Is(err, block.ErrReadOnly) {
		t.Errorf("UNSAFE: a Secondary answers a write with %v", err)
	}
}

func TestOverrideEndsWithoutAFlush(t *testing.T) {
	w, a, b := synchronised(t, options{log: 128 << 10, settings: &replicapb.Settings{Synchronous: protectionOverride}})
	b.stall(true)
	if _, err := a.pour(20); err != errWaits {
		t.Fatal(err)
	}
	w.await("the write passes", func() bool { return a.flying == 0 })
}

func TestStartWithAFullLogAndAFailingVolume(t *testing.T) {
	w, a, _ := synchronised(t, options{log: 128 << 10})
	a.disks[1].Hung = true
	_, _ = a.pour(20) // until the log is full
	a.crash(false)
	a.disks[1].Fault = failingWrites
	a.start()
	if w.runFor(2 * time.Second); !errors.Is(a.outcome(func(then func(error)) {
		a.submit(2, transfer.Request(block.Write, 0, 0, make([]byte, sector)), then)
	}), block.ErrIO) {
		t.Errorf("a request does not fail: %v", a.state())
	}
	a.disks[1].Fault = nil
	w.await("the volume has recovered", func() bool { return a.state().Error == "" })
	a.reigns()
}

func TestLogReturnsWhileItsOldWritesAreUnderWay(t *testing.T) {
	w, a, _ := synchronised(t, options{})
	a.puts(1)
	a.disks[1].Latency = 5 * time.Second
	w.await("a round", func() bool { return a.core().applying })
	a.disks[1].Latency = 100 * time.Microsecond
	a.volumes[0].Close(block.ErrGone)
	a.reopen(0)
	w.runFor(2 * time.Second)
	a.puts(1)
	w.runFor(5 * time.Second)
	w.converge()
}

func TestCloseWhileAPassWaitsForRoom(t *testing.T) {
	w, _, b := halfRepaired(t, 2)
	b.noRoom = true
	w.await("it waits", func() bool { return b.state().Need.GetRoom() > 0 })
	r := b.core()
	for _, v := range b.volumes {
		v.Close(block.ErrGone)
	}
	w.await("it has ended", func() bool { return r.ended })
}

func TestStopReportsWritesThatAFailedLogMayLack(t *testing.T) {
	w, a, _ := synchronised(t, options{})
	a.puts(1)
	a.disks[0].Fault = failing
	w.await("the log fails", func() bool { return a.state().Error != "" })
	if err := a.outcome(a.volumes[1].Stop); err == nil || err == errWaits {
		t.Errorf("the stop answers %v", err)
	}
}

func TestAbandonedVolumesGetNothingMore(t *testing.T) {
	w, a, b := halfRepaired(t, 2)
	a.puts(2)
	w.await("the pass has ended", func() bool { return b.core().Header().Repair.GetUntil() > 0 })
	b.noRoom = true
	w.await("a round waits", func() bool { return b.state().Need.GetRoom() > 0 })
	b.table.Leaving, b.table.Abandoned = true, true
	b.retable()
	w.await("released", func() bool { return len(b.state().Released) == 2 })
	before := b.disks[1].Written
	b.noRoom = false
	if w.runFor(time.Second); b.disks[1].Written != before {
		t.Error("UNSAFE: the replica writes to a volume that it has released")
	}
}

func TestRivalsMakeConfigurationsOfOneVersion(t *testing.T) {
	w, a, b := synchronised(t, options{})
	w.disconnect(a, b)
	b.must(takeover(false))
	a.must(takeover(true))
	a.edit(func(c *replicapb.Config) { c.Volumes = append(c.Volumes, testVolume(3)) })
	b.edit(func(c *replicapb.Config) { c.Members[0].Settings.Timeout = 400 })
	w.runFor(time.Second)
	w.wire(a, b).cut = false
	w.await("they meet", func() bool { return a.saw("replica.conflict") })
	a.must(takeover(true))
	if w.converge(); b.table.Config.Members[0].Settings.Timeout != 0 {
		t.Errorf("b keeps its own configuration: %v", b.table.Config)
	}
}

// orderLater gives an order, and returns its outcome so far.
func (s *site) orderLater(o *replicapb.Order) *error {
	outcome := errWaits
	s.volumes[0].Order(o, func(_ *replicapb.Answer, err error) { outcome = err })
	return &outcome
}

func TestPlainTakeoverDoesNotShareAForcedOnesSuccess(t *testing.T) {
	for _, reverts := range []bool{false, true} {
		t.Run(fmt.Sprint("reverts: ", reverts), func(t *testing.T) {
			w, a, b := synchronised(t, options{})
			if reverts {
				w, a, b = halfRepaired(t, 2)
			}
			a.crash(true)
			b.absent = reverts
			b.disks[2].Fault = func(*block.Request) error { return block.ErrGone }
			forced := b.orderLater(takeover(true))
			w.runFor(ms)
			plain := b.orderLater(takeover(false))
			w.await("both answers", func() bool { return *forced != errWaits && *plain != errWaits })
			if *forced != nil || *plain == nil {
				t.Errorf("UNSAFE: the forced takeover answers %v, and the plain one %v", *forced, *plain)
			}
		})
	}
}

func TestOvertakenTakeoverFails(t *testing.T) {
	w, a, b := synchronised(t, options{})
	w.disconnect(a, b)
	slow := b.orderLater(takeover(false))
	w.await("b has its term", b.leads)
	b.stall(true)
	w.wire(a, b).cut = false
	w.await("a has heard of it", func() bool { return a.core().Header().Role == secondary })
	a.must(takeover(true))
	w.runFor(100 * ms)
	b.stall(false)
	w.await("the answer", func() bool { return *slow != errWaits })
	if *slow == nil {
		t.Error("b reports success, and knows that a has taken over since")
	}
}
