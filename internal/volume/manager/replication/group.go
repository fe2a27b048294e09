package replication

import (
	"context"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A Group is what a disk group keeps for its site and its replicas beside the records. Losing it loses nothing: V3.
type Group struct {
	*core.Group
	m         *Node
	snapshots *snapshotting.Group
	// busy is held by a command that changes the site or a replica. Take it before that of snapshots. The work that a
	// replica in iod waits for must not wait for this lock.
	busy fiber.Lock
	// wakeups grows whenever the background work has a reason to run.
	wakeups uint64
	// listenErr is why the site does not listen. It is nil if the site listens, or has no need to.
	listenErr error
	// members has the state of each replica, by the identity of its log.
	members map[string]*memberWork
	// protection tracks the read-only flags of the group's block devices.
	protection protection
}

// Wake makes the background work run soon. It does not wait.
func (g *Group) Wake() { g.wakeups++ }

// WakeCount grows with each call of wake, so that other background work can follow the replicas.
func (g *Group) WakeCount() uint64 { return g.wakeups }

// RescueLogs among some volumes that iod is about to end, so that a Primary can go on with a new log.
func (g *Group) RescueLogs(ctx context.Context, lost []*recordpb.Volume) {
	for _, r := range g.AllReplicas() {
		if records.ContainsVolume(lost, r.id) {
			r.work().rescued, _ = r.rescue(ctx) // a Secondary refuses
		}
	}
}

// HandleEvent takes an event of iod about a replica. It does not wait.
func (g *Group) HandleEvent(news *replicapb.News) {
	g.Wake()
	if news.Code != "" {
		g.m.Announce(news.Code, "%s", news.Text)
	}
}

// Name returns GROUP/REPLICA for the log of a replica.
func (g *Group) Name(log *recordpb.Volume) string { return g.replicaOf(log).String() }

// AnnounceRestore writes a restore into the replica's configuration, so that Secondaries hear of it before its first
// write. It is a step of the edit that begins the restore.
func (g *Group) AnnounceRestore(next *recordpb.Group, v *recordpb.Volume, state *iodpb.StateResponse) error {
	r := g.replicaOf(layout.LogOf(next, v))
	live := r.StateIn(state)
	if err := r.checkPrimary(live); err != nil {
		return err
	}
	return r.revised(live, func(*recordpb.Group, *recordpb.Volume) error { return nil })(next)
}
