package serviceops

import (
	"context"
	"fmt"
	"regexp"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// The replica carries half-changed data to the other site like any writes. A shield keeps that site from starting them:
// the service is frozen there, and a snapshot there has the state before (L6).

const shieldStep, restoreStep = "shield", "restore"

// shieldMark is in the reason of such a freeze, with the name of the snapshot. A freeze without it is a person's.
// docs/formats/services.md describes it; the words around it may change.
var shieldMark = regexp.MustCompile(`\[snapshot=\S+/data\.(\S+)\]`)

// shieldSnapshot is empty if the service is not shielded.
func (s *service) shieldSnapshot() string {
	if found := shieldMark.FindStringSubmatch(s.main.GetFrozenReason()); found != nil {
		return found[1]
	}
	return ""
}

func (s *service) isShielded() bool { return s.shieldSnapshot() != "" }

// mayShield refuses before the service is stopped for nothing.
func (r *run) mayShield(ctx context.Context) error {
	site := r.otherSite()
	if site == "" {
		return nil
	}
	if err := r.requireOtherSite(); err != nil {
		return err
	}
	there := r.at(site)
	if err := there.read(ctx); err != nil {
		return ofSite(site, err)
	}
	if there.info.GetFrozen() && !there.isShielded() {
		return ofSite(site, there.mayPause())
	}
	replica, err := r.replica(ctx)
	if m := memberAt(replica, site); err == nil && !(follows(m) && m.GetUsable()) {
		return failure.Conflict("the copy at site %s is not current", site).Then("see holdfast replica status")
	}
	return err
}

// addShield belongs into a pause, before the first step that changes the data.
func (r *run) addShield() {
	site := r.Remember("shielded site", r.otherSite())
	if site == "" || r.shielded != "" {
		return
	}
	r.shielded = site
	hasServed := r.decide("has served", r.isOnline())
	r.step(shieldStep, "keep site "+site+" from starting half-changed data", func(ctx context.Context) error {
		return r.shield(ctx, hasServed)
	})
}

// shield keeps the snapshot of an earlier run, which may have spoilt the data. If the service has served since, that
// snapshot lacks writes, and a new one takes its place.
func (r *run) shield(ctx context.Context, hasServed bool) error {
	there := r.at(r.shielded)
	if err := there.read(ctx); err != nil {
		return ofSite(r.shielded, err)
	}
	earlier := there.shieldSnapshot()
	if earlier == r.guard() || earlier != "" && !hasServed {
		return nil
	}
	if earlier != "" {
		r.Say("Site %s keeps the snapshot %s of an earlier operation.", r.shielded, earlier)
	}
	if err := r.awaitReplicated(ctx, r.shielded); err != nil {
		return err
	}
	has, err := there.hasSnapshot(ctx, r.guard())
	if err == nil && !has {
		q := &v1.SnapshotReplicaRequest{Group: r.name, Replica: recipe.VolumeName, Label: r.guard(), ReadOnly: true}
		err = operation.Tell(ctx, there.vold, q)
	}
	if err != nil {
		return ofSite(r.shielded, err)
	}
	mark := "[snapshot=" + r.name + "/" + snapshotVolume(r.guard()) + "]"
	q := &v1.FreezeGroupRequest{Group: r.name, Reason: "its data may be half changed; the state before is in " + mark}
	return ofSite(r.shielded, operation.Tell(ctx, there.cluster, q))
}

func (s *service) unfreeze(ctx context.Context) error {
	return operation.Tell(ctx, s.cluster, &v1.UnfreezeGroupRequest{Group: s.name})
}

// unshield follows the start, so that clients do not wait for the other site.
func (r *run) unshield(ctx context.Context) error {
	if !r.Begun(shieldStep) {
		return nil
	}
	there := r.at(r.shielded)
	err := r.awaitReplicated(ctx, r.shielded)
	if err == nil {
		err = there.read(ctx)
	}
	// An earlier run may have left its shield over spoilt data, which only a restore repairs.
	isOwn := there.shieldSnapshot() == r.guard()
	if err == nil && there.isShielded() && (isOwn || r.Done(restoreStep) && r.Begun(startStep)) {
		err = there.unfreeze(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s may stay frozen at site %s. When that has caught up, run holdfast site run %[2]s group "+
			"unfreeze %[1]s: %[3]w", r.name, r.shielded, err)
	}
	return ofSite(r.shielded, there.deleteSnapshot(ctx, r.guard()))
}
