package replica

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

func threeSites(t *testing.T, synchronous replicapb.Protection) (w *world, a, b, c *site) {
	w, a, b = synchronised(t, options{sites: 3, settings: &replicapb.Settings{Synchronous: synchronous}})
	return w, a, b, w.sites[2]
}

func (s *site) putsDurably(n int) {
	s.w.t.Helper()
	s.puts(n)
	if err := s.outcome(s.flush); err != nil {
		s.w.t.Fatal(err)
	}
}

// L11.
func TestMigrationsElsewhereDoNotEndATakeover(t *testing.T) {
	w, a, b, c := threeSites(t, protectionOff)
	w.disconnect(a, b)
	w.disconnect(b, c)
	a.must(migrateTo(c))
	c.must(migrateTo(a))
	b.must(takeover(false))
	b.reigns()
	b.putsDurably(5)
	owed := debt{reign: b.reign, all: w.tick(), why: "in a conflict"}
	w.wire(a, b).cut, w.wire(b, c).cut = false, false
	w.runFor(5 * time.Second)
	if !b.leads() || !a.leads() || b.linkTo(c).Phase != replicapb.Phase_PHASE_CONFLICT || !a.saw("replica.conflict") {
		t.Fatalf("UNSAFE: nobody has decided, and b says %v", b.state())
	}
	a.must(migrateTo(c)) // that decides nothing either
	if w.runFor(time.Second); !b.leads() {
		t.Fatal("UNSAFE: a migration has ended the conflict")
	}
	b.must(takeover(true))
	w.converge()
	w.pays("a", a.raw(), owed)
}

// A member of a release without lineages goes by the numbers, and so do the others with what it says.
func TestTermsOfAnOlderRelease(t *testing.T) {
	traced := terms.Term{Number: 3, Primary: "a", Lineage: &replicapb.Lineage{Terms: map[string]uint64{"a": 3, "c": 2}}}
	rival := terms.Term{Number: 2, Primary: "b", Lineage: &replicapb.Lineage{Terms: map[string]uint64{"a": 1, "b": 2}}}
	// It has kept the field that it does not know.
	outdated := terms.Term{Number: 4, Primary: "c", Lineage: traced.Lineage}
	if !traced.Rivals(rival) || !(terms.Term{Number: 3, Primary: "a", Lineage: nil}).Succeeds(rival) ||
		!outdated.Succeeds(rival) ||
		!(terms.Term{Number: 2, Primary: "c", Lineage: nil}).Rivals(rival) || !rival.Succeeds(terms.Term{}) {
		t.Error("terms are in the wrong order")
	}
}

// L12.
func TestTheListGoesWithTheRole(t *testing.T) {
	w, a, b, c := threeSites(t, protectionFail)
	w.disconnect(b, c)
	a.must(migrateTo(b))
	b.reigns()
	if err := b.put(0, block.FUA); err == nil {
		t.Fatal("UNSAFE: a flush is answered without c")
	}
	w.wire(b, c).cut = false
	w.await("c follows", func() bool { return b.linkTo(c).Listed })
	b.putsDurably(1)
}

func TestTakeoverWaitsForASlowMember(t *testing.T) {
	for _, force := range []bool{false, true} {
		w, a, b, c := threeSites(t, protectionOverride)
		w.disconnect(a, b)
		a.putsDurably(5)
		b.debt = &debt{reign: a.reign, all: w.tick(), why: "that c has"}
		a.crash(true)
		w.wire(b, c).latency = 700 * ms
		if foreseen := b.must(foresee(force)); foreseen.Source != "c" || !foreseen.Listed {
			t.Errorf("the dry run: %v", foreseen)
		}
		if answer := b.must(takeover(force)); !answer.Listed {
			t.Errorf("the takeover: %v", answer)
		}
		b.reigns()
	}
}

func TestFetchOverALinkThatTakesLongForOneBatch(t *testing.T) {
	for _, force := range []bool{false, true} {
		w, a, b, c := threeSites(t, protectionOverride)
		w.disconnect(a, b)
		a.putsDurably(5)
		b.debt = &debt{reign: a.reign, all: w.tick(), why: "that c has"}
		a.crash(true)
		w.wire(b, c).perKiB = time.Second
		answer := b.must(takeover(force))
		for answer.Source != "" {
			answer = b.must(takeover(force))
		}
		if !answer.Listed || len(answer.PassedOver) > 0 {
			t.Errorf("UNSAFE: the takeover has done without c: %v", answer)
		}
		b.reigns()
	}
}

func TestTakeoverRefusesBesideAMemberThatDoesNotAnswer(t *testing.T) {
	w, a, b, c := threeSites(t, protectionOff)
	a.crash(true)
	w.wire(b, c).latency = time.Hour
	b.refusesRole("c is connected and may have newer writes")
}

func TestTakeoverRefusesBesideANewerHistory(t *testing.T) {
	w, a, b, c := threeSites(t, protectionOverride)
	w.disconnect(a, b)
	w.disconnect(a, c)
	a.putsDurably(1)
	a.crash(true)
	b.must(takeover(false))
	b.reigns()
	w.runFor(time.Second)
	b.putsDurably(10)
	b.crash(true)
	w.wire(a, c).cut = false
	a.start()
	w.await("a is deposed", func() bool { return a.state().Role == secondary })
	a.refusesRole("c has writes that this site lacks")
	c.must(takeover(false)) // what only a has was given up by the first takeover
}

func TestTakeoverDoesNotFetchHalfOfAVolume(t *testing.T) {
	w, a, b, c := threeSites(t, protectionOff)
	w.disconnect(a, b)
	a.disks[3].Put(bytes.Repeat([]byte("payroll "), volumeSize/8), 0)
	a.disks[3].Latency = 50 * ms
	a.edit(func(c *replicapb.Config) { c.Volumes = append(c.Volumes, testVolume(3)) })
	w.runFor(200 * ms)
	a.crash(true)
	w.runFor(time.Second)
	c.refusesRole("volume v3 was added")
	b.refusesRole("c has newer writes, but they would leave this copy unusable")
	b.must(takeover(true))
	b.reigns()
	if v := logformat.VolumeIn(b.state().Config, 3); v != nil {
		t.Errorf("UNSAFE: the only whole copy has fetched a part of %v", v)
	}
}

func TestTakeoverRefusesBesideAnOpenOffer(t *testing.T) {
	w, a, b, c := threeSites(t, protectionOff)
	a.volumes[0].Order(migrateTo(b), func(*replicapb.Answer, error) {})
	w.await("a steps down", func() bool { return !a.leads() })
	w.disconnect(a, b)
	c.refusesRole("a is handing its role to b")
	w.wire(a, b).cut = false
	if w.converge(); !b.leads() {
		t.Error("b has not got the role")
	}
}

func TestFetchOfMoreThanTheLogHolds(t *testing.T) {
	w, a, b := synchronised(t, options{sites: 3, log: 256 << 10, change: func(w *world) {
		w.sites[2].lengths[0] = logStart + largestLog
	}})
	w.disconnect(a, b)
	for range 30 {
		a.puts(1)
		w.runFor(60 * ms)
	}
	b.debt = &debt{reign: a.reign, all: w.tick(), why: "that c has"}
	a.crash(true)
	b.must(takeover(false))
	b.reigns()
}
