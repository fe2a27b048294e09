package agent

import (
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Moves of types that are handed over (docs/design/migration.md). Await on the target and migrate on the source end
// with a paused copy on each. Both say so, the planner orders one of them to receive it, and the other one discards its
// copy. The guest stands still meanwhile, so what these calls answer is reported without a monitor.

const stepReceive = statepb.MigrationStep_MIGRATION_STEP_RECEIVE

func (r *Runtime) mayAwait(x *resource) bool {
	return x.awaited() && x.g.Migration.GetHandOver() && r.actsOn(x.g) && !x.g.Frozen && x.g.Intent > x.g.voidOnline
}

func (r *Runtime) awaitsNow(x *resource) bool {
	return x.settled() && x.state == offline && x.awaitedBy != x.g.Intent && r.mayAwait(x)
}

// wasAwaited: the copy is whole, or will not come.
func (r *Runtime) wasAwaited(x *resource, now time.Duration, d Done) {
	r.settleDown(x, now)
	x.held = d.Held
	switch {
	case d.TimedOut:
		x.message = d.failure(x, Await)
	case !d.Held:
		x.message = plain(d.Err)
	}
}

// awaitBrokenOff: a part of a copy may be left. Offline discards it, and so do online and the next await.
func (r *Runtime) awaitBrokenOff(x *resource, now time.Duration) {
	r.settleDown(x, now)
	x.remains = x.g.Want == v1.Want_WANT_OFFLINE
}

// handedOver: it stands still here, and the target has all of it.
func (r *Runtime) handedOver(x *resource, now time.Duration) {
	x.message, x.held = account{}, true
	r.becomeOffline(x, now)
}

// tookOver: receive has ended. After a failure the other node still has a copy, and perhaps the disks, so only the
// planner can say what runs next.
func (r *Runtime) tookOver(x *resource, now time.Duration, d Done, intent uint64) {
	failure := d.failure(x, Receive)
	if failure.text == "" {
		x.phase, x.tries, x.due, x.deadline, x.verdict = appearing, 0, now, now, 0
		x.failure = account{}
		return
	}
	x.g.voidOnline = max(x.g.voidOnline, intent)
	x.transit, x.transitBy = v1.Transit_TRANSIT_LOST, intent
	if d.Declined {
		x.transit = v1.Transit_TRANSIT_DECLINED
	}
	r.needClean(x, now, OnlineIneffective, thenOffline, failure)
}

// inTransit is what is reported of a migration.
func (x *resource) inTransit() v1.Transit {
	g := x.g
	switch {
	case x.transit == v1.Transit_TRANSIT_UNASKED && x.state != online:
	case x.transit != 0 && x.transitBy == g.Intent:
		return x.transit
	}
	switch awaited := x.awaited() && g.Migration.GetHandOver(); {
	case x.held && (!awaited || x.awaitedBy == g.Intent):
		return v1.Transit_TRANSIT_HELD
	case awaited && x.phase == steady && x.probed &&
		(x.awaitedBy == g.Intent || g.Intent <= g.voidOnline || x.state != offline):
		return v1.Transit_TRANSIT_DECLINED
	}
	return 0
}

// recallTransit keeps what an earlier runtime has promised about an order.
func (x *resource) recallTransit(t v1.Transit) {
	switch g := x.g; t {
	case v1.Transit_TRANSIT_DECLINED, v1.Transit_TRANSIT_LOST:
		if g.Migration.GetStep() != stepReceive || g.Migration.GetHandOver() { // else that order has started it anew
			g.voidOnline = max(g.voidOnline, g.KnownIntent)
		}
		x.transit, x.transitBy = t, g.KnownIntent
	case v1.Transit_TRANSIT_UNASKED:
		g.voidOffline = max(g.voidOffline, g.KnownIntent)
		x.transit, x.transitBy = t, g.KnownIntent
	}
}

// progressed shows how far migrate is.
func (r *Runtime) progressed(x *resource, text string) {
	if x.phase == sending && x.call != 0 {
		x.message = plain(text)
		r.mark(x)
	}
	if x.call != 0 && (x.entry == Online || x.entry == Action) {
		x.progress = text
		r.mark(x)
	}
}
