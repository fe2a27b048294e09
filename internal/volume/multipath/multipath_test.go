package multipath

import (
	"errors"
	"maps"
	"reflect"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/blocktest"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// publicRegion of a disk, as a device.
type publicRegion struct{ *world }

func (p publicRegion) Info() block.Info {
	return block.Info{Size: 1 << 20, BlockSize: page, FastZero: true}
}

func (p publicRegion) Submit(r *block.Request) {
	c := &call{Request: *r}
	c.Owner, c.Offset = c, r.Offset+public
	c.then = func() { r.Extents = c.Extents; p.loop.Complete(r, c.Err) }
	p.Disk.Submit(&c.Request)
}

func TestPromises(t *testing.T) {
	blocktest.All(t, func(t *testing.T) *blocktest.Bench {
		w, a, _ := pair(t)
		w.after(time.Millisecond, func() { a.cut(block.ErrGone) })
		return &blocktest.Bench{Loop: w.loop, Device: publicRegion{w}, Do: func(f func(func())) {
			done := false
			f(func() { done = true })
			w.until("it is done", func() bool { return done })
		}}
	})
}

func TestFailoverAndBack(t *testing.T) {
	for _, err := range []error{block.ErrGone, block.ErrIO, block.ErrFenced} {
		for _, op := range []block.Op{block.Read, block.Write, block.Flush} {
			w, a, _ := pair(t)
			a.cut(err)
			if took := w.does(op, 0, 0); took > 10*time.Millisecond {
				t.Errorf("%v after %v took %v", op, err, took)
			}
			w.shows("failed active")
			if w.loop.RunFor(time.Minute); a.opens < 5 || a.opens > 12 {
				t.Errorf("%d probes in a minute", a.opens)
			}
			a.mend()
			w.becomes("active standby")
		}
	}
}

// TestLateWrite: R 8.08.
func TestLateWrite(t *testing.T) {
	w, a, _ := pair(t)
	a.hung = true
	if took := w.does(block.Write, 0, 1); took > 2*time.Second {
		t.Errorf("a hang has cost %v", took)
	}
	later, impatient := w.begin(block.Write, 0, 2), w.begin(block.Write, 0, 2)
	impatient.until = w.loop.Now() + time.Second
	w.does(block.Write, 1, 3)
	if err := w.await(impatient); !errors.Is(err, block.ErrGone) {
		t.Errorf("a write with a time limit ends with %v", err)
	}
	a.mend()
	if w.loop.RunFor(time.Second); w.await(later) != nil {
		t.Fatal(later.Err)
	}
	w.does(block.Read, 0, 2)
}

func TestErrorsOfTheDisk(t *testing.T) {
	w, a, b := pair(t)
	flushes := 0
	a.fault = func(r *block.Request) error {
		if r.Op == block.Flush {
			flushes++
		}
		if r.Op == block.Flush && flushes == 1 || r.Op == block.Read && (r.Offset == public || r.Offset == 0) {
			return block.ErrIO
		}
		return nil
	}
	b.fault = a.fault
	for _, op := range []block.Op{block.Read, block.Flush} {
		if err := w.await(w.begin(op, 0, 0)); !errors.Is(err, block.ErrIO) {
			t.Errorf("%v: %v", op, err)
		}
	}
	a.hung, b.hung = true, true
	w.after(50*time.Second, func() { a.mend(); b.mend() })
	w.does(block.Write, 0, 1)
	w.loop.RunFor(time.Second)
	if all := w.Status(); all[0].Failures+all[1].Failures > 0 {
		t.Errorf("paths are blamed: %v", all)
	}
}

func TestWrongDisks(t *testing.T) {
	for _, name := range []string{"copy", "other", "blank"} {
		w, a, b := pair(t)
		wrong := map[string]medium{"copy": maps.Clone(w.medium), "other": newMedium(t, ondisk.ID{2}), "blank": {}}[name]
		untouched := maps.Clone(wrong)
		a.cut(block.ErrGone)
		w.does(block.Write, 0, 1)
		a.fault, a.to = nil, wrong
		w.becomes("wrong-disk active")
		w.does(block.Read, 0, 1)

		w.shut() // the next process knows nothing
		if err := w.start(0); err != nil {
			t.Fatal(err)
		}
		w.becomes("wrong-disk active")
		b.cut(block.ErrGone)
		if err := w.await(w.begin(block.Read, 0, 0)); !errors.Is(err, block.ErrGone) || !w.Gone() {
			t.Errorf("UNSAFE: %s as the last path: %v", name, err)
		}
		if w.shut(); w.start(w.Stamp()) == nil || !reflect.DeepEqual(wrong, untouched) {
			t.Errorf("UNSAFE: %s was opened, or written to", name)
		}
	}
}

func TestCopyFromTheStart(t *testing.T) {
	w := wire(t, 1, 2)
	w.cables[1].to = maps.Clone(w.medium)
	if err := w.start(0); err != nil {
		t.Fatal(err)
	}
	w.shows("active wrong-disk")
}

func TestFlapping(t *testing.T) {
	w, a, b := pair(t)
	flap := func(then string) {
		a.cut(block.ErrGone)
		w.becomes("failed active")
		a.mend()
		w.becomes(then)
	}
	flap("active standby")
	flap("unstable active")
	w.loop.RunFor(PathAge - time.Second)
	w.shows("unstable active")
	w.becomes("active standby")
	flap("active standby")
	flap("unstable active")
	b.cut(block.ErrGone)
	w.does(block.Write, 0, 1)
	w.Retry("a")
	w.shows("active failed")
}

func TestNoPath(t *testing.T) {
	for _, c := range []struct{ volatile, flushed bool }{{false, false}, {true, true}, {true, false}} {
		w, a, b := pair(t)
		w.settings.Volatile = c.volatile
		w.Set(w.settings)
		if w.does(block.Write, 0, 1); c.flushed {
			w.does(block.Flush, 0, 0)
		}
		a.cut(block.ErrGone)
		b.cut(block.ErrGone)
		w.after(NoPathPatience-2*time.Second, b.mend)
		if err := w.await(w.begin(block.Flush, 0, 0)); (err != nil) != (c.volatile && !c.flushed) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestPolicies(t *testing.T) {
	// Of 400 reads, path a gets so many. It is four times as slow as b; c has a worse rank, and d is disabled.
	shares := map[Policy][2]int64{
		RoundRobin: {200, 200}, LeastQueue: {60, 100}, Latency: {0, 40}, ActivePassive: {400, 400},
	}
	for policy, want := range shares {
		w := wire(t, 1, 4)
		w.cables[0].latency *= 4
		w.settings.Policy, w.settings.Paths[2].Rank, w.settings.Paths[3].Disabled = policy, 1, true
		if err := w.start(0); err != nil {
			t.Fatal(err)
		}
		for range 400 {
			w.begin(block.Read, 0, 0)
			w.until("there is room", func() bool { return w.Counters().InFlight < 4 })
		}
		w.loop.RunFor(time.Second)
		a, b := w.Status()[0].Counters.Reads, w.Status()[1].Counters.Reads
		if a < want[0] || a > want[1] || a+b != 400 || w.cables[3].carried > 0 {
			t.Errorf("%s: %v", policy, w.Status())
		}
	}
}

// TestSecondPath comes to a disk whose only one has given a write back.
func TestSecondPath(t *testing.T) {
	w := wire(t, 1, 1)
	if err := w.start(0); err != nil {
		t.Fatal(err)
	}
	a := w.cables[0]
	a.hung = true
	first := w.begin(block.Write, 0, 1)
	first.until = w.loop.Now() + 5*time.Second
	if w.await(first) == nil || a.carried != 1 {
		t.Fatalf("%d requests, %v", a.carried, first.Err)
	}
	w.plug()
	w.Set(w.settings)
	w.becomes("failed active")
	w.after(time.Second, a.mend)
	w.does(block.Write, 0, 2)
	w.becomes("active active")
	w.does(block.Read, 0, 2)
	w.settings.Paths = w.settings.Paths[1:]
	w.Set(w.settings)
	w.becomes("active")
}

func TestRevoke(t *testing.T) {
	w, a, b := pair(t)
	a.hung = true
	c := w.begin(block.Write, 0, 1)
	w.Revoke()
	if before := b.carried; w.await(c) == nil || w.await(w.begin(block.Write, 0, 1)) == nil || b.carried != before {
		t.Error("UNSAFE: a revoked disk is used")
	}
	w.after(time.Second, a.mend)
	w.shut()
}
