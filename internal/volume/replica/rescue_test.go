package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// replaceLog by an empty one, as the volume manager does.
func (s *site) replaceLog(how *replicapb.Renewal) {
	old := s.core()
	s.volumes[0].Close(block.ErrGone)
	s.w.await("the old log has ended", func() bool { return old.ended })
	s.disks[0].Fault = nil
	s.disks[0].Garbage()
	s.table.Renewal = how
	s.reopen(0)
}

func rescueOrder() *replicapb.Order {
	return &replicapb.Order{Kind: &replicapb.Order_Rescue{Rescue: true}}
}

// The log dies at any moment under load. The judge looks for every acknowledged write in reads, and at the end.
func TestPrimarySurvivesItsLog(t *testing.T) {
	for seed := range testkit.Seeds(1, usualSeeds/4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			settings := &replicapb.Settings{ReplaceLog: true, Synchronous: replicapb.Protection(seed % 2)}
			w := newWorld(t, seed, options{sites: 3, settings: settings})
			a, working := w.sites[0], true
			a.reigns()
			a.disks[1].Latency = w.between(0, 20*ms) // the volumes lag
			w.every(ms, func() {
				if working {
					a.use()
				}
			})
			w.runFor(w.between(100*ms, 500*ms))
			w.wire(a, w.sites[2]).cutOff()
			w.runFor(w.between(0, 300*ms))
			a.disks[0].Fault = func(*block.Request) error { return block.ErrIO }
			w.await("the log has failed", func() bool { return a.state().Rescuable })
			working = seed%3 > 0
			a.replaceLog(&replicapb.Renewal{Rescue: a.must(rescueOrder()).Rescue})
			w.runFor(2 * time.Second)
			working, w.wire(a, w.sites[2]).cut = false, false
			if w.converge(); !a.leads() || a.state().Term != 1 || w.sites[1].state().Branch != nil {
				t.Errorf("it has not simply gone on: %v", a.state())
			}
			w.has("the Primary", a.raw(), w.reigns[0], w.ticks)
		})
	}
}

func TestRescueEndsWithItsProcess(t *testing.T) {
	w, a, b := synchronised(t, options{})
	a.puts(3)
	token := a.must(rescueOrder()).Rescue
	a.crash(false)
	a.disks[0].Garbage()
	a.table.Renewal = &replicapb.Renewal{Rescue: token, Reason: "its log was replaced"}
	a.start()
	if w.runFor(2 * time.Second); a.leads() || a.state().Usable {
		t.Fatalf("UNSAFE: it goes on without what its log had: %v", a.state())
	}
	b.must(takeover(false))
	w.converge()
}

func TestRescueEndsWhenTheOldLogGoesOn(t *testing.T) {
	w, a, _ := synchronised(t, options{})
	token := a.must(rescueOrder()).Rescue
	w.runFor(rescuePatience + 2*time.Second)
	a.puts(3)
	a.replaceLog(&replicapb.Renewal{Rescue: token, Reason: "its log was replaced"})
	if w.runFor(2 * time.Second); a.leads() {
		t.Fatal("UNSAFE: it has gone back to an older state")
	}
}

func TestRenewedMemberForgetsItsSeed(t *testing.T) {
	w, a, b := synchronised(t, options{})
	b.disks[1].Garbage()
	logformat.MemberIn(b.table.Config, "b").Seed = a.state().End
	b.replaceLog(&replicapb.Renewal{Reason: "a volume was replaced"})
	w.converge()
}
