package snapshotting

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// StartVolume starts a volume together with its snapshot log, as a step of an edit. The caller holds the lock for
// changes. If force makes it go on from an older copy or without its log, its content changes, and no map says where.
// So it gets a new log, which knows no moment: snapshots that read through it break, and for the others everything has
// changed.
func (g *Group) StartVolume(ctx context.Context, next *recordpb.Group, v *recordpb.Volume, force bool) error {
	if v.Log && force {
		return refused("an older copy of log %s would undo later writes: start its volume with --force", v.Name)
	}
	if log := layout.LogOf(next, v); log != nil && force {
		if err := g.StartVolume(ctx, next, v, false); err != nil {
			return refused("volume %s belongs to replica %s, whose other sites would not know of an older copy: "+
				"run holdfast replica repair %[2]s, or holdfast replica delete %[2]s --force --abandon first",
				v.Name, g.replicas.Name(log))
		}
		state, err := g.m.Iod.State(ctx)
		if err == nil && state.Volume(v.Id).GetSnapshots().GetError() != "" {
			return refused("volume %s belongs to replica %s, whose other sites would not know that it has lost "+
				"writes: run holdfast replica repair %[2]s %[1]s, or holdfast replica delete %[2]s "+
				"--force --abandon first",
				v.Name, g.replicas.Name(log))
		}
		return err
	}
	whole := g.Tables.StartVolume(next, v, false) == nil
	if !whole && v.Cache != nil && len(layout.Cached(next, v)) > 0 {
		return refused("cache %s has no complete copy here, and an older one would give its snapshots wrong blocks. "+
			"Bring back the disks that are missing (holdfast disk list), or delete these: %s",
			v.Name, records.ShortList(records.VolumeNames(layout.Cached(next, v))))
	}
	if err := g.Tables.StartVolume(next, v, force); err != nil {
		return err
	}
	if !whole {
		if err := g.startAfresh(ctx, v); err != nil {
			return err
		}
	}
	if v.Tracking == nil {
		return nil
	}
	logged := g.Tables.StartVolume(next, layout.ByID(next, v.Tracking.Log), false) == nil
	switch {
	case !force && logged:
		return nil
	case !force:
		return refused("the log of volume %s has no complete copy here. Bring back the disks that are missing "+
			"(holdfast disk list), or give up its last writes and its snapshots with --force", v.Name)
	}
	state, err := g.m.Iod.State(ctx)
	if err != nil || whole && logged && state.Volume(v.Id).GetSnapshots().GetError() == "" {
		return err
	}
	if records.FillKind(v) == "restore" {
		original := layout.ByID(next, layout.Original(v.Tracking.Fill))
		return refused("volume %s is being restored: holdfast snapshot delete %s/%s --force gives that up%s",
			v.Name, next.Name, original.GetName(), keepAdvice(next, original))
	}
	v.Torn = v.Torn || v.Snapshot != nil // it may no longer show its moment
	if err := g.renewLog(next, v); err != nil {
		return err
	}
	return g.Tables.Abandon(ctx, []*recordpb.Volume{v}) // iod changes the log only of a volume that it does not serve
}

// renewLog gives a volume a log that knows no moment, or none if nothing needs one.
func (g *Group) renewLog(next *recordpb.Group, v *recordpb.Volume) error {
	if v.Tracking.Fill == nil && len(layout.Moments(next, v)) == 0 {
		v.Tracking = nil
		return nil
	}
	log, err := layout.NewLog(g.Space.Allocatable(next, nil), v, g.m.FreshID)
	if err != nil {
		return fmt.Errorf("%w; without snapshots it needs none", err)
	}
	next.Volumes = append(next.Volumes, log)
	v.Tracking.Log = log.Id
	return nil
}

// startAfresh has iod end a volume that is to go on from a copy which iod knows to be incomplete. It would refuse that.
func (g *Group) startAfresh(ctx context.Context, v *recordpb.Volume) error {
	state, err := g.m.Iod.State(ctx)
	if err != nil {
		return err
	}
	for _, part := range layout.Parts(v) {
		for _, live := range state.Volume(v.Id).Mirror(part.Id).GetPlexes() {
			chosen := func(p *recordpb.Plex) bool { return p.Number == live.Number && p.State == records.PlexActive }
			if live.Missing > 0 && slices.ContainsFunc(part.Plexes, chosen) {
				return g.Tables.Abandon(ctx, []*recordpb.Volume{v})
			}
		}
	}
	return nil
}
