package replica

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/journal"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

func (s *site) rotLog(offset int64) {
	at, _ := s.core().Ring().Locate(offset)
	s.disks[0].Rot(logStart + at)
}

func TestDamagedHeadersAndMap(t *testing.T) {
	damages := map[string][]int64{"first": {0}, "second": {logformat.HeaderSlot}, "map": {logformat.MapStart}}
	for name, places := range damages {
		t.Run(name, func(t *testing.T) {
			w, a, b := synchronised(t, options{log: 128 << 10})
			w.disconnect(a, b)
			a.puts(20)
			w.runFor(5 * time.Second)
			a.crash(false)
			a.disks[0].Put(make([]byte, 16), places[0]+8)
			a.start()
			a.reigns()
			w.wire(a, b).cut = false
			w.converge()
		})
	}
	t.Run("both", func(t *testing.T) {
		w, a, b := synchronised(t, options{})
		a.crash(false)
		a.disks[0].Put(make([]byte, 16), 8)
		a.disks[0].Put(make([]byte, 16), logformat.HeaderSlot+8)
		a.start()
		if w.runFor(time.Second); !a.refusesWrites() || a.state().Damage == "" {
			t.Fatalf("without a header: %v", a.state())
		}
		b.must(takeover(false))
		w.converge()
	})
}

// L3: a gap in what was durable is not taken for the end.
func TestGapInThePrimarysLog(t *testing.T) {
	for _, force := range []bool{false, true} {
		t.Run(fmt.Sprint("forced here: ", force), func(t *testing.T) {
			w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionFail}})
			gap := a.state().End.Offset + page
			if err := errors.Join(a.put(0, block.FUA), a.put(1, block.FUA), a.put(2, block.FUA)); err != nil {
				t.Fatal(err)
			}
			a.rotLog(gap)
			a.crash(false)
			b.debt, a.debt = a.debt, nil
			a.start()
			if w.runFor(time.Second); !a.saw("replica.damaged") || !a.refusesWrites() {
				t.Fatalf("UNSAFE: it goes on without flushed writes: %v", a.state())
			}
			a.refuses(takeover(false), "the log is damaged")
			winner := b
			if force {
				winner = a
			}
			winner.must(takeover(force))
			winner.reigns()
			winner.puts(1)
			if w.converge(); force && b.state().Branch == nil {
				t.Error("UNSAFE: b has given up flushed writes without a snapshot")
			}
		})
	}
}

func TestDamageIsNeverSentOrApplied(t *testing.T) {
	t.Run("in the log that is read back", func(t *testing.T) {
		w, a, b := synchronised(t, options{})
		w.disconnect(a, b)
		place := a.state().End.Offset + 3*page
		a.puts(5)
		w.runFor(5 * time.Second)
		a.rotLog(place)
		w.wire(a, b).cut = false
		w.converge()
	})
	t.Run("on the wire", func(t *testing.T) {
		w, a, b := synchronised(t, options{})
		flips := []int{20, 70, page + 100}
		w.wire(a, b).tamper = func(f *replicapb.Frame, data []byte) {
			if len(data) > page && len(flips) > 0 {
				data[flips[0]]++
				flips = flips[1:]
			}
		}
		a.puts(5)
		if w.converge(); len(flips) > 0 || !b.saw("replica.disconnected") {
			t.Error("nothing was noticed")
		}
	})
	t.Run("in a Secondary's log", func(t *testing.T) {
		w, a, b := synchronised(t, options{})
		b.disks[1].Hung = true
		place := a.state().End.Offset + 10*(16<<10+page) + page
		a.puts(40)
		w.runFor(time.Second)
		b.rotLog(place)
		b.disks[1].Hung = false
		b.disks[1].Kick()
		if w.converge(); !b.saw("replica.failed") {
			t.Error("nothing was noticed")
		}
	})
}

func TestDamagedBacklogGetsNoRole(t *testing.T) {
	damaged := func(t *testing.T) (w *world, a, b *site) {
		w, a, b, _ = messagingWorld(t, &replicapb.Message{Freeze: true, FreezeTimeout: 600_000})
		b.crash(false) // so that memory has no copy
		b.start()
		b.must(register("backup", 0))
		w.runFor(time.Second)
		backlog := b.core().Batches()
		b.rotLog(backlog[len(backlog)-4].From + page)
		return w, a, b
	}
	t.Run("migration", func(t *testing.T) {
		w, a, b := damaged(t)
		_, _ = a.order(migrateTo(b)) // it may succeed once the Secondary has got the writes again
		w.runFor(5 * time.Second)
		if !a.leads() && !b.leads() {
			t.Error("nobody is Primary")
		}
	})
	for _, o := range []*replicapb.Order{foresee(false), takeover(false)} {
		t.Run(o.String(), func(t *testing.T) {
			w, a, b := damaged(t)
			a.crash(true)
			b.refuses(o, "log is damaged")
			w.runFor(5 * time.Second)
			b.refusesRole("log is damaged")
		})
	}
}

func TestLogOnAFailingDisk(t *testing.T) {
	w, a, _ := synchronised(t, options{})
	a.disks[0].Fault = func(*block.Request) error { return block.ErrIO }
	var err error
	a.write(1, transfer.Request(block.Write, 0, 0, make([]byte, page)), func(e error) { err = e })
	w.await("the write ends", func() bool { return a.flying == 0 })
	if !errors.Is(err, block.ErrIO) || a.state().Error == "" || !a.saw("replica.failed") {
		t.Fatalf("write: %v; %v", err, a.state())
	}
	a.disks[0].Fault = nil
	w.await("it serves again", func() bool { return a.state().Error == "" })
	a.puts(3)
	w.converge()
}

// B4: the flush that follows a loss reports it.
func TestFailedFlushOfTheLogIsReported(t *testing.T) {
	_, a, _ := synchronised(t, options{})
	a.puts(5)
	once := block.ErrIO
	a.disks[0].Fault = func(r *block.Request) (err error) {
		if r.Op == block.Flush {
			err, once = once, nil
		}
		return err
	}
	if err := a.outcome(a.flush); !errors.Is(err, block.ErrIO) {
		t.Fatalf("UNSAFE: the flush answers %v", err)
	}
}

func TestFailingVolume(t *testing.T) {
	w, a, b := synchronised(t, options{})
	a.disks[1].Fault = func(*block.Request) error { return block.ErrIO }
	a.puts(3)
	w.runFor(time.Second)
	other := transfer.Request(block.Write, block.FUA, 0, make([]byte, page))
	if err := a.outcome(func(then func(error)) { a.write(2, other, then) }); err != nil || a.put(0, 0) == nil {
		t.Fatalf("the other volume: %v", err)
	}
	w.runFor(time.Second)
	w.has("b", b.raw(), a.reign, w.ticks)
	a.disks[1].Fault = nil
	w.converge()
}

func TestMemoryIsBounded(t *testing.T) {
	w, a, b := synchronised(t, options{log: 2 << 20})
	w.disconnect(a, b)
	a.puts(90)
	w.wire(a, b).cut = false
	w.converge()
	w.disconnect(a, b)
	a.puts(200)
	w.wire(a, b).cut = false
	w.converge()
	for _, s := range w.sites {
		if most := s.memory.most - journal.MapRun*page; most > 32*testUnit {
			t.Errorf("%s has used %d units", s.name, most/testUnit)
		}
	}
}

// B4: a disk reports a loss to one flush only.
func TestOneFlushOfTheLogAtATime(t *testing.T) {
	w, a, _ := synchronised(t, options{log: 128 << 10})
	flushes, most := 0, 0
	a.disks[0].Latency = 3 * ms
	a.disks[0].Log = func(q *block.Request) {
		if next := q.Owner; q.Op == block.Flush {
			flushes++
			most, q.Owner = max(most, flushes),
				owner(func(q *block.Request) { flushes--; q.Owner = next; next.Completed(q) })
		}
	}
	w.every(ms, a.use)
	if w.runFor(2 * time.Second); most != 1 {
		t.Errorf("%d flushes at a time", most)
	}
}

// The Primary's volumes have its last batch, which then rots. To drop it as torn would leave the members different.
func TestDamageToAPrimarysLastBatch(t *testing.T) {
	w, a, b := synchronised(t, options{})
	w.disconnect(a, b)
	place := a.state().End.Offset + page
	if err := a.put(0, block.FUA); err != nil {
		t.Fatal(err)
	}
	w.await("the volume has it", func() bool { return a.core().Applied().Offset > place })
	a.rotLog(place)
	a.crash(false)
	a.start()
	w.await("a has read its log", func() bool { return a.core().open })
	if !a.saw("replica.damaged") {
		t.Fatal("UNSAFE: it goes on with a write that no other member will get")
	}
	if !a.core().Header().Repair.GetUnique() {
		t.Fatal("UNSAFE: it would not keep the writes that only it has")
	}
}

// Damage to the last batch looks like a torn write. The Secondary then lacks a flush, and does not know it.
func TestDamageToASecondarysLastBatch(t *testing.T) {
	for _, then := range []string{"catches up", "pauses", "takes over"} {
		t.Run(then, func(t *testing.T) {
			w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionFail}})
			place := a.state().End.Offset + page
			if err := a.put(0, block.FUA); err != nil {
				t.Fatal(err)
			}
			flushed := a.state().End.Offset
			b.rotLog(place)
			b.crash(false)
			b.table.Paused = then == "pauses"
			if then == "takes over" {
				a.crash(true)
			}
			b.start()
			w.await("b has read its log", func() bool { return b.core().open })
			if b.core().Head().Offset >= flushed {
				t.Fatal("the batch has survived")
			}
			w.reaches(2*time.Second, func() bool {
				own, seen := b.state(), a.linkTo(b)
				claimed := wasListed(own.Fitness.Loss) || b.linkTo(a).Listed ||
					seen.Role == secondary && a.core().link("b").hello.GetRole() == secondary &&
						(seen.Listed || wasListed(seen.Fitness.Loss))
				if claimed && own.Durable < flushed {
					t.Fatalf("UNSAFE: b lacks a flush; it says %v, and its Primary %v", own.Fitness, seen)
				}
				return false
			})
			if then == "takes over" {
				if answer := b.must(takeover(false)); answer.Listed || wasListed(answer.Fitness.Loss) {
					t.Errorf("UNSAFE: the takeover says %v", answer)
				}
				b.reigns()
				a.debt = nil
				a.start()
			}
			b.table.Paused = false
			b.retable()
			w.converge()
		})
	}
}

// Without that, a takeover would go back to snapshots and show older data where a block is lost.
func TestDamageKeepsWhatTheKeptStateLacks(t *testing.T) {
	h := &replicapb.Header{Applied: &replicapb.Mark{}}
	h.Repair = &replicapb.Repair{Label: "resync", KeptLost: []*replicapb.Cursor{{Volume: 1}}, Unique: true}
	(&replica{}).NoteDamage(h)
	if len(h.Repair.KeptLost) != 1 || !h.Repair.Unique {
		t.Errorf("UNSAFE: %v", h.Repair)
	}
}
