package agent

import (
	"cmp"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Moves of what goes on running. The planner has the target await it, the source send it, and, once it has gone there, the
// target receive it. What migrate says of itself does not count: hypervisors have answered with an error when the guest had
// moved. Monitors on both nodes tell where it is.

// adrift: nobody here decides whether the group shall run. Nothing is started, stopped or cleaned, and faults are only shown.
func (g *group) adrift() bool {
	switch g.Migration.GetStep() {
	case statepb.MigrationStep_MIGRATION_STEP_AWAIT, statepb.MigrationStep_MIGRATION_STEP_SEND,
		statepb.MigrationStep_MIGRATION_STEP_SENT, statepb.MigrationStep_MIGRATION_STEP_SEEK:
		return true
	}
	return false
}

// migrates: it is moved while it runs, others of its group stay as they are.
func (x *resource) migrates(step statepb.MigrationStep) bool {
	return x.g.Migration.GetStep() == step && x.managed() && x.stoppable() && x.typ.GetMigrate()
}

// awaited: it may come from another node at any moment.
func (x *resource) awaited() bool { return x.migrates(statepb.MigrationStep_MIGRATION_STEP_AWAIT) }

// unreceived: it may have come, and is not looked after yet. That begins under a lease only. What guard has stopped since is gone.
func (x *resource) unreceived() bool {
	return x.migrates(statepb.MigrationStep_MIGRATION_STEP_RECEIVE) && x.receivedBy != x.g.Intent && x.g.Intent > x.g.voidOnline
}

// toSend: the newest order says to move it, and is in force.
func (x *resource) toSend() bool {
	return x.migrates(statepb.MigrationStep_MIGRATION_STEP_SEND) && !x.g.Migration.GetCancelled() &&
		x.g.Intent > x.g.voidOnline
}

func (r *Runtime) maySend(x *resource) bool { return x.toSend() && r.actsOn(x.g) && !x.g.Frozen }

// unsent: it is to be moved, and migrate has yet to be called, after a monitor that is under way for example.
func (x *resource) unsent() bool {
	return x.settled() && x.state == online && x.sentBy != x.g.Intent && x.toSend()
}

func (r *Runtime) sendsNow(x *resource) bool { return x.unsent() && r.maySend(x) }

func (r *Runtime) receivesNow(x *resource) bool {
	return x.settled() && (x.state == online || x.state == offline) && x.unreceived() && r.mayStart(x)
}

// wasSent: migrate has ended. If it failed, it has most likely stayed, and nobody has to wait for it to go.
func (r *Runtime) wasSent(x *resource, now, wait time.Duration, failure account) {
	x.phase, x.tries, x.due, x.failure = sent, 0, now, failure
	if x.deadline = now; failure.text == "" {
		x.due = after(now, max(0, wait))
		x.deadline = after(x.due, times(x.limits.migrateWait, x.limits.monitorInterval))
	}
}

// monitoredSent waits as long as nobody can tell: what may run on either node is started and stopped on none.
func (r *Runtime) monitoredSent(x *resource, now time.Duration, found v1.ResourceState) {
	switch {
	case found == offline:
		x.probed, x.message = true, account{}
		r.becomeOffline(x, now)
	case found != unknown && now >= x.deadline:
		x.probed, x.message = true, cmp.Or(x.failure, plain("migrate had no effect")).during("it stays here")
		r.becomeOnline(x, now) // if it is broken, the next monitor says so
		if found == faulted {
			r.look(x, now)
		}
	default:
		r.lookAgainSoon(x, now)
	}
}

// wasReceived: it has to show up, or is cleaned and started anew.
func (r *Runtime) wasReceived(x *resource, now time.Duration, failure account) {
	x.phase, x.tries, x.due, x.failure, x.verdict = appearing, 0, now, failure, 0
	if x.deadline = now; failure.text == "" {
		x.deadline = after(now, times(x.limits.migrateWait, x.limits.monitorInterval))
		x.failure = plain("it has not come from " + x.g.Migration.GetPeer())
	}
}

// noteMissedArrival tells the planner that a start takes the place of what was to arrive. The source can't tell: to its
// monitor, a guest that has crashed on the way has gone like any other.
func (x *resource) noteMissedArrival() {
	if x.migrates(stepReceive) && !x.g.Migration.GetHandOver() && !x.restarting {
		x.transit, x.transitBy = v1.Transit_TRANSIT_LOST, x.g.Intent
	}
}

// local: stop and clean are only about this node, as Pacemaker calls them on both after a migration. A script may ask a manager
// that knows the guest wherever it runs, and would stop it there.
func (x *resource) local() bool {
	return x.typ.GetOcf() != nil || x.typ.GetBundled() || x.typ.GetHandOver()
}

// landed: another order than that of a migration counts from now on. Where it was awaited something may have come, whole or
// in part: nobody knows before it has been looked at, and what is not online is cleaned.
func (r *Runtime) landed(now time.Duration, g *group, before statepb.MigrationStep) {
	for _, x := range g.resources {
		if !x.managed() || !x.stoppable() || !x.typ.GetMigrate() || x.adminWait != 0 {
			continue
		}
		switch {
		case before == statepb.MigrationStep_MIGRATION_STEP_SENT:
			x.remains = g.Want == v1.Want_WANT_OFFLINE && x.local()
		case before != statepb.MigrationStep_MIGRATION_STEP_AWAIT || x.phase != steady || x.uncleaned:
		case x.typ.GetHandOver():
			x.remains = g.Want == v1.Want_WANT_OFFLINE // nothing can have begun to run
		case g.Migration.GetStep() != statepb.MigrationStep_MIGRATION_STEP_RECEIVE && !g.adrift():
			r.breakOff(x, now)
			x.leftover = x.local()
		}
	}
}

// recallMigration: the runtime was started anew while the resource was moved, or awaited. Migrate is not called again.
func (r *Runtime) recallMigration(x *resource) {
	if x.g.Migration.GetStep() == statepb.MigrationStep_MIGRATION_STEP_SEND {
		x.phase, x.sentBy, x.failure = sent, x.g.Intent, plain("the engine has restarted meanwhile")
		return
	}
	if x.g.Migration.GetHandOver() && (x.g.adrift() || x.g.Migration.GetStep() == stepReceive) {
		x.awaitedBy = x.g.KnownIntent
		return // a copy that is held must not be cleaned
	}
	x.leftover = x.leftover || x.local()
}

// seek has what may have been moved by hand looked at, before the order is confirmed.
func (r *Runtime) seek(now time.Duration, g *group) {
	for _, x := range g.resources {
		if x.migrates(statepb.MigrationStep_MIGRATION_STEP_SEEK) && x.adminWait == 0 && x.phase == steady {
			if x.call != 0 && x.entry == Monitor {
				r.dropCall(x) // it may have looked already
			}
			x.heard = false
			r.count(x)
			r.look(x, now)
		}
	}
}

// cameUnasked: what can be moved was offline, and runs. The order that took it offline is not about this guest, which
// may be the only one: the planner decides.
func (x *resource) cameUnasked() {
	g := x.g
	if x.state == offline && x.typ.GetMigrate() && g.Want == v1.Want_WANT_OFFLINE && g.KnownIntent == g.Intent &&
		x.want == v1.Want_WANT_OFFLINE && g.onlyMoves(x) {
		g.voidOffline = max(g.voidOffline, g.Intent)
		x.transit, x.transitBy = v1.Transit_TRANSIT_UNASKED, g.Intent
	}
}

// onlyMoves: nothing else of the group is brought online and offline with x.
func (g *group) onlyMoves(x *resource) bool {
	return !slices.ContainsFunc(g.resources, func(o *resource) bool { return o != x && o.managed() && o.stoppable() })
}
