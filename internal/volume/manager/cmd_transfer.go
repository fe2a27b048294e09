package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

var transferVerbs = map[v1.TransferKind]string{
	v1.TransferKind_TRANSFER_KIND_MOVE:  "dg move",
	v1.TransferKind_TRANSFER_KIND_SPLIT: "dg split",
	v1.TransferKind_TRANSFER_KIND_JOIN:  "dg join",
}

func (s moveService) Transfer(ctx context.Context, q *v1.TransferRequest) (*v1.TransferResponse, error) {
	defer s.Lock(&s.admin)()
	source, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	t, target, err := s.planTransfer(ctx, source, q)
	if err != nil || q.DryRun {
		return manifest(t.GetCargo()), err
	}
	why := records.ByCaller(ctx, strings.Join(append([]string{transferVerbs[q.Kind], q.Group, q.Target}, q.Objects...),
		" "))
	if target != nil { // T1
		err = target.Edit(ctx, why, false, func(next *recordpb.Group) error {
			next.Transfer = proto.CloneOf(t)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	refusal := source.Edit(ctx, why, false, func(next *recordpb.Group) error { // T2
		if source.staleTables != nil { // the target would not know that free space is still in use
			return source.staleTables
		}
		cargo, err := source.unload(next, q)
		if err == nil && !withinPlan(manifest(cargo), manifest(t.Cargo)) {
			return stale("disk group %s has changed meanwhile: try again", next.Name)
		}
		next.Transfer = proto.CloneOf(t)
		next.Transfer.Cargo = cargo
		return err
	})
	if err := (transfer{m: s.Manager, Transfer: t, why: why}).conclude(); err != nil && refusal == nil {
		return nil, refused("the transfer is decided, and vold completes it when it can: %v", err)
	}
	return manifest(t.Cargo), refusal
}

// planTransfer checks all that can be known before anything changes. The target is nil if it is to be created.
func (s moveService) planTransfer(
	ctx context.Context, source *group, q *v1.TransferRequest,
) (t *recordpb.Transfer, target *group, err error) {
	scan := s.set.Scan(ctx)
	c := source.Config()
	source.applyScan(ctx, scan, c)
	t = &recordpb.Transfer{
		Id: s.newID(), Source: c.Id, SourceName: c.Name, Target: s.newID(), TargetName: q.Target,
		Split: q.Kind == v1.TransferKind_TRANSFER_KIND_SPLIT, Join: q.Kind == v1.TransferKind_TRANSFER_KIND_JOIN,
	}
	if transferVerbs[q.Kind] == "" || t.Join && len(q.Objects) > 0 {
		return nil, nil, invalid("a transfer must be a move, a split or a join, and a join takes no list of objects")
	}
	if t.Cargo, err = source.unload(proto.CloneOf(c), q); err != nil {
		return nil, nil, err
	}
	if err := source.CheckNoClusterFS(ctx, t.Cargo.Volumes...); err != nil {
		return nil, nil, err
	}
	shared, _ := s.cluster.sharedGroup(ctx, q.Target) // without clusterd no shared group changes
	target = s.lookup(q.Target)
	switch {
	case t.Split:
		if f, _ := scan.Find(q.Target); f != nil || target != nil || shared != nil {
			return nil, nil, refused("there is a disk group %s already: choose another name, or use holdfast dg move",
				q.Target)
		}
		return t, nil, layout.CheckName("group", q.Target)
	case target == nil && s.cluster.OtherMaster(shared) != nil:
		return nil, nil, refused("one node must have both groups: holdfast dg master %s --to %s",
			q.Target, s.cluster.Node())
	case target == nil:
		return nil, nil, s.noGroup(q.Target)
	case target == source:
		return nil, nil, invalid("source and target are the same disk group")
	case target.Shared() != source.Shared():
		return nil, nil, refused("only one of the groups is shared: deport the other, and import it with --shared")
	}
	to := target.Config()
	t.Target = to.Id
	t.TargetName = to.Name
	return t, target, cmp.Or(checkNoTransfer(to), records.NeedLevel(to, c.Level, transferVerbs[q.Kind]),
		layout.Fits(to, t.Cargo))
}

// unload from a copy of the group's records what a request names.
func (g *group) unload(next *recordpb.Group, q *v1.TransferRequest) (cargo *recordpb.Group, err error) {
	if err := cmp.Or(checkNoTransfer(next), records.NeedLevel(next, 2, transferVerbs[q.Kind])); err != nil {
		return nil, err
	}
	if q.Kind == v1.TransferKind_TRANSFER_KIND_JOIN {
		if err := layout.Portable(next, func(*recordpb.Volume) bool { return true }); err != nil {
			return nil, err
		}
		if peers := next.Site.GetPeers(); len(peers) > 0 {
			return nil, refused("group %s is paired with site %s: holdfast replica unpair %[1]s %[2]s first",
				next.Name, peers[0].Name)
		}
		cargo = layout.UnloadAll(next)
	} else if cargo, err = layout.Unload(next, q.Objects, q.Expand); err != nil || q.DryRun {
		return cargo, err
	}
	for _, d := range cargo.Disks {
		if d.Removed || g.Missing(d.Id) || g.Standing(ondisk.IDOf(d.Id)).Err != nil {
			return nil, refused("%s: bring it back, or replace it with holdfast dg replace-disk", g.diskProblem(d))
		}
	}
	for _, v := range cargo.Volumes {
		if v.Attached || len(v.Users) > 0 {
			return nil, refused("volume %s has a block device by this group's name: holdfast volume detach %s/%[1]s "+
				"first", v.Name, next.Name)
		}
	}
	return cargo, nil
}

func manifest(cargo *recordpb.Group) *v1.TransferResponse {
	m := &v1.TransferResponse{}
	for _, d := range cargo.GetDisks() {
		m.Disks = append(m.Disks, d.Name)
	}
	for _, v := range cargo.GetVolumes() {
		m.Volumes = append(m.Volumes, v.Name)
	}
	for _, set := range cargo.GetVolumeSets() {
		m.VolumeSets = append(m.VolumeSets, set.Name)
	}
	return m
}

// withinPlan reports whether the same disks move as planned, with no name that the target has not reserved. A log may
// have gone by itself.
func withinPlan(now, planned *v1.TransferResponse) bool {
	fresh := func(name string) bool { return !slices.Contains(planned.Volumes, name) }
	return slices.Equal(now.Disks, planned.Disks) && slices.Equal(now.VolumeSets, planned.VolumeSets) &&
		!slices.ContainsFunc(now.Volumes, fresh)
}

// checkNoTransfer refuses a group that is in the middle of a transfer.
func checkNoTransfer(c *recordpb.Group) error {
	t := c.Transfer
	if t == nil {
		return nil
	}
	return refused("disks %s are on their way from group %s to %s: holdfast dg recover %s",
		strings.Join(manifest(t.Cargo).Disks, ", "), t.SourceName, t.TargetName, c.Name)
}

func (s moveService) RecoverTransfer(
	ctx context.Context, q *v1.RecoverTransferRequest,
) (*v1.RecoverTransferResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	why := records.ByCaller(ctx, "dg recover "+q.Group)
	if q.Force {
		why.Action += " --force"
	}
	if err := g.resumeTransfer(why, q.Force); err != nil {
		return nil, fmt.Errorf("the transfer can't go on: %w", err)
	}
	return &v1.RecoverTransferResponse{}, nil
}
