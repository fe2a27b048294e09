package replica

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// rival has a site take over provisionally. Both write, and then they meet.
func rival(old, next *site) *replicapb.Conflict {
	w := old.w
	w.disconnect(old, next)
	next.must(takeoverWith(&replicapb.Takeover{Provisional: true}))
	next.reigns()
	old.puts(2)
	next.puts(5)
	w.wire(old, next).cut = false
	if w.runFor(3 * time.Second); !old.leads() || !next.leads() {
		w.t.Fatal("UNSAFE: a site has lost before anybody has chosen")
	}
	ours, theirs := next.linkTo(old).Conflict, old.linkTo(next).Conflict
	if ours.GetId() != theirs.GetId() || ours.Ours.Changed != 5*16<<10 || ours.Theirs.Changed != 2*16<<10 {
		w.t.Fatalf("they describe the conflict as %v and %v", ours, theirs)
	}
	return ours
}

func elect(c *replicapb.Conflict) *replicapb.Order {
	return takeoverWith(&replicapb.Takeover{Force: true, Conflict: c.Id})
}

func TestElection(t *testing.T) {
	for winner := range 2 {
		w, a, b := synchronised(t, options{})
		b.refuses(takeoverWith(&replicapb.Takeover{Provisional: true}), "still connected")
		first := rival(a, b)
		won, lost := w.sites[winner], w.sites[1-winner]
		branch := lost.reign
		won.must(elect(first))
		if w.converge(); !won.leads() || won.state().Provisional {
			t.Fatalf("the winner: %v", won.state())
		}
		w.has("the loser's snapshots", lost.snapshots[lost.state().Branch.GetLabel()], branch, w.ticks)
		lost.refuses(elect(first), "has no conflict")

		won.open()
		won.reigns()
		lost.open()
		rival(won, lost)
		if _, err := won.order(elect(first)); err == nil {
			t.Fatal("UNSAFE: a repeated order decides a later conflict")
		}
	}
}
