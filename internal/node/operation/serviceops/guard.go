package serviceops

// A guard is the snapshot before work that a crash would spoil, such as pg_upgrade or resize2fs (L4).

import (
	"context"
	"fmt"
)

// guardedStep is the name of that work. A run has at most one such step, within its pause.
const guardedStep = "guarded"

// guard names the snapshot. No other run's has the same name.
func (r *run) guard() string { return "before-" + r.stamp + "-" + r.ID()[max(0, len(r.ID())-4):] }

// undoAttempt takes the data back to the guard if an attempt has left one.
func (r *run) undoAttempt(ctx context.Context) error {
	if _, err := r.reach(ctx, unmounted); err != nil {
		return err
	}
	if has, err := r.hasSnapshot(ctx, r.guard()); !has || err != nil {
		return err
	}
	return r.goBack(ctx, r.guard())
}

// undoGuarded work, unless the service may have run on its result. A growth that is complete stays.
func (r *run) undoGuarded(ctx context.Context) error {
	if !r.Begun(guardedStep) || r.Begun(startStep) || r.Done(guardedStep) && !r.converts {
		return nil
	}
	if err := r.undoAttempt(ctx); err != nil {
		return fmt.Errorf("%s stays stopped, since its data may be half changed: %w. Before you start it, run "+
			"holdfast service restore %[1]s %[3]s", r.name, err, r.guard())
	}
	r.Say("The change of the data is undone.")
	if err := r.deleteSnapshot(ctx, r.guard()); err != nil {
		r.Say("The snapshot %s stays: %v", r.guard(), err)
	}
	return nil
}
