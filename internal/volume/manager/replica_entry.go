package manager

import (
	"context"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// This file is all that the core and snapshots may use of replicas and sites. The fields of replicaWork and siteWork
// are not for them.

// replicaWork is what a group keeps for its site and its replicas beside the records. Losing it loses nothing: V3.
type replicaWork struct {
	g *group
	// busy is held by a command that changes the site or a replica. Take it before snapshotWork.busy. The work that a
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

// siteWork is what the manager keeps for the sites of all its groups.
type siteWork struct {
	m *Manager
	// listening is held during a call of Sites.Listen, so that an older list of sites cannot overtake a newer one.
	listening fiber.Lock
}

func newReplicaWork(g *group) *replicaWork { return &replicaWork{g: g} }

func newSiteWork(m *Manager) *siteWork { return &siteWork{m: m} }

// replicaCommands are the API's commands on sites, replicas and messages, and the request by which a master sets the
// read-only flags of another node's devices.
func replicaCommands(m *Manager) []command {
	return append(replicaService{m}.commands(), once(fileSystemService{m}.Protect))
}

// For the core: background work.

// run listens for other sites until the manager ends.
func (w *siteWork) run() { w.m.keepListening() }

// run does what the group's replicas in iod wait for, until the group ends.
func (w *replicaWork) run() { w.g.keepReplicas() }

// wake makes the background work run soon. It does not wait.
func (w *replicaWork) wake() { w.wakeups++ }

// wakeCount grows with each call of wake, so that other background work can follow the replicas.
func (w *replicaWork) wakeCount() uint64 { return w.wakeups }

// rescueLogs among some volumes that iod is about to end, so that a Primary can go on with a new log.
func (w *replicaWork) rescueLogs(ctx context.Context, lost []*recordpb.Volume) {
	for _, r := range w.g.allReplicas() {
		if containsVolume(lost, r.id) {
			r.work().rescued, _ = r.rescue(ctx) // a Secondary refuses
		}
	}
}

// handleEvent takes an event of iod about a replica. It does not wait.
func (w *replicaWork) handleEvent(news *replicapb.News) {
	w.wake()
	if news.Code != "" {
		w.g.m.announce(news.Code, "%s", news.Text)
	}
}

// For the core: block devices, health and scrubs.

// protectHere makes this machine's block devices read-only for a Secondary, and writable otherwise.
func (w *replicaWork) protectHere(ctx context.Context) error { return w.g.protectHere(ctx) }

// protectAll is protectHere on all nodes that use the group's volumes.
func (w *replicaWork) protectAll(ctx context.Context) error { return w.g.protectAll(ctx) }

// judge adds what replication means for the health of a volume to j. It returns why that makes the volume fail, or "".
func (w *replicaWork) judge(j *verdict, v *recordpb.Volume, state *iodpb.StateResponse) string {
	return w.g.judgeReplicated(j, v, state)
}

// mendsAfterScrub asks other sites for the blocks that a finished scrub has found damaged. It reports whether that is
// still under way. The caller holds group.scrubbing.
func (w *replicaWork) mendsAfterScrub(ctx context.Context, v *recordpb.Volume, state *iodpb.StateResponse) bool {
	return w.g.mendsAfterScrub(ctx, v, state)
}

// For the core: commands that concern other sites, too.

// growVolume does holdfast volume resize for a replicated volume or a log. The caller must not hold group.change.
func (w *replicaWork) growVolume(ctx context.Context, v *recordpb.Volume, size int64) error {
	return w.g.growReplicated(ctx, v, size)
}

// changeSet makes an edit of a volume set. The added volumes join the set's replica, if it has one. The caller must not
// hold group.change.
func (w *replicaWork) changeSet(ctx context.Context, why cause, name string, added []string, change edit) error {
	return w.g.changeSet(ctx, why, name, added, change)
}

// replaceDisk makes the edit that replaces a disk, and then repairs the replicas that have lost a part by it. It
// returns notes for the user. The caller must not hold group.change.
func (w *replicaWork) replaceDisk(
	ctx context.Context, why cause, disk *recordpb.Disk, exchange edit,
) ([]string, error) {
	return w.g.replaceDisk(ctx, why, disk, exchange)
}

// repairAdvice returns a clause on how replicated volumes get their data back after the loss of a disk, or "".
func (w *replicaWork) repairAdvice(disk *recordpb.Disk) string { return w.g.repairAdvice(disk) }

// For snapshots.

// name returns GROUP/REPLICA for the log of a replica.
func (w *replicaWork) name(log *recordpb.Volume) string { return w.g.replicaOf(log).String() }

// awaitApplied gives the Secondaries among some volumes a moment to apply their logs, before a snapshot is taken.
func (w *replicaWork) awaitApplied(ctx context.Context, volumes []*recordpb.Volume) {
	w.g.awaitApplied(ctx, volumes)
}

// lackingBlocks returns the name of a replica of some volumes that has lost blocks which its disks can still read, or
// "". A snapshot would show these blocks as good data.
func (w *replicaWork) lackingBlocks(volumes []*recordpb.Volume, state *iodpb.StateResponse) string {
	return w.g.replicaLackingBlocks(volumes, state)
}

// announceRestore writes a restore into the replica's configuration, so that Secondaries hear of it before its first
// write. It is a step of the edit that begins the restore.
func (w *replicaWork) announceRestore(next *recordpb.Group, v *recordpb.Volume, state *iodpb.StateResponse) error {
	r := w.g.replicaOf(layout.LogOf(next, v))
	live := r.stateIn(state)
	if err := r.checkPrimary(live); err != nil {
		return err
	}
	return r.revised(live, func(*recordpb.Group, *recordpb.Volume) error { return nil })(next)
}
