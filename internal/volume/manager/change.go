package manager

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/zeroing"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

func (m *Manager) causeRecord(why records.Cause) *recordpb.Cause {
	return &recordpb.Cause{
		Time: timestamppb.New(m.Date()), Actor: why.Actor, Action: why.Action, Progress: why.Action == records.Progress,
	}
}

var errBehind = stale("the data path still uses space that an earlier change has freed: try again")

// mostSurprises is how often one edit may find a failed plex that nobody knew of.
const mostSurprises = 8

// Edit the group for a command. Volumes that it stops or deletes must not be in use, unless force. An edit may be
// called again: when the space that it gives a volume is zeroed, and when its tables have met a failed plex.
func (g *group) Edit(ctx context.Context, why records.Cause, force bool, f records.Edit) error {
	for surprises := 0; ; {
		err := g.EditOnce(ctx, why, force, f)
		// An idle volume has not noticed that its disk is gone. The next try begins by taking that plex out.
		if e, ok := errors.AsType[*Error](err); ok && e.Plex != nil && surprises < mostSurprises {
			surprises++
			continue
		}
		slow, ok := errors.AsType[*zeroing.Pending](err)
		if !ok {
			return err
		}
		if err := g.zeroes.Slowly(ctx, slow); err != nil {
			return err
		}
	}
}

func (g *group) EditOnce(ctx context.Context, why records.Cause, force bool, f records.Edit) error {
	defer g.m.Lock(&g.change)()
	unaligned := g.align(rehearsal.ForUpkeep(ctx)) // V2
	g.m.Within(ctx, calls.IodTimeout, func() bool { return !slices.ContainsFunc(g.Config().Disks, g.unconfirmed) })
	c, err := g.Draft(func(next *recordpb.Group) error {
		// Afterwards: what the edit zeroes must not depend on a map that is not decided yet.
		if err := f(next); err != nil {
			return err
		}
		return layout.GiveHoleMaps(g.Config(), next, g.m.NewID)
	})
	if c == nil && err == nil && rehearsal.Active(ctx) {
		return rehearsal.ErrEnded
	}
	if c == nil {
		return err
	}
	if len(c.Tables)+len(c.Gone) > 0 && KindOf(unaligned) == Unavailable {
		return unaligned
	}
	if g.staleTables != nil && layout.Allocates(c.Old, c.Next) {
		return g.staleTables
	}
	if rehearsal.Active(ctx) {
		return g.endRehearsal(rehearsal.Of(ctx), c)
	}
	if slices.ContainsFunc(c.Next.Disks, func(d *recordpb.Disk) bool { return layout.DiskByID(c.Old, d.Id) == nil }) {
		g.applyScan(ctx, g.m.set.Scan(ctx), c.Next) // iod needs the new ones open for the tables
		g.openDisks(ctx, c.Next, calls.IodTimeout)
	}
	// What is not served because disks are missing, and still could not be, does not hinder a change.
	c.Tables = slices.DeleteFunc(c.Tables, func(t *tablepb.Table) bool {
		return g.unservable[string(t.Volume)] != nil && g.blockingDisk(c.Next, t.Volume) != ""
	})
	g.changing = true
	err = g.m.iod.remove(ctx, c.Gone, force)
	kept := func(id []byte) bool {
		return layout.ByID(c.Next, id) != nil || layout.ByID(c.Next.Transfer.GetCargo(), id) != nil
	}
	if KindOf(err) == Lost && !slices.ContainsFunc(c.Gone, kept) {
		err = nil // nobody misses the last writes of a volume that is deleted
	}
	if err == nil && endsRestoreOfADevice(c) {
		g.returning = true
		defer func() { g.returning = false }()
	}
	if err == nil {
		err = g.decide(ctx, why, c)
	}
	if err != nil {
		g.realign(ctx)
	}
	g.changing = false
	g.changesEnded++
	if err != nil {
		return err
	}
	if changesHeaders(c) { // a disk counts for the next change only when its header agrees
		ctx, cancel := g.m.WithTimeout(ctx, calls.HoldLimit)
		g.Quiet(ctx)
		cancel()
	}
	if err := g.m.iod.closeDisks(ctx, g.m.ownDisks(c.Next, removedDisks(c.Old, c.Next))); err != nil {
		g.m.Log.Warn("the data path still has disks that are out of the group", "group", c.Next.Name, "error", err)
	}
	if g.present(ctx) != nil {
		g.alignWakeups++
	}
	return nil
}

func (g *group) endRehearsal(r *rehearsal.Run, c *records.Draft) error {
	ended := r.End(c)
	for _, warning := range g.zoneWarnings(c.Old, c.Next) {
		r.Say("%s", warning)
	}
	return ended
}

// changesHeaders reports whether a change raises the level, or gives a hole map to a disk that the group has.
func changesHeaders(c *records.Draft) bool {
	return c.Next.Level != c.Old.Level || slices.ContainsFunc(c.Old.Disks, func(d *recordpb.Disk) bool {
		return d.HoleMap == nil && layout.DiskByID(c.Next, d.Id).GetHoleMap() != nil
	})
}

// amend the states of copies, by the manager's own decision. It starts no volume that iod does not serve. The caller
// has g.change.
func (g *group) amend(
	ctx context.Context, why records.Cause, state *iodpb.StateResponse, f func(next *recordpb.Group),
) error {
	c, err := g.Draft(func(next *recordpb.Group) error { f(next); g.leaveSites(next, state); return nil })
	if c == nil {
		return err
	}
	g.checkAmendment(c)
	c.Tables = slices.DeleteFunc(c.Tables, func(t *tablepb.Table) bool { return state.Volume(t.Volume) == nil })
	return g.decide(ctx, why, c)
}

// Draft applies an edit to a copy of the records, and checks the result. It returns nil if the edit changes nothing or
// is refused.
func (g *group) Draft(f records.Edit) (*records.Draft, error) {
	if err := context.Cause(g.life); err != nil {
		return nil, err
	}
	old := g.Config()
	next := proto.CloneOf(old)
	if err := f(next); err != nil || proto.Equal(old, next) {
		return nil, err
	}
	layout.Yield(old, next)
	if err := layout.Change(old, next); err != nil {
		return nil, err
	}
	slices.SortFunc(next.Disks, func(a, b *recordpb.Disk) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(next.Volumes, func(a, b *recordpb.Volume) int { return strings.Compare(a.Name, b.Name) })
	if err := layout.Check(next); err != nil {
		return nil, err
	}
	tables, gone, err := difference(old, next)
	if err != nil {
		return nil, err
	}
	return &records.Draft{Old: old, Next: next, Tables: tables, Gone: gone}, nil
}

// decide a draft: V1.
func (g *group) decide(ctx context.Context, why records.Cause, c *records.Draft) error {
	if rehearsal.Active(ctx) { // no rehearsal gets here, and none ever may
		return rehearsal.Of(ctx).End(c)
	}
	checkDraft(c)
	// New tables write maps.
	if err := g.expire(ctx, spaceNeeded, records.Displaced(g.Config(), c.Next), nil); err != nil {
		return err
	}
	g.zeroes.Forget(c.Next)
	iod := g.m.iod
	err := iod.prepare(ctx, c.Old, c.Tables, layout.NewMoments(c.Old, c.Next)...)
	g.noteRejectedPlex(err)
	if err == nil {
		err = g.mapsWritten(ctx, c)
	}
	if err == nil {
		err = g.commit(ctx, c.Next, why)
	}
	if err != nil {
		if iod.up {
			_ = iod.resume(ctx, c.Tables, true) // else the hold ends at its limit
		}
		return err
	}
	if err := iod.resume(ctx, c.Tables, false); err != nil {
		g.m.Log.Warn("the data path does not have the new tables yet", "group", c.Next.Name, "error", err)
		g.staleTables = errBehind
		g.alignWakeups++
		return nil
	}
	for _, t := range c.Tables {
		delete(g.unservable, string(t.Volume))
	}
	return nil
}

// commit until it is known whether the change is decided. A caller that has gone ends nothing halfway.
func (g *group) commit(ctx context.Context, next *recordpb.Group, why records.Cause) error {
	g.checkCommit(next)
	next.Deleted = g.stillDeleted(next)
	g.zeroes.Forget(next)
	ctx, cancel := g.m.WithTimeout(context.WithoutCancel(ctx), calls.HoldLimit)
	defer cancel()
	pauses := backoff.Doubling(calls.RetryFirst, calls.RetryMost)
	for {
		err := g.Commit(ctx, next, g.m.causeRecord(why))
		g.noticeFailures()
		if errors.Is(err, ondisk.ErrFull) && len(next.Deleted) > 0 { // their records take room, too
			next.Deleted = next.Deleted[1:]
			continue
		}
		if !errors.Is(err, diskgroup.ErrUnknown) || !g.m.Sleep(ctx, pauses.Next()) {
			return err
		}
	}
}

// realign gives iod back what it gave up for a change that did not come about.
func (g *group) realign(ctx context.Context) {
	if !g.m.iod.up || g.align(ctx) != nil {
		g.alignWakeups++
	}
}

// Upkeep is an edit by the manager's own decision. Most change nothing, and those do not disturb iod.
func (g *group) Upkeep(ctx context.Context, action string, f records.Edit) error {
	if c, err := g.Draft(f); c == nil {
		return err
	}
	return g.Edit(ctx, records.ByVold(action), false, f)
}

// AwaitChange that is under way. The records show its snapshots before iod serves them.
func (g *group) AwaitChange() { g.m.Lock(&g.change)() }

// Abandon volumes whose disks have failed: iod ends them, although it can't flush them.
func (g *group) Abandon(ctx context.Context, volumes []*recordpb.Volume) error {
	for _, v := range volumes {
		g.alignWakeups++ // if the change fails, they are served again
		if err := g.m.iod.remove(ctx, [][]byte{v.Id}, true); err != nil && KindOf(err) != Lost {
			return err
		}
	}
	return nil
}
