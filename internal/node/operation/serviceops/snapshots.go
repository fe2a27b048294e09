package serviceops

import (
	"cmp"
	"context"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

func planSnapshot(ctx context.Context, e *operation.Env, q *v1.SnapshotServiceRequest) (*operation.Plan, error) {
	verb, done, do := "take", "taken", (*run).takeSnapshot
	if q.GetDelete() {
		verb, done, do = "delete", "deleted", (*run).deleteSnapshot
	}
	r, err := open(ctx, e, verb+" a snapshot of", q.GetName())
	if err != nil {
		return nil, err
	}
	m, err := r.mirror(ctx)
	name := cmp.Or(q.GetSnapshot(), r.stamp)
	switch exists := slices.Contains(m.snapshots(), name); {
	case err != nil:
		return nil, err
	case e.Resumed():
	case q.GetDelete() && !exists:
		return nil, failure.NotThere("snapshot", q.GetSnapshot(), m.snapshots())
	case !q.GetDelete() && exists:
		return nil, failure.Conflict("%s has a snapshot %s already", r.name, name).Then("choose another name")
	}
	r.result.Snapshot = name
	addStep := func() {
		r.step("snapshot", verb+" the snapshot "+name, r.withDisks(func(ctx context.Context) error {
			return do(r, ctx, name)
		}))
	}
	if r.decide("is online", r.isOnline()) {
		addStep()
	} else if err := r.mayPause(); err != nil {
		return nil, err
	} else {
		r.pause(addStep)
	}
	return r.concluded("snapshot %s of %s is %s", name, r.name, done)
}

func dataOnly() *v1.SnapshotSources { return &v1.SnapshotSources{Volumes: []string{recipe.VolumeName}} }

func (r *run) hasSnapshot(ctx context.Context, name string) (bool, error) {
	all, err := r.listSnapshots(ctx)
	return named.Find(all, snapshotVolume(name)) != nil, err
}

// listSnapshots asks the master, which knows them before this node's records do.
func (s *service) listSnapshots(ctx context.Context) ([]*v1.SnapshotInfo, error) {
	list, err := operation.Ask[v1.ListSnapshotsResponse](ctx, s.vold, &v1.ListSnapshotsRequest{Group: s.name})
	return list.GetSnapshots(), err
}

func (r *run) takeSnapshot(ctx context.Context, name string) error {
	if has, err := r.hasSnapshot(ctx, name); has || err != nil {
		return err
	}
	q := &v1.CreateSnapshotsRequest{Group: r.name, Sources: dataOnly(), Label: name, ReadOnly: true}
	return operation.Tell(ctx, r.vold, q)
}

func (r *run) deleteSnapshot(ctx context.Context, name string) error {
	if has, err := r.hasSnapshot(ctx, name); !has || err != nil {
		return err
	}
	q := &v1.DeleteSnapshotsRequest{Group: r.name, Snapshots: []string{snapshotVolume(name)}}
	return operation.Tell(ctx, r.vold, q)
}

// awaitRestored waits until no restore copies.
func (r *run) awaitRestored(ctx context.Context) (all []*v1.SnapshotInfo, err error) {
	err = r.Until(ctx, func() (bool, error) {
		all, err = r.listSnapshots(ctx)
		copies := func(s *v1.SnapshotInfo) bool { return s.GetState() == states.SnapshotRestoring }
		return !slices.ContainsFunc(all, copies), err
	})
	return all, err
}

// goBack restores a snapshot of the paused service. A guest's state goes back with its disk.
func (r *run) goBack(ctx context.Context, name string) error {
	if _, err := r.reach(ctx, unmounted); err != nil {
		return err
	}
	all, err := r.awaitRestored(ctx)
	if err != nil {
		return err
	}
	if err := r.topUp(ctx, name); err != nil {
		return err
	}
	q := &v1.RestoreSnapshotsRequest{Group: r.name, Snapshots: []string{snapshotVolume(name)}}
	if state := recipe.StateVolumeName + "." + name; named.Find(all, state) != nil {
		q.Snapshots = append(q.Snapshots, state)
	}
	// A guard has only spoilt data after it. Of other restores, the first attempt keeps the state before.
	q.NoUndo = name == r.guard() || r.newUndo(all) != ""
	if err := operation.Tell(ctx, r.vold, q); err != nil {
		return err
	}
	r.Show("copying the snapshot back; holdfast task list shows the progress")
	_, err = r.awaitRestored(ctx)
	return err
}

// undoPrefix begins the names that the volume manager gives to the state before a restore.
const undoPrefix = "undo-"

// newUndo names the snapshot that this run's restore has made; empty: none.
func (r *run) newUndo(all []*v1.SnapshotInfo) string {
	earlier := strings.Fields(r.Remember("earlier undos", ""))
	for _, s := range all {
		name := strings.TrimPrefix(s.GetName(), snapshotVolume(""))
		if strings.HasPrefix(name, undoPrefix) && !slices.Contains(earlier, name) {
			return name
		}
	}
	return ""
}

func planRestore(ctx context.Context, e *operation.Env, q *v1.RestoreServiceRequest) (*operation.Plan, error) {
	r, err := open(ctx, e, "restore", q.GetName())
	if err != nil {
		return nil, err
	}
	name := q.GetSnapshot()
	m, err := r.mirror(ctx)
	if err == nil && !e.Resumed() {
		err = r.mayRestore(ctx, m, name)
	}
	if err != nil {
		return nil, err
	}
	isOther := func(name string) bool { return !strings.HasPrefix(name, undoPrefix) }
	r.Remember("earlier undos", strings.Join(slices.DeleteFunc(m.snapshots(), isOther), " "))
	found, _, err := r.recipe(ctx)
	if err != nil && !operation.HasCode(err, errcode.NotFound) {
		return nil, err
	}
	r.plan.Note("What was written since %s leaves the service. It stays in a new snapshot.", name)
	err = r.pauseWithRoom(ctx, demand{snapshot: true, restores: name}, func() {
		r.addShield()
		r.step(restoreStep, "take the data back to "+name, func(ctx context.Context) error {
			return r.restore(ctx, name)
		})
		hasGrown := named.Find(m.GetVolumes(), snapshotVolume(name)).GetSize() < m.data.GetSize()
		if r.decide("has grown", hasGrown && r.storage() == recipe.Files) {
			r.addPausedGrowth(m.data.GetSize())
		}
		if r.reconfigures(found) {
			r.step("reconfigure", reconfigureTitle, func(ctx context.Context) error { return r.fitOldData(ctx, found) })
		}
	})
	if err != nil {
		return nil, err
	}
	r.plan.Conclusion = func() {
		r.result.Snapshot = r.Remember("undo", "")
		r.Conclude(r.result, "%s has the data of %s", r.name, name)
	}
	return r.plan, nil
}

func (r *run) mayRestore(ctx context.Context, m mirror, name string) error {
	if !slices.Contains(m.snapshots(), name) {
		return failure.NotThere("snapshot", name, m.snapshots())
	}
	if _, err := r.survey(ctx, "", &v1.SurveyRequest{}); err != nil {
		return err
	}
	if err := r.mayShield(ctx); err != nil {
		return err
	}
	if err := r.mayPause(); err != nil || m.GetMaster() == "" {
		return err
	}
	all, err := r.listSnapshots(ctx)
	if s := named.Find(all, snapshotVolume(name)); err == nil && s.GetState() != states.SnapshotReady {
		return failure.Conflict("snapshot %s is %s", name, s.GetState()).Then("see holdfast snapshot list")
	}
	return err
}

func (r *run) restore(ctx context.Context, name string) error {
	if err := r.goBack(ctx, name); err != nil {
		return err
	}
	all, err := r.listSnapshots(ctx)
	if err == nil {
		r.Say("To undo this: holdfast service restore %s %s", r.name, r.Remember("undo", r.newUndo(all)))
	}
	return err
}

// undoRestore of a run that ends early: nobody expects its service to have the old data then.
func (r *run) undoRestore(ctx context.Context) error {
	if !r.Begun(restoreStep) || r.Begun(startStep) {
		return nil
	}
	if _, err := r.reach(ctx, unmounted); err != nil {
		return err
	}
	all, err := r.listSnapshots(ctx)
	if err != nil || r.newUndo(all) == "" {
		return err
	}
	if err := r.goBack(ctx, r.newUndo(all)); err != nil {
		return err
	}
	r.Say("The restore is undone.")
	return nil
}

// fitOldData only warns if the recipe can't: the data matter more than a setting in them.
func (r *run) fitOldData(ctx context.Context, found *v1.Recipe) error {
	values, err := r.values(found)
	if err == nil {
		err = r.reconfigure(ctx, found, values)
	}
	if err != nil && ctx.Err() == nil && !operation.Unanswered(err) {
		r.Say("warning: the data keep their old settings: %v", err)
		return nil
	}
	return err
}
