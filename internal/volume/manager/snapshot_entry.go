package manager

import (
	"context"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// This file is all that the core may use of snapshots. The fields of snapshotWork are not for the core.

// snapshotWork is what a group keeps for its snapshots beside the records. Losing it loses nothing: V3.
type snapshotWork struct {
	g *group
	// busy is held while snapshots change, which can take several changes of the group. Take it before group.change.
	busy fiber.Lock
	// wakeups grows whenever the background work has a reason to run.
	wakeups uint64
	// failures has the last failure of each schedule, by its name, until the schedule succeeds.
	failures map[string]scheduleFailure
	// undecided is true for a schedule, by its name, whose old snapshots wait until their states are known.
	undecided map[string]bool
	// sparse says since when each cache has been mostly empty, by its identity.
	sparse map[string]time.Duration
	// replaying are read-only snapshots that stay writable until their file system's log is replayed. Users must not
	// get them meanwhile.
	replaying [][]byte
}

func newSnapshotWork(g *group) *snapshotWork {
	return &snapshotWork{
		g: g, failures: map[string]scheduleFailure{}, undecided: map[string]bool{}, sparse: map[string]time.Duration{},
	}
}

// snapshotCommands are the API's commands on snapshots, caches and schedules.
func snapshotCommands(m *Manager) []command { return snapshotService{m}.commands() }

// run does the background work until the group ends: it resizes caches, follows schedules and finishes copies.
func (w *snapshotWork) run() { w.g.keepSnapshots() }

// wake makes the background work run soon. It does not wait.
func (w *snapshotWork) wake() { w.wakeups++ }

// awaitsReplay reports whether a snapshot must stay hidden until its file system's log is replayed. It does not wait.
func (w *snapshotWork) awaitsReplay(v *recordpb.Volume) bool {
	return containsID(w.replaying, v.Id) && !v.ReadOnly
}

// judge adds what snapshots mean for the health of a volume to j. It returns why they make the volume fail, or "".
func (w *snapshotWork) judge(j *verdict, v *recordpb.Volume, state *iodpb.StateResponse) string {
	return w.g.judgeSnapshots(j, v, state)
}

// fillTaskObstacle returns why the fill, restore or reattachment of a volume is stuck, or "".
func fillTaskObstacle(c *recordpb.Group, v *recordpb.Volume, live *iodpb.VolumeState) string {
	return fillObstacle(c, v, live)
}

// startVolume starts a volume together with its snapshot log, as a step of an edit. The caller holds group.change.
func (w *snapshotWork) startVolume(ctx context.Context, next *recordpb.Group, v *recordpb.Volume, force bool) error {
	return w.g.startWithLog(ctx, next, v, force)
}

// trackGrowth keeps the zeroed space that a volume gains out of diffs, as a step of an edit. The caller holds
// group.change.
func (w *snapshotWork) trackGrowth(ctx context.Context, old, grown *recordpb.Volume) {
	w.g.trackGrowth(ctx, old, grown)
}

// shrinkCache does holdfast volume resize for a cache that gets smaller. The caller must not hold group.change.
func (w *snapshotWork) shrinkCache(ctx context.Context, cache *recordpb.Volume, length int64) error {
	return w.g.shrinkCache(ctx, cache, length)
}

// delete does holdfast volume delete for a snapshot. The caller must not hold group.change.
func (w *snapshotWork) delete(ctx context.Context, v *recordpb.Volume, force bool) error {
	q := &v1.DeleteSnapshotsRequest{Group: w.g.Config().Name, Snapshots: []string{v.Name}, Force: force}
	_, err := snapshotService{w.g.m}.Delete(ctx, q)
	return err
}
