package guard

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/timers"
)

// A copy of b boots, and takes b's packets away, as one with the same addresses does. The original dies at some time,
// or never. From the moment at which a peer hears the copy as b, the cluster believes that b runs nothing.
func TestCopyIsNotHeardWhileTheOriginalMayRun(t *testing.T) {
	const never = time.Hour
	for _, diesAfter := range []time.Duration{0, 300 * time.Millisecond, 5 * time.Second, never} {
		w := worldWithBoots()
		w.run(2 * time.Second)
		original := w.nodes["b"]
		if !original.core.LeaseHeld(w.now) {
			t.Fatal("b has no lease")
		}
		stopped := original.core.LeaseUntil() + timers.Stop(timers.DefaultPeerinact)
		clone := &node{name: "b", w: w, engine: true, incarnation: 1, conf: original.conf, boot: 9}
		w.nodes["b"] = clone
		clone.start(true)
		w.after(diesAfter, func() { original.up = false })

		b := w.nodes["a"].core.byName["b"]
		for w.now < 10*time.Second && b.info.Boot != clone.boot {
			w.run(w.now + time.Millisecond)
		}
		heard, isReboot := b.info.Boot == clone.boot, diesAfter < timers.DefaultPeerinact
		if heard && w.now < stopped {
			t.Errorf("UNSAFE: the copy is heard at %v, and the original may run until %v", w.now, stopped)
		}
		if named := b.boots.duplicate == clone.boot; heard != isReboot || named == isReboot {
			t.Errorf("the original dies after %v: the copy is heard: %v, and named: %v", diesAfter, heard, named)
		}
	}
}

func TestGuardLearnsThatItsNumbersWereUsed(t *testing.T) {
	for setBack, want := range []uint64{0, 5, 5} {
		w := newWorld()
		w.now = timers.DefaultPeerinact
		w.add([]string{"a", "b", "c"})
		b := w.nodes["b"]
		b.incarnation = 4
		for i, name := range w.names {
			w.nodes[name].boot = uint64(i + 1)
			w.nodes[name].start(true)
		}
		w.configureAll()
		w.run(time.Minute)
		b.incarnation -= uint64(setBack)
		b.boot = 9
		b.start(true)
		w.run(w.now + 5*time.Second)
		if got := b.core.Outnumbered(); got != want {
			t.Errorf("set back by %d: it starts again above %d, not %d", setBack, got, want)
		}
	}
}

// a reboots at about the time at which a copy of b boots, so it does not remember which boot is b's.
func TestRebootedPeerPrefersTheOriginal(t *testing.T) {
	for offset := time.Duration(0); offset < 200*time.Millisecond; offset += 10 * time.Millisecond {
		w := worldWithBoots()
		w.run(2*time.Second + offset)
		a, original := w.nodes["a"], w.nodes["b"]
		a.boot = 20
		a.start(true)
		// The copy has the lower number, and gets all of b's packets.
		w.nodes["b"] = &node{name: "b", w: w, engine: true, incarnation: 1, conf: original.conf, boot: 1}
		w.nodes["b"].start(true)

		b := a.core.byName["b"]
		for w.now < 6*time.Second {
			w.run(w.now + time.Millisecond)
			if b.boots.speaker == 1 {
				t.Fatalf("UNSAFE: offset %v: a hears the copy at %v", offset, w.now)
			}
		}
		if b.boots.duplicate != 1 {
			t.Errorf("offset %v: a calls boot %d the duplicate", offset, b.boots.duplicate)
		}
	}
}

// The power returns, and a copy of b boots with the rest. If a and c chose differently, b would have two votes.
func TestColdPeersChooseTheSameBoot(t *testing.T) {
	for offset := time.Duration(0); offset < 200*time.Millisecond; offset += 10 * time.Millisecond {
		w := worldWithBoots()
		w.run(2 * time.Second)
		for _, n := range w.nodes {
			n.up = false
		}
		w.run(5 * time.Second)
		clone := &node{name: "b", w: w, engine: true, incarnation: 1, conf: w.nodes["b"].conf, boot: 1}
		w.nodes["a"].start(true)
		w.nodes["b"].start(true)
		w.run(w.now + offset)
		w.nodes["c"].start(true)
		clone.start(true)
		w.run(10 * time.Second)
		for _, name := range []string{"a", "c"} {
			if got := w.nodes[name].core.byName["b"].boots.speaker; got != clone.boot {
				t.Errorf("offset %v: %s hears boot %d", offset, name, got)
			}
		}
	}
}

func TestListeningIsNoSilence(t *testing.T) {
	w := worldWithBoots()
	late := w.nodes["c"]
	late.up, late.incarnation = false, 0
	w.run(w.now + timers.DefaultPeerinact*8/10)
	late.start(true)
	w.run(5 * time.Second)
	if w.nodes["a"].core.byName["c"].suspicion.raised {
		t.Error("c has started within peerinact, and is suspected")
	}
}

func worldWithBoots() *world {
	w := newWorld()
	w.now = timers.DefaultPeerinact // the machines have taken so long to boot
	w.add([]string{"a", "b", "c"})
	for i, name := range w.names {
		w.nodes[name].boot = uint64(i + 10)
		w.nodes[name].start(true)
	}
	w.configureAll()
	return w
}
