package snapshotting

import (
	"context"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/freezing"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A FreezePolicy says what becomes of snapshots whose sources can't be frozen.
type FreezePolicy uint8

const (
	// FreezeOrFail is for a command, whose caller can decide.
	FreezeOrFail FreezePolicy = iota
	// freezeIfPossible is for a schedule: the state after a power cut is better than none.
	freezeIfPossible
)

// WhileFrozen takes snapshots of some volumes. take is told which of them have a log to be replayed.
func (g *Group) WhileFrozen(
	ctx context.Context, all []*recordpb.Volume, p FreezePolicy, take func(unreplayed []string) error,
) (freezing.ThawFaults, error) {
	warn := func(why any) {
		g.m.Announce("snapshot.unfrozen", "snapshots of %s in group %s are as after a power cut: %v",
			records.ShortList(records.VolumeNames(all)), g.Config().Name, why)
	}
	f, unfrozen := freezing.Begin(ctx, g.Group, all, false)
	if unfrozen != nil && p == FreezeOrFail {
		return nil, refused("no snapshot was taken, because the freeze has failed: %v. With --no-freeze you get "+
			"the state as after a power cut", unfrozen)
	}
	if f == nil {
		f = &freezing.Freeze{}
	}
	err := take(f.Unreplayed)
	if f.Holds() {
		unfrozen = f.Thaw(ctx)
	}
	switch {
	case err != nil:
		return nil, f.Stuck.Beside(err)
	case unfrozen != nil:
		warn(unfrozen)
	case len(f.Older) > 0:
		warn("node " + records.ShortList(f.Older) + " runs a release that can't freeze")
	}
	return f.Stuck, nil
}

// editFrozen makes the change of a plan that takes its moments.
func (g *Group) editFrozen(ctx context.Context, p Plan, apply records.Edit) error {
	waiting := g.replaying
	stuck, err := g.WhileFrozen(ctx, p.frozen, p.policy, func(unreplayed []string) error {
		return g.Edit(ctx, p.Why, p.Force, func(next *recordpb.Group) error {
			err := apply(next)
			if err == nil {
				g.deferReadOnly(next, unreplayed)
			}
			return err
		})
	})
	if err != nil {
		g.replaying = waiting
		return err
	}
	if p.stuck != nil {
		*p.stuck = stuck
	}
	return g.replayLogs(ctx, p.Why)
}

// sourcesOfSnapshots returns each source once.
func sourcesOfSnapshots(c *recordpb.Group, snapshots []*recordpb.Volume) (sources []*recordpb.Volume) {
	for _, s := range snapshots {
		if v := layout.SourceOf(c, s); v != nil && !slices.Contains(sources, v) {
			sources = append(sources, v)
		}
	}
	return sources
}
