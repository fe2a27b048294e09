package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// replaceLogAfter is how long a log may fail before a Primary gives it up by itself. Its requests wait for 30 s.
	replaceLogAfter = 3 * time.Second
	// replaceLogAgain leaves the old log a chance between two attempts: iod does not read it for a minute after one.
	replaceLogAgain = 2 * time.Minute
	// spareRingSize is what a log gets for its batches if there is no room for its whole size.
	spareRingSize = 20 << 20
)

// A renewal gives parts of a member new space. The member always gets a log with a new identity. So the one change
// that brings an empty volume also makes the member forget that it was usable.
type renewal struct {
	r Replica
	// parts get new space. They are volumes, or the log.
	parts []*recordpb.Volume
	// named are the parts that the user has named, although they are not known to have failed.
	named   []*recordpb.Volume
	disks   []string
	how     *replicapb.Renewal
	actions []string
	// moved are the volumes with their new space, as the last apply has placed them.
	moved []*recordpb.Volume
}

// parts of the member are its volumes and its log.
func (r Replica) parts() []*recordpb.Volume {
	if r.Log() == nil {
		return nil
	}
	return append(r.Bound(), r.Log())
}

// FailedParts of the member: its log and its volumes, as far as they have no copy that works.
func (r Replica) FailedParts(state *iodpb.StateResponse) []*recordpb.Volume {
	g, c := r.g, r.g.Config()
	failing := func(p *recordpb.Plex) bool {
		return records.DiskOf(c, p, func(d *recordpb.Disk) bool { return d.Failing }) != nil
	}
	onlyFailing := func(part *recordpb.Volume) bool {
		return !slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool {
			return p.State == records.PlexActive && !failing(p)
		})
	}
	failed := func(v *recordpb.Volume) bool {
		return !records.Startable(v) || g.Disks.MissingSoleDisk(c, v) != "" || g.Tables.Unservable(v.Id) != nil ||
			g.revertFault(v) != "" ||
			r.StateIn(state).GetError() != "" && slices.ContainsFunc(layout.Parts(v), onlyFailing)
	}
	return slices.DeleteFunc(r.parts(), func(v *recordpb.Volume) bool {
		return !failed(v) && (v.Tracking == nil || !failed(layout.ByID(c, v.Tracking.Log))) &&
			(v.Replica == nil || !r.StateIn(state).GetRescuable())
	})
}

// onlyLog reports whether no volume loses its content.
func (n *renewal) onlyLog() bool { return len(n.parts) == 1 && records.ContainsVolume(n.parts, n.r.id) }

// apply implements [edit].
func (n *renewal) apply(next *recordpb.Group) error {
	old := layout.ByID(next, n.r.id)
	if old == nil {
		return n.r.deleted()
	}
	n.actions = nil
	n.moved = nil
	bound := layout.Bound(next, old)
	emptied := old.Replica.Renewal.GetEmptied() // by an earlier repair
	for _, v := range bound {
		if !records.ContainsVolume(n.parts, v.Id) {
			continue
		}
		if err := n.moveVolume(next, v); err != nil {
			return err
		}
		n.moved = append(n.moved, v)
		emptied = append(emptied, v.Binding.Number)
	}
	if err := n.move(next, old, "log"); err != nil {
		return err
	}
	old.Replica.Renewal = proto.CloneOf(n.how)
	old.Replica.Renewal.Emptied = emptied
	old.Replica.Founding = false
	for _, v := range bound {
		v.Binding.Log = old.Id
	}
	return nil
}

// moveVolume to new space. Its new snapshot log knows no moment, so snapshots that read through it break.
func (n *renewal) moveVolume(next *recordpb.Group, v *recordpb.Volume) error {
	snapshots := layout.SnapshotsOf(next, v)
	if err := n.move(next, v, "volume"); err != nil || v.Tracking == nil {
		return err
	}
	for _, s := range snapshots {
		s.Snapshot.Source = v.Id
	}
	log, err := layout.NewLog(n.r.g.Space.Allocatable(next, nil), v, n.r.g.m.FreshID)
	if err != nil {
		return err
	}
	next.Volumes = append(next.Volumes, log)
	v.Tracking.Log = log.Id
	v.Tracking.Fill = nil
	return nil
}

// move a volume or the log to new space, with a new identity.
func (n *renewal) move(next *recordpb.Group, v *recordpb.Volume, kind string) error {
	g := n.r.g
	free := g.Space.Allocatable(next, nil)
	records.DropVolume(free, layout.ByID(free, v.Id))
	n.avoidDisks(free, v)
	var fresh *recordpb.Volume
	var err error
	for _, spec := range n.candidateSpecs(next, v) {
		if fresh, err = n.place(free, spec, v); err == nil {
			break
		}
	}
	if err != nil {
		return refused("%s %s of %s gets no new space: %v; add a disk with holdfast dg add-disk %s --init PATH",
			kind, v.Name, layout.Bytes(v.Length), err, next.Name)
	}
	size := layout.BlockSize(next, v)
	if v.Replica != nil {
		v.BlockSize = fresh.BlockSize
	} else if fresh.BlockSize > size {
		return refused("volume %s has blocks of %d bytes: choose a disk with such blocks, with --disk", v.Name, size)
	}
	if len(n.disks) == 0 && !slices.Equal(fresh.Rules.Disks, v.Rules.GetDisks()) {
		fresh.Rules.Disks = nil
	}
	scrub.End(next, v.Name)
	v.Id = fresh.Id
	v.Length = fresh.Length
	v.Rules = fresh.Rules
	v.Plexes = fresh.Plexes
	v.Region = fresh.Region
	v.Checksums = fresh.Checksums
	v.ReadPolicy = ""
	v.Relayout = nil
	v.Users = nil
	n.actions = append(n.actions, describeCreation(next, kind, v))
	return nil
}

// place a part in free space, which includes its own. A volume stays off the old space of all parts if it would find
// other things there than its own data.
func (n *renewal) place(free *recordpb.Group, spec layout.Spec, v *recordpb.Volume) (*recordpb.Volume, error) {
	g := n.r.g
	fresh, err := layout.Create(free, spec, g.m.FreshID)
	if err != nil || v.Replica != nil || !g.Space.ShowsLeftovers(v, fresh) {
		return fresh, err
	}
	apart := proto.CloneOf(free)
	for _, old := range n.r.Bound() {
		old = proto.CloneOf(old)
		old.Name = layout.FreeName(apart, old.Name, "old")
		apart.Volumes = append(apart.Volumes, old)
	}
	return layout.Create(apart, spec, g.m.FreshID)
}

// blank the new space of the volumes, as the last step of the edit. What they keep of their old space must stay whole
// until the change is decided.
func (n *renewal) blank(ctx context.Context, next *recordpb.Group) error {
	g := n.r.g
	for _, v := range n.moved {
		if err := g.Zeroes.Now(ctx, next, v.Name, records.Vacant(g.Config(), layout.Fresh(nil, v))); err != nil {
			return err
		}
	}
	return nil
}

// avoidDisks takes those out of a copy of the records that have failed a part. If none is known, any may have.
func (n *renewal) avoidDisks(free *recordpb.Group, v *recordpb.Volume) {
	under := slices.DeleteFunc(slices.Clone(free.Disks), func(d *recordpb.Disk) bool {
		return !layout.UsesDisk(v, d.Id)
	})
	known := slices.ContainsFunc(under, func(d *recordpb.Disk) bool { return d.Removed || d.Failing })
	suspect := !known && records.Startable(v) && records.ContainsVolume(n.parts, v.Id) &&
		!records.ContainsVolume(n.named, v.Id)
	for _, d := range under {
		d.Removed = d.Removed || (d.Failing || suspect) && len(n.disks) == 0
	}
	if len(n.disks) == 0 {
		n.r.g.Space.AvoidFull(free)
	}
}

// candidateSpecs lists ways to give a part new space, the best first: its old disks, its rules, any disks, fewer
// copies, a shorter log.
func (n *renewal) candidateSpecs(c *recordpb.Group, v *recordpb.Volume) (all []layout.Spec) {
	wish := func(length int64, rules *recordpb.Rules, disks []string) {
		rules = proto.CloneOf(rules)
		rules.Disks = disks
		all = append(all, layout.Spec{
			Name: v.Name, Length: length, Rules: rules, NoChecksums: !layout.Parts(v)[0].Checksums,
		})
	}
	rules := &recordpb.Rules{}
	proto.Merge(rules, v.Rules)
	var disks []string
	if len(n.disks) > 0 && records.ContainsVolume(n.parts, v.Id) {
		disks = n.disks
	} else {
		if len(rules.Disks) == 0 {
			wish(v.Length, rules, records.DisksUnder(c, v))
		}
		wish(v.Length, rules, rules.Disks)
	}
	wish(v.Length, rules, disks)
	for mirrors := max(rules.Mirrors, 1); mirrors > 0; mirrors-- {
		wish(v.Length, &recordpb.Rules{Mirrors: mirrors}, disks)
	}
	if n.how.Rescue != 0 {
		wish(shortLog(v), &recordpb.Rules{}, disks)
	}
	return all
}

// rescue what the log of a Primary has, so that the new one goes on with it.
func (r Replica) rescue(ctx context.Context) (token uint64, _ error) {
	if token = r.work().rescued; token != 0 {
		return token, nil
	}
	answer, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Rescue{Rescue: true}})
	return answer.GetRescue(), err
}

// rescuable reports whether iod has in memory what a Primary's failed log had.
func (r Replica) rescuable(live *replicapb.State) bool {
	return live.GetRescuable() || r.work().rescued != 0
}

// execute makes the renewal, and returns the member with its new log. The caller has Group.busy.
func (n *renewal) execute(ctx context.Context, why records.Cause) (Replica, error) {
	g, id := n.r.g, n.r.Config().GetId()
	err := g.Edit(ctx, why, true, func(next *recordpb.Group) error {
		if err := n.apply(next); err != nil {
			return err
		}
		return n.blank(ctx, next)
	})
	if err != nil {
		return n.r, err
	}
	r, ok := g.replicaWith(id)
	if !ok {
		return n.r, n.r.deleted()
	}
	g.m.Announce("replica.repaired", "replica %s has new space for %s", r,
		records.ShortList(records.VolumeNames(n.parts)))
	r.await(ctx, calls.IodTimeout, func(s *replicapb.State) bool { return s.GetRole() != 0 && !s.Starting })
	return r, nil
}

// rescuing is the renewal of a Primary's log. Its token is a stand-in until the rescue is ordered.
func rescuing() *replicapb.Renewal {
	return &replicapb.Renewal{
		Reason: "its log was replaced, and the data path ended before the new one had its writes",
		Unique: true, Rescue: 1,
	}
}

func (r Replica) replacesLog() bool {
	return layout.MemberNamed(r.Config(), r.site()).GetSettings().GetReplaceLog()
}

// noSpareLog says why replaceFailedLog would fail if the log's disks failed now, or returns "".
func (r Replica) noSpareLog() string {
	if !r.replacesLog() {
		return ""
	}
	n := &renewal{r: r, parts: []*recordpb.Volume{r.Log()}, how: rescuing()}
	if n.apply(proto.CloneOf(r.g.Config())) == nil {
		return ""
	}
	return fmt.Sprintf("no other disk has room for a new log (%s): holdfast dg add-disk %s --init PATH adds one",
		layout.Bytes(shortLog(r.Log())), r.g.Config().Name)
}

// shortLog is the least length of a log that takes the place of another one.
func shortLog(log *recordpb.Volume) int64 {
	return min(log.Length, layout.MinLog(log.Replica.Config.MapPages)+spareRingSize)
}

// replaceFailedLog of a Primary whose administrator has allowed that.
func (r Replica) replaceFailedLog(ctx context.Context, state *iodpb.StateResponse) error {
	m, work := r.g.m, r.work()
	live := r.StateIn(state)
	// A log on a full disk opens again and again, and fails at its first write. That proves nothing.
	reopens := work.replaceLogAt != 0 && (live.GetStarting() || live.GetError() != "")
	if !r.replacesLog() || !r.rescuable(live) && !reopens {
		work.replaceLogAt = 0
		return nil
	}
	if work.replaceLogAt == 0 {
		work.replaceLogAt = m.Now() + replaceLogAfter
	}
	n := &renewal{r: r, parts: r.FailedParts(state), how: rescuing()}
	if m.Now() < work.replaceLogAt || !r.rescuable(live) || r.g.busy.Held() || !n.onlyLog() {
		return calls.Transient(errors.New("its log fails, and will be replaced"))
	}
	defer m.Lock(&r.g.busy)()
	_, err := r.g.Draft(n.apply)
	if err == nil {
		work.replaceLogAt = m.Now() + replaceLogAgain
		n.how.Rescue, err = r.rescue(ctx)
	}
	if err == nil {
		_, err = n.execute(ctx, records.ByVold("replica "+r.name+" replaces its failed log"))
	}
	if err != nil {
		return fmt.Errorf("its log fails, and can't be replaced: %w", err)
	}
	return nil
}
