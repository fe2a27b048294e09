package snapshotting

import (
	"context"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A Group is what a disk group keeps for its snapshots beside the records. Losing it loses nothing: V3.
type Group struct {
	*core.Group
	m        *Node
	replicas Replicas
	// busy is held while snapshots change, which can take several changes of the group. Take it before the lock for
	// changes.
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

// Wake makes the background work run soon. It does not wait.
func (g *Group) Wake() { g.wakeups++ }

// AwaitsReplay reports whether a snapshot must stay hidden until its file system's log is replayed. It does not wait.
func (g *Group) AwaitsReplay(v *recordpb.Volume) bool {
	return records.ContainsID(g.replaying, v.Id) && !v.ReadOnly
}

// Delete does holdfast volume delete for a snapshot. The caller must not hold the lock for changes.
func (g *Group) Delete(ctx context.Context, v *recordpb.Volume, force bool) error {
	q := &v1.DeleteSnapshotsRequest{Group: g.Config().Name, Snapshots: []string{v.Name}, Force: force}
	_, err := g.m.Delete(ctx, q)
	return err
}

// Hold keeps all others from changing the group's snapshots. An edit must not call it.
func (g *Group) Hold() (release func()) { return g.m.Lock(&g.busy) }

// Replicas of the same group have a say in the snapshots of their volumes.
type Replicas interface {
	// Name returns GROUP/REPLICA for the log of a replica.
	Name(log *recordpb.Volume) string
	// AwaitApplied gives the Secondaries among some volumes a moment to apply their logs.
	AwaitApplied(ctx context.Context, volumes []*recordpb.Volume)
	// LackingBlocks names a replica whose lost blocks a snapshot would show as good data, or returns "".
	LackingBlocks(volumes []*recordpb.Volume, state *iodpb.StateResponse) string
	// AnnounceRestore to the Secondaries, as a step of the edit that begins it.
	AnnounceRestore(next *recordpb.Group, v *recordpb.Volume, state *iodpb.StateResponse) error
}

// Consult these replicas from now on. They are made later, since they take snapshots themselves.
func (g *Group) Consult(r Replicas) { g.replicas = r }
