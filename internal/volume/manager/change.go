package manager

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// cause of a change, for the group's history.
type cause struct{ actor, action string }

// progress is the action of changes that histories leave out.
const progress = "progress"

func (m *Manager) causeRecord(why cause) *recordpb.Cause {
	return &recordpb.Cause{
		Time: timestamppb.New(m.Date()), Actor: why.actor, Action: why.action, Progress: why.action == progress,
	}
}

var errBehind = stale("the data path still uses space that an earlier change has freed: try again")

// An edit changes a copy of a group's records.
type edit func(next *recordpb.Group) error

// edit the group for a command. Volumes that it stops or deletes must not be in use, unless force. An edit that gives
// a volume space may be called again, when that is zeroed.
func (g *group) edit(ctx context.Context, why cause, force bool, f edit) error {
	for {
		err := g.editOnce(ctx, why, force, f)
		slow, ok := errors.AsType[*unzeroed](err)
		if !ok {
			return err
		}
		if err := g.zeroSlowly(ctx, slow); err != nil {
			return err
		}
	}
}

func (g *group) editOnce(ctx context.Context, why cause, force bool, f edit) error {
	defer g.m.Lock(&g.change)()
	unaligned := g.align(forUpkeep(ctx)) // V2
	g.m.Within(ctx, iodTimeout, func() bool { return !slices.ContainsFunc(g.Config().Disks, g.unconfirmed) })
	c, err := g.draft(f)
	if c == nil && err == nil && rehearses(ctx) {
		return errRehearsed
	}
	if c == nil {
		return err
	}
	if len(c.tables)+len(c.gone) > 0 && KindOf(unaligned) == Unavailable {
		return unaligned
	}
	if g.staleTables != nil && layout.Allocates(c.old, c.next) {
		return g.staleTables
	}
	if rehearses(ctx) {
		return rehearsalOf(ctx).end(c)
	}
	if slices.ContainsFunc(c.next.Disks, func(d *recordpb.Disk) bool { return diskByID(c.old, d.Id) == nil }) {
		g.applyScan(ctx, g.m.set.Scan(ctx), c.next) // iod needs the new ones open for the tables
		g.openDisks(ctx, c.next, iodTimeout)
	}
	// What is not served because disks are missing, and still could not be, does not hinder a change.
	c.tables = slices.DeleteFunc(c.tables, func(t *tablepb.Table) bool {
		return g.unservable[string(t.Volume)] != "" && g.blockingDisk(c.next, t.Volume) != ""
	})
	err = g.m.iod.remove(ctx, c.gone, force)
	kept := func(id []byte) bool {
		return volumeByID(c.next, id) != nil || volumeByID(c.next.Transfer.GetCargo(), id) != nil
	}
	if KindOf(err) == Lost && !slices.ContainsFunc(c.gone, kept) {
		err = nil // nobody misses the last writes of a volume that is deleted
	}
	if err == nil {
		err = g.decide(ctx, why, c)
	}
	if err != nil {
		g.realign(ctx)
		return err
	}
	if err := g.m.iod.closeDisks(ctx, removedDisks(c.old, c.next)); err != nil {
		g.m.Log.Warn("the data path still has disks that are out of the group", "group", c.next.Name, "error", err)
	}
	if g.present(ctx) != nil {
		g.alignWakeups++
	}
	return nil
}

// amend the states of copies, by the manager's own decision. It starts no volume that iod does not serve. The caller
// has g.change.
func (g *group) amend(ctx context.Context, why cause, state *iodpb.StateResponse, f func(next *recordpb.Group)) error {
	c, err := g.draft(func(next *recordpb.Group) error { f(next); g.leaveSites(next, state); return nil })
	if c == nil {
		return err
	}
	g.checkAmendment(c)
	c.tables = slices.DeleteFunc(c.tables, func(t *tablepb.Table) bool { return volumeState(state, t.Volume) == nil })
	return g.decide(ctx, why, c)
}

// A draft is a change that is valid and not decided yet.
type draft struct {
	old, next *recordpb.Group
	// tables are those that are new or have changed.
	tables []*tablepb.Table
	// gone are the identities of volumes that are no longer served.
	gone [][]byte
}

// draft applies an edit to a copy of the records, and checks the result. It returns nil if the edit changes nothing or
// is refused.
func (g *group) draft(f edit) (*draft, error) {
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
	return &draft{old, next, tables, gone}, nil
}

// decide a draft: V1.
func (g *group) decide(ctx context.Context, why cause, c *draft) error {
	if rehearses(ctx) { // no rehearsal gets here, and none ever may
		return rehearsalOf(ctx).end(c)
	}
	checkDraft(c)
	if err := g.expire(ctx, spaceNeeded, displaced(g.Config(), c.next), nil); err != nil { // new tables write maps
		return err
	}
	g.forgetZeroed(c.next)
	iod := g.m.iod
	err := iod.prepare(ctx, c.old, c.tables, layout.NewMoments(c.old, c.next)...)
	g.noteRejectedPlex(err)
	if err == nil {
		err = g.mapsWritten(ctx, c)
	}
	if err == nil {
		err = g.commit(ctx, c.next, why)
	}
	if err != nil {
		if iod.up {
			_ = iod.resume(ctx, c.tables, true) // else the hold ends at its limit
		}
		return err
	}
	if err := iod.resume(ctx, c.tables, false); err != nil {
		g.m.Log.Warn("the data path does not have the new tables yet", "group", c.next.Name, "error", err)
		g.staleTables = errBehind
		g.alignWakeups++
		return nil
	}
	for _, t := range c.tables {
		delete(g.unservable, string(t.Volume))
	}
	return nil
}

// commit until it is known whether the change is decided. A caller that has gone ends nothing halfway.
func (g *group) commit(ctx context.Context, next *recordpb.Group, why cause) error {
	g.checkCommit(next)
	next.Deleted = g.stillDeleted(next)
	g.forgetZeroed(next)
	ctx, cancel := g.m.WithTimeout(context.WithoutCancel(ctx), holdLimit)
	defer cancel()
	for pause := retryFirst; ; pause = min(2*pause, retryMost) {
		err := g.Commit(ctx, next, g.m.causeRecord(why))
		g.noticeFailures()
		if errors.Is(err, ondisk.ErrFull) && len(next.Deleted) > 0 { // their records take room, too
			next.Deleted = next.Deleted[1:]
			continue
		}
		if !errors.Is(err, diskgroup.ErrUnknown) || !g.m.Sleep(ctx, pause) {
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

// editEach returns an edit that calls f for each of some volumes. It fails if one of them has been deleted.
func editEach(volumes []*recordpb.Volume, f func(next *recordpb.Group, v *recordpb.Volume) error) edit {
	return func(next *recordpb.Group) error {
		for _, was := range volumes {
			v := volumeByID(next, was.Id)
			if v == nil {
				return notFound("volume %s was deleted meanwhile", was.Name)
			}
			if err := f(next, v); err != nil {
				return err
			}
		}
		return nil
	}
}

// upkeep is an edit by the manager's own decision. Most change nothing, and those do not disturb iod.
func (g *group) upkeep(ctx context.Context, action string, f edit) error {
	if c, err := g.draft(f); c == nil {
		return err
	}
	return g.edit(ctx, cause{"vold", action}, false, f)
}

// awaitChange that is under way. The records show its snapshots before iod serves them.
func (g *group) awaitChange() { g.m.Lock(&g.change)() }

// abandon volumes whose disks have failed: iod ends them, although it can't flush them.
func (g *group) abandon(ctx context.Context, volumes []*recordpb.Volume) error {
	for _, v := range volumes {
		g.alignWakeups++ // if the change fails, they are served again
		if err := g.m.iod.remove(ctx, [][]byte{v.Id}, true); err != nil && KindOf(err) != Lost {
			return err
		}
	}
	return nil
}
