package engine

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// While a cluster has no quorum, a person may take its global groups over at another site. So a leader that has been
// without its lease has the tickets doubted before it plans (E9). Nothing global then starts until the other sites have
// confirmed them.

// doubtFollows is how long a follower leaves that to its leader.
const doubtFollows = 2 * time.Second

type doubt struct {
	// owed: this node has been without its lease, and no leader is known to have judged that.
	owed bool
	// followsSince is when it began to follow a leader under a lease; 0: it does not.
	followsSince time.Duration
}

// settleDoubt says whether this node may plan.
func (e *Engine) settleDoubt() bool {
	d := &e.groups.doubt
	held := e.guard.lease.GetHeld()
	d.owed = d.owed || e.guard.lease != nil && !held
	follows := held && !e.IsLeader() && e.Leader() != ""
	switch {
	case !follows:
		d.followsSince = 0
	case d.followsSince == 0:
		d.followsSince = e.now
	case e.now >= d.followsSince+doubtFollows:
		d.owed = false
	}
	if len(e.s.GetSites().GetTickets()) == 0 {
		// It may not have applied the first ticket yet.
		d.owed = d.owed && !(held && e.groups.caughtUp)
		return true
	}
	if d.owed && held && e.IsLeader() && !e.waiting.has("doubt") {
		change := &statepb.ChangeSites{What: &statepb.ChangeSites_Doubt{Doubt: true}}
		e.submit(&proposal{
			key: "doubt", asLeader: true, done: func(state.Outcome) { d.owed = false },
			command: &statepb.Command{Change: &statepb.Command_ChangeSites{ChangeSites: change}},
		})
	}
	return !d.owed && e.guard.lease != nil
}
