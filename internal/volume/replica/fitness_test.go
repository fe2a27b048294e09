package replica

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/flaws"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// These tests are about copies that must not count as good: L14.

func strictly() options { return options{settings: &replicapb.Settings{Synchronous: protectionFail}} }

func TestJudge(t *testing.T) {
	with := func(kinds ...replicapb.Flaw_Kind) Facts {
		f := Facts{Known: true, Listed: true, Strict: true}
		for _, kind := range kinds {
			f.Flaws = append(f.Flaws, flaws.New(kind, "%v", kind))
		}
		return f
	}
	const resync = replicapb.Flaw_KIND_RESYNCHRONISING
	for _, c := range []struct {
		facts Facts
		want  string
	}{
		{Facts{Listed: true}, "UNSPECIFIED UNSPECIFIED"},
		{Facts{Known: true, Primary: true}, "FIT NOTHING"},
		{Facts{Known: true, Strict: true}, "FIT UNSENT"},
		{Facts{Known: true, Listed: true}, "FIT IF_ALONE"},
		{Facts{Known: true, Listed: true, Linked: true}, "FIT UNFLUSHED"},
		{with(), "FIT UNFLUSHED"},
		{with(resync), "GOES_BACK SINCE_KEPT"},
		{with(resync, replicapb.Flaw_KIND_BAD_BLOCKS), "UNFIT DATA"},
		{with(replicapb.Flaw_KIND_KEPT_STATE_LOST, resync), "IMPOSSIBLE DATA"},
		{with(99), "UNFIT DATA"}, // of a later release
	} {
		f := Judge(c.facts)
		got := strings.NewReplacer("VERDICT_", "", "LOSS_", "").Replace(fmt.Sprint(f.Verdict, f.Loss))
		if got != c.want || f.Verdict != fit && len(f.Reasons) == 0 {
			t.Errorf("%+v: %v, want %s", c.facts, f, c.want)
		}
	}
}

// refusesRole by a takeover and by its dry run alike.
func (s *site) refusesRole(words string) {
	s.w.t.Helper()
	s.refuses(foresee(false), words)
	s.refuses(takeover(false), words)
}

// addSlowly a volume with content, and lose the Primary after some time.
func addSlowly(t *testing.T, after time.Duration) (w *world, a, b *site, content []byte) {
	w, a, b = synchronised(t, strictly())
	content = bytes.Repeat([]byte("payroll "), volumeSize/8)
	a.disks[3].Put(content, 0)
	a.disks[3].Latency = 50 * ms
	a.edit(func(c *replicapb.Config) { c.Volumes = append(c.Volumes, testVolume(3)) })
	w.runFor(after)
	if f := a.linkTo(b).Fitness; f.Verdict == fit {
		t.Errorf("UNSAFE: the Primary says of a half-copied Secondary: %v", f)
	}
	a.crash(true)
	a.disks[3].Latency = 100 * time.Microsecond
	w.runFor(time.Second)
	return w, a, b, content
}

func TestHalfCopiedVolume(t *testing.T) {
	for after := 20 * ms; after < 700*ms; after += 90 * ms {
		t.Run(after.String(), func(t *testing.T) {
			w, a, b, content := addSlowly(t, after)
			q := transfer.Request(block.Read, 0, volumeSize-page, make([]byte, page))
			err := b.outcome(func(then func(error)) { b.submit(3, q, then) })
			if b.bound[3] && !errors.Is(err, block.ErrIO) {
				t.Errorf("a read of what is not copied: %v", err)
			}
			b.refusesRole("volume v3 was added")
			b.must(takeover(true))
			b.reigns()
			w.runFor(time.Second)
			a.start()
			w.converge()
			kept := a.snapshots[a.state().Branch.GetLabel()]
			if kept == nil || !bytes.Equal(kept[2*diskSize:][:volumeSize], content) {
				t.Errorf("UNSAFE: the old Primary has not kept the volume: %v", a.state().Branch)
			}
			if logformat.VolumeIn(a.state().Config, 3).Lacking == 0 {
				t.Error("nobody remembers that the volume is incomplete")
			}
		})
	}
}

func TestVolumeThatReturnsIsCopiedFromItsBeginning(t *testing.T) {
	w, a, b := synchronised(t, options{})
	add := func(c *replicapb.Config) { c.Volumes = append(c.Volumes, testVolume(3)) }
	a.disks[3].Latency = 20 * ms
	a.edit(add)
	w.runFor(100 * ms)
	if !logformat.BeingAdded(logformat.VolumeIn(a.state().Config, 3)) {
		t.Fatal("the copy is over")
	}
	a.edit(func(c *replicapb.Config) { c.Volumes = c.Volumes[:2] })
	w.await("both have released it", func() bool { return !a.bound[3] && !b.bound[3] })
	b.disks[3].Garbage()
	w.await("it is added again", func() bool { return a.edit(add) })
	w.converge()
}

func TestGrowthDoesNotKeepACopyFromTakingOver(t *testing.T) {
	w, a, b := synchronised(t, strictly())
	a.disks[1].Latency = 200 * ms
	a.edit(func(c *replicapb.Config) { c.Volumes[0].Length = diskSize })
	w.runFor(500 * ms)
	if logformat.VolumeIn(b.state().Config, 1).Uncopied == 0 {
		t.Fatal("the growth is over")
	}
	a.crash(true)
	b.must(takeover(false))
}

func TestDiskThatDiesUnnoticed(t *testing.T) {
	for name, kill := range map[string]func(*site, bool){
		"fails": func(s *site, dead bool) {
			if s.disks[2].Fault = nil; dead {
				s.disks[2].Fault = failing
			}
		},
		"hangs": func(s *site, dead bool) {
			s.disks[2].Hung = dead
			s.disks[2].Kick()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, a, b := synchronised(t, strictly())
			kill(b, true)
			a.refuses(migrateTo(b), "volume v2 can't be read")
			if a.puts(1); a.linkTo(b).Fitness.Verdict != unfit {
				t.Errorf("the Primary says %v", a.linkTo(b).Fitness)
			}
			a.crash(true)
			b.refusesRole("volume v2 can't be read")
			kill(b, false)
			w.await("it has recovered", func() bool { return b.state().Fitness.Verdict == fit })
			b.must(takeover(false))
		})
	}
}

// L10.
func TestRefusedOfferGoesBack(t *testing.T) {
	w, a, b := synchronised(t, strictly())
	w.wire(a, b).tamper = func(f *replicapb.Frame, _ []byte) {
		if f.GetHello().GetOffer() != nil {
			b.core().applyError = "its disk has just failed"
		}
	}
	a.refuses(migrateTo(b), "has refused the role: its disk has just failed")
	w.wire(a, b).tamper = nil
	b.crash(true)
	b.start()
	a.reigns()
	if w.converge(); b.leads() || !a.linkTo(b).Listed {
		t.Errorf("afterwards: %v", a.state())
	}
}

func TestDamagedPageIsNotTheEndOfASecondarysLog(t *testing.T) {
	w, a, b := synchronised(t, strictly())
	damaged := a.state().End.Offset + page
	if err := errors.Join(a.put(0, block.FUA), a.put(1, block.FUA), a.put(2, block.FUA)); err != nil {
		t.Fatal(err)
	}
	b.rotLog(damaged)
	w.wire(a, b).cutOff()
	for range 2 { // it does not forget that
		b.crash(false)
		b.start()
		b.refusesRole("its log is damaged")
	}
	w.disconnect(a, b)
	w.wire(a, b).cut = false
	w.wire(a, b).tamper = func(f *replicapb.Frame, _ []byte) {
		if f.GetBatches().GetListed() && b.core().Durable() < a.core().answeredFlush {
			t.Error("UNSAFE: it hears that it lacks no flush")
		}
	}
	w.converge()
	if w.runFor(3 * time.Second); b.state().Fitness.Verdict != fit || b.saw("replica.resync-paused") {
		t.Errorf("after it has got the writes again: %v", b.state().Fitness)
	}
}

func TestDryRunIsTheTakeover(t *testing.T) {
	for _, c := range []struct {
		setting replicapb.Protection
		want    replicapb.Fitness_Loss
	}{
		{protectionOff, replicapb.Fitness_LOSS_UNSENT},
		{protectionOverride, replicapb.Fitness_LOSS_IF_ALONE},
		{protectionFail, replicapb.Fitness_LOSS_UNFLUSHED},
	} {
		w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: c.setting}})
		a.crash(true)
		w.runFor(time.Second)
		shown, before := b.state(), b.disks[0].Written
		foreseen := b.must(foresee(false))
		if b.disks[0].Written != before || b.leads() {
			t.Error("the dry run has changed something")
		}
		done := b.must(takeover(false))
		if shown.Fitness.Loss != c.want || foreseen.Fitness.Loss != c.want || done.Fitness.Loss != c.want ||
			shown.Links[0].Listed != done.Listed {
			t.Errorf("%v: status %v, dry run %v, takeover %v", c.setting, shown.Fitness, foreseen, done)
		}
	}
}

func TestKnowledgeOfALostMemberAges(t *testing.T) {
	w, a, b := synchronised(t, options{})
	w.disconnect(a, b)
	w.runFor(time.Minute)
	if f := a.linkTo(b).Fitness; f.Verdict != fit || f.Age/1000 != 60 {
		t.Errorf("a minute later: %v", f)
	}
	a.crash(false)
	a.start()
	if a.reigns(); a.linkTo(b).Fitness.Verdict != 0 {
		t.Errorf("after a restart: %v", a.linkTo(b).Fitness)
	}
}

func TestWritesWaitForASecondaryThatRestarts(t *testing.T) {
	w, a, b := synchronised(t, strictly())
	b.crash(false)
	w.after(200*ms, b.start)
	w.runFor(50 * ms)
	if err := a.put(0, block.FUA); err != nil {
		t.Fatalf("during a restart: %v", err)
	}
	b.crash(false)
	w.runFor(50 * ms)
	began, err := w.loop.Now(), errWaits
	a.write(1, transfer.Request(block.Write, block.FUA, 0, make([]byte, page)), func(e error) { err = e })
	w.await("the answer", func() bool { return err != errWaits })
	if waited := w.loop.Now() - began; err == nil || (waited-defaultTimeout).Abs() > 2*tick {
		t.Errorf("a Secondary that stays away: %v after %v", err, waited)
	}
}

func TestRatesEndWithTheirCause(t *testing.T) {
	w, a, b := halfRepaired(t, 2)
	b.noRoom = true
	w.runFor(3 * time.Second)
	if l := a.linkTo(b); l.Phase != replicapb.Phase_PHASE_RESYNCHRONISING || l.Rate != 0 || a.state().WriteRate != 0 {
		t.Errorf("a pass that stands still, and no writes: %v, %d bytes a second", l, a.state().WriteRate)
	}
}

// The log that a Secondary catches up with still has the pause.
func TestSecondaryShowsOnlyAPauseThatHolds(t *testing.T) {
	w, a, b := synchronised(t, options{})
	set := func(activity replicapb.Activity) {
		a.edit(func(c *replicapb.Config) { c.Members[1].Activity = activity })
		w.runFor(500 * ms)
	}
	if set(paused); b.linkTo(a).Phase != replicapb.Phase_PHASE_PAUSED {
		t.Errorf("during the pause: %v", b.linkTo(a))
	}
	a.puts(30)
	w.wire(a, b).perKiB = 10 * ms
	set(0)
	w.await("b has reached the pause", func() bool { return b.table.Config.Members[1].Activity == paused })
	if b.linkTo(a).Phase != replicapb.Phase_PHASE_REPLICATING {
		t.Errorf("after it: %v", b.linkTo(a))
	}
}

func TestLogThatDiesUnnoticed(t *testing.T) {
	for _, fault := range []func(*block.Request) error{failing, failingWrites} {
		w, a, b := synchronised(t, options{})
		w.runFor(5 * time.Second)
		b.disks[0].Fault = fault
		a.refuses(migrateTo(b), "b can't take the role")
		a.puts(1)
	}
	w, a, b := synchronised(t, options{})
	w.runFor(5 * time.Second)
	a.crash(true)
	b.disks[0].Fault = failing
	b.refusesRole("its log can't be read")
}

// A volume that has lost its last disk may fail a flush, and hold a write for good.
func TestPrimaryGoesOnBesideAVolumeThatHoldsAWrite(t *testing.T) {
	w, a, b := synchronised(t, options{})
	a.puts(1)
	w.await("it is applied", func() bool { return a.volumes[1].dirty })
	a.disks[1].Latency = time.Hour
	a.puts(2)
	w.await("a round is under way", func() bool { return a.core().roundBegan > 0 })
	a.disks[1].Latency = ms
	a.disks[1].Fault = failing
	w.await("the flush fails", func() bool { return a.state().Error != "" })
	if err := a.outcome(func(then func(error)) { a.check(2, 0, page, then) }); err != nil {
		t.Errorf("a read of the other volume: %v", err)
	}
	a.disks[1].Fault = nil
	if err := a.outcome(func(then func(error)) { a.check(1, 0, volumeSize, then) }); err == nil {
		t.Error("UNSAFE: a volume that may have lost writes is read")
	}
	b.debt = &debt{reign: a.reign, all: w.tick(), why: "in a hand-over"}
	a.must(migrateTo(b))
	b.reigns()
}

func TestDiskThatHoldsAWrite(t *testing.T) {
	w, a, b := synchronised(t, options{})
	b.disks[1].Hung = true
	a.puts(1)
	w.await("b writes", func() bool { return b.core().roundBegan > 0 })
	a.refuses(migrateTo(b), "its disk does not answer")
	a.crash(true)
	b.refusesRole("its disk does not answer")
}
