package manager

import (
	"context"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A freezePolicy says what becomes of snapshots whose sources can't be frozen.
type freezePolicy uint8

const (
	// freezeOrFail is for a command, whose caller can decide.
	freezeOrFail freezePolicy = iota
	// freezeIfPossible is for a schedule: the state after a power cut is better than none.
	freezeIfPossible
)

// whileFrozen takes snapshots of some volumes. take is told which of them have a log to be replayed.
func (g *group) whileFrozen(
	ctx context.Context, all []*recordpb.Volume, p freezePolicy, take func(unreplayed []string) error,
) (thawFaults, error) {
	warn := func(why any) {
		g.m.announce("snapshot.unfrozen", "snapshots of %s in group %s are as after a power cut: %v",
			shortList(volumeNames(all)), g.Config().Name, why)
	}
	f, unfrozen := g.freeze(ctx, all, false)
	if unfrozen != nil && p == freezeOrFail {
		return nil, refused("no snapshot was taken, because the freeze has failed: %v. With --no-freeze you get "+
			"the state as after a power cut", unfrozen)
	}
	if f == nil {
		f = &freeze{m: g.m}
	}
	err := take(f.unreplayed)
	if len(f.thaws) > 0 {
		unfrozen = f.thaw(ctx)
	}
	switch {
	case err != nil:
		return nil, f.stuck.beside(err)
	case unfrozen != nil:
		warn(unfrozen)
	case len(f.older) > 0:
		warn("node " + shortList(f.older) + " runs a release that can't freeze")
	}
	return f.stuck, nil
}

// editFrozen makes the change of a plan that takes its moments.
func (g *group) editFrozen(ctx context.Context, p snapshotPlan, apply edit) error {
	waiting := g.snapshots.replaying
	stuck, err := g.whileFrozen(ctx, p.frozen, p.policy, func(unreplayed []string) error {
		return g.edit(ctx, p.why, p.force, func(next *recordpb.Group) error {
			err := apply(next)
			if err == nil {
				g.deferReadOnly(next, unreplayed)
			}
			return err
		})
	})
	if err != nil {
		g.snapshots.replaying = waiting
		return err
	}
	if p.stuck != nil {
		*p.stuck = stuck
	}
	return g.replayLogs(ctx, p.why)
}

// err is the end of a command that has done all else.
func (t thawFaults) err(taken []*recordpb.Volume) error {
	if len(t) == 0 {
		return nil
	}
	return refused("the snapshots are taken (%s), but an application or a file system may still be frozen: %s. "+
		"Thaw it yourself", shortList(volumeNames(taken)), strings.Join(t, "; "))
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
