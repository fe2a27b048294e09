package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const protectionOverride = replicapb.Protection_PROTECTION_OVERRIDE

var errWaits = errors.New("it waits")

// synchronised returns a world whose Secondaries follow the log.
func synchronised(t testing.TB, o options) (w *world, a, b *site) {
	w = newWorld(t, 1, o)
	a, b = w.sites[0], w.sites[1]
	a.reigns()
	w.converge()
	w.runFor(time.Second)
	return w, a, b
}

func (s *site) reigns() {
	s.w.t.Helper()
	s.w.await(s.name+" is Primary", func() bool { s.open(); return s.reign != nil })
}

// outcome of a request within half a second.
func (s *site) outcome(submit func(then func(error))) error {
	err := errWaits
	submit(func(e error) { err = e })
	s.w.reaches(500*ms, func() bool { return err != errWaits })
	return err
}

// put writes the nth 16 KiB of volume 1.
func (s *site) put(n int, flags block.Flags) error {
	const size = 16 << 10
	q := transfer.Request(block.Write, flags, int64(n)*size%volumeSize, make([]byte, size))
	return s.outcome(func(then func(error)) { s.write(1, q, then) })
}

// pour writes until one waits or fails, and returns how many have passed.
func (s *site) pour(most int) (int, error) {
	for n := range most {
		if err := s.put(n, 0); err != nil {
			return n, err
		}
	}
	return most, nil
}

func (s *site) puts(n int) {
	s.w.t.Helper()
	if _, err := s.pour(n); err != nil {
		s.w.t.Fatal(err)
	}
}

func (w *world) disconnect(a, b *site) {
	w.wire(a, b).cutOff()
	w.await("the link is down", func() bool { return !a.linkTo(b).Connected && !b.linkTo(a).Connected })
}

func (s *site) stall(stalled bool) {
	if s.disks[0].Hung = stalled; !stalled {
		s.disks[0].Kick()
	}
}

func word(err error) string {
	switch err {
	case nil:
		return "passes"
	case errWaits:
		return "waits"
	}
	return "fails"
}

// TestProtections tries each protection against each state of the link. The Secondary takes nothing: connected with a
// disk that hangs, disconnected, or paused, which counts as disconnected. In the end it catches up.
func TestProtections(t *testing.T) {
	logged := func(p replicapb.LogProtection) *replicapb.Settings { return &replicapb.Settings{LogProtection: p} }
	lagging := func(p replicapb.Protection) *replicapb.Settings {
		return &replicapb.Settings{LatencyProtection: p, HighWrites: 5, LowWrites: 2}
	}
	for _, c := range []struct {
		name                    string
		settings                *replicapb.Settings
		connected, disconnected string
	}{
		{"synchronous off", &replicapb.Settings{}, "passes", "passes"},
		{"synchronous override", &replicapb.Settings{Synchronous: protectionOverride}, "waits", "passes"},
		{"synchronous fail", &replicapb.Settings{Synchronous: protectionFail}, "waits", "fails"},
		{"log autodcm", logged(0), "passes overflowed", "passes overflowed"},
		{"log dcm", logged(replicapb.LogProtection_LOG_PROTECTION_DCM), "waits", "passes overflowed"},
		{"log override", logged(replicapb.LogProtection_LOG_PROTECTION_OVERRIDE), "waits", "passes stale"},
		{"log fail", logged(replicapb.LogProtection_LOG_PROTECTION_FAIL), "waits", "fails"},
		{"log off", logged(replicapb.LogProtection_LOG_PROTECTION_OFF), "passes stale", "passes stale"},
		{"latency off", lagging(0), "passes", "passes"},
		{"latency override", lagging(protectionOverride), "waits", "passes"},
		{"latency fail", lagging(protectionFail), "waits", "fails"},
	} {
		for _, state := range []string{"connected", "disconnected", "paused"} {
			t.Run(c.name+" "+state, func(t *testing.T) {
				w, a, b := synchronised(t, options{log: 256 << 10, settings: c.settings})
				pause := func(to replicapb.Activity) {
					a.edit(func(c *replicapb.Config) { c.Members[1].Activity = to })
				}
				want := c.disconnected
				switch state {
				case "connected":
					want = c.connected
					b.stall(true)
				case "disconnected":
					w.disconnect(a, b)
				default:
					pause(paused)
				}
				var err error
				switch kind, _, _ := strings.Cut(c.name, " "); kind {
				case "synchronous":
					err = a.put(0, block.FUA)
				case "log":
					_, err = a.pour(20)
				default:
					_, err = a.pour(7)
				}
				got := word(err)
				for _, event := range []string{"overflowed", "stale"} {
					if a.saw("replica." + event) {
						got += " " + event
					}
				}
				if got != want {
					t.Fatalf("a write %s (%v), want %s", got, err, want)
				}
				b.stall(false)
				w.wire(a, b).cut = false
				if pause(0); strings.HasSuffix(want, "stale") {
					if w.reaches(5*time.Second, w.agreed) || a.linkTo(b).Phase != replicapb.Phase_PHASE_STALE {
						t.Fatalf("a stale member goes on by itself: %v", a.linkTo(b))
					}
					a.must(resume(b))
				}
				w.converge()
			})
		}
	}
}

// Each member has its own mode, and the overflow of one is nothing to the others.
func TestMembersAreIndependent(t *testing.T) {
	w, a, b := synchronised(t, options{sites: 4, log: 256 << 10})
	c, d := w.sites[2], w.sites[3]
	a.edit(func(c *replicapb.Config) {
		c.Members[1].Settings = &replicapb.Settings{Synchronous: protectionFail}
		c.Members[3].Settings = &replicapb.Settings{LogProtection: replicapb.LogProtection_LOG_PROTECTION_OFF}
	})
	w.await("b is listed", func() bool { return a.linkTo(b).Listed })
	w.disconnect(a, c)
	w.disconnect(a, d)
	a.puts(100)
	if err := a.outcome(a.flush); err != nil || b.state().Durable != a.state().End.Offset {
		t.Fatalf("flush: %v; b has %d of %d", err, b.state().Durable, a.state().End.Offset)
	}
	if a.linkTo(b).Overflowed || !a.linkTo(c).Overflowed || a.linkTo(d).Phase != replicapb.Phase_PHASE_STALE {
		t.Errorf("links: %v", a.state().Links)
	}
}

// A stall ends only when there is some room.
func TestStallEndsWithRoom(t *testing.T) {
	settings := &replicapb.Settings{LogProtection: replicapb.LogProtection_LOG_PROTECTION_OVERRIDE}
	w, a, b := synchronised(t, options{log: 2 << 20, settings: settings})
	b.stall(true)
	if _, err := a.pour(200); err != errWaits {
		t.Fatal(err)
	}
	stalled := a.state().End.Offset
	w.wire(a, b).perKiB = ms
	b.stall(false)
	w.await("writes go on", func() bool { return a.core().Head().Offset > stalled })
	if free := 2<<20 - (stalled - a.core().link("b").acked); free < 2<<20/20 {
		t.Errorf("writes go on with %d bytes free", free)
	}
}

func TestLatencyOverrideThrottlesAfterReconnect(t *testing.T) {
	settings := &replicapb.Settings{LatencyProtection: protectionOverride, HighWrites: 10, LowWrites: 4}
	w, a, b := synchronised(t, options{settings: settings})
	w.disconnect(a, b)
	a.puts(40)
	w.runFor(time.Second)
	w.wire(a, b).cut, w.wire(a, b).perKiB = false, 3*ms
	w.await("connected", func() bool { return a.linkTo(b).Connected })
	if err := a.put(0, 0); err != errWaits {
		t.Fatalf("a write %s", word(err))
	}
	w.await("the write passes", func() bool { return a.flying == 0 })
	if lag := a.linkTo(b).LagWrites; lag > 4+1 {
		t.Errorf("it has passed %d writes behind", lag)
	}
	w.runFor(3 * time.Second)
	got := slices.DeleteFunc(a.events, func(e string) bool {
		return !strings.Contains(e, "throttled") && !strings.Contains(e, "latency")
	})
	if fmt.Sprint(got) != "[replica.latency-overridden replica.throttled replica.unthrottled]" {
		t.Errorf("events: %v", got)
	}
}

func TestLatencyInBytesAndSeconds(t *testing.T) {
	for name, settings := range map[string]*replicapb.Settings{
		"bytes":   {LatencyProtection: protectionFail, HighBytes: 50 << 10},
		"seconds": {LatencyProtection: protectionFail, HighMilliseconds: 3000},
	} {
		t.Run(name, func(t *testing.T) {
			w, a, b := synchronised(t, options{settings: settings})
			w.disconnect(a, b)
			w.runFor(time.Minute) // idle time is no lag
			a.puts(3)
			if w.runFor(3 * time.Second); word(a.put(0, 0)) != "fails" || a.linkTo(b).LagMilliseconds/1000 != 3 {
				t.Errorf("beyond the mark: %v", a.linkTo(b))
			}
		})
	}
}

func TestSynchronousFailInFlight(t *testing.T) {
	w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionFail, EveryWrite: true}})
	before := a.state().Writes
	w.wire(a, b).cutOff()
	if err := a.put(0, 0); !errors.Is(err, block.ErrIO) || a.state().Writes != before+1 {
		t.Fatalf("in flight: %v, %d writes", err, a.state().Writes-before)
	}
	if err := a.put(1, 0); !errors.Is(err, block.ErrIO) || a.state().Writes != before+1 {
		t.Fatalf("disconnected: %v, %d writes", err, a.state().Writes-before)
	}
	a.edit(func(c *replicapb.Config) { c.Members[1].Activity = stopped })
	if err := a.put(1, block.FUA); err != nil {
		t.Fatalf("after a stop: %v", err)
	}
}

// L12: a restart does not put a member back on the list.
func TestOverrideReturnsWhenCurrent(t *testing.T) {
	w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionOverride}})
	w.disconnect(a, b)
	a.puts(30)
	if err := a.outcome(a.flush); err != nil {
		t.Fatal(err)
	}
	answered := a.state().End.Offset
	a.crash(true)
	a.start()
	a.reigns()
	if l := a.linkTo(b); l.Listed || l.Unlisted != "it is disconnected" && l.Unlisted[:17] != "it is catching up" {
		t.Fatalf("after the restart: %v", l)
	}
	w.wire(a, b).cut, w.wire(a, b).perKiB = false, ms
	w.await("b is listed", func() bool { return a.core().link("b").listed })
	if has := b.state().Durable; has < answered {
		t.Errorf("UNSAFE: b is listed with %d of %d", has, answered)
	}
}

func TestSlowSecondaryStaysConnected(t *testing.T) {
	w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionOverride}})
	b.stall(true)
	if err := a.put(0, block.FUA); err != errWaits {
		t.Fatal(err)
	}
	w.runFor(6 * time.Second)
	if l := a.linkTo(b); a.flying > 0 || l.Unlisted != "it has not answered a flush in time" {
		t.Fatalf("after the time-out: %d requests wait; %v", a.flying, l)
	}
	w.runFor(2 * time.Minute)
	b.stall(false)
	w.await("b is listed", func() bool { return a.linkTo(b).Listed })
	if a.saw("replica.disconnected") {
		t.Error("the link was dropped")
	}
}

// L4: only flushes wait for the round trip, and they wait for one.
func TestOnlyFlushesWait(t *testing.T) {
	w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionFail}})
	w.wire(a, b).latency = 50 * ms
	began := w.loop.Now()
	a.puts(5)
	written := w.loop.Now()
	if err := a.outcome(a.flush); err != nil || written-began > 5*ms || (w.loop.Now()-written)/(5*ms) != 20 {
		t.Errorf("writes take %v, and the flush %v: %v", written-began, w.loop.Now()-written, err)
	}
}

// A Secondary that takes nothing while it is connected must not believe that it has all flushes.
func TestPausedSecondaryKnowsWhatItLacks(t *testing.T) {
	for _, byPrimary := range []bool{true, false} {
		t.Run(fmt.Sprint("by the Primary: ", byPrimary), func(t *testing.T) {
			w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionOverride}})
			if byPrimary {
				a.edit(func(c *replicapb.Config) { c.Members[1].Activity = paused })
			} else {
				b.table.Paused = true
				b.retable()
			}
			w.runFor(time.Second)
			if err := a.put(0, block.FUA); err != nil {
				t.Fatal(err)
			}
			w.runFor(2 * time.Second)
			if l := b.linkTo(a); l.Listed || byPrimary && l.LagBytes < 16<<10 {
				t.Error(l)
			}
		})
	}
}
