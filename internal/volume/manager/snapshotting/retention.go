package snapshotting

import (
	"context"
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/gueststate"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

// deleteExpired snapshots of a schedule. One that is in use waits for a later turn. So does a mounted
// checkpoint, also while its nodes are away.
func (g *Group) deleteExpired(ctx context.Context, r *recordpb.Schedule) error {
	state := g.m.groups.Observe(ctx, g)
	stateOf := func(v *recordpb.Volume) string { return g.JudgeSnapshot(v, state).State }
	list, undecided := expired(g.Config(), r, stateOf)
	g.undecided[r.Name] = undecided
	unlessKept := func(next *recordpb.Group, v *recordpb.Volume) error {
		if v.Snapshot.GetSchedule() != r.Name { // a new name takes it out of its schedule
			return stale("snapshot %s was renamed meanwhile", v.Name)
		}
		return DeleteSnapshot(next, v)
	}
	var faults []error
	for _, together := range ExpiredTogether(g.Config(), list) {
		if slices.ContainsFunc(together, g.Users.IsClusterFS) {
			continue
		}
		p := Plan{
			Why: records.ByVold(records.Progress), Apply: records.EditEach(together, unlessKept), Evicted: together,
		}
		faults = append(faults, g.ExecutePlan(ctx, p))
	}
	return errors.Join(faults...)
}

// ExpiredTogether divides expired snapshots into those that go in one change. That of a guest's state stays as long as
// its disk's does, unless it is broken.
func ExpiredTogether(c *recordpb.Group, list []*recordpb.Volume) (batches [][]*recordpb.Volume) {
	waitsForDisk := map[string]bool{}
	for _, disk := range layout.Snapshots(c) {
		if state := gueststate.SiblingOf(c, disk); state != nil && !records.IsDeleted(disk) &&
			state.Snapshot.Broken == "" {
			waitsForDisk[state.Name] = true
		}
	}
	for _, v := range list {
		if waitsForDisk[v.Name] {
			continue
		}
		together := []*recordpb.Volume{v}
		// A state that has not expired may be the last good copy of a TPM, and outlives a spoilt disk.
		if state := gueststate.SiblingOf(c, v); waitsForDisk[state.GetName()] && slices.Contains(list, state) {
			together = append(together, state)
		}
		batches = append(batches, together)
	}
	return batches
}

// A retained snapshot is one of a schedule, with its state.
type retained struct {
	volume *recordpb.Volume
	source string
	state  string
}

// spoilt is true only when that is known. One that is unavailable or filling may be the last good copy.
func (s retained) spoilt() bool {
	return s.state == snapshot.Damaged || s.state == snapshot.Torn || s.state == snapshot.Broken
}

func (s retained) unsettled() bool { return s.state != snapshot.Ready && !s.spoilt() }

// expired snapshots of a schedule, the newest first. Broken ones have expired, and never push out one that is whole.
// Any other one beyond the number to keep expires when it is spoilt, or a later turn replaces it. undecided is true if
// one stays while states are not settled, so the question must be asked again before the next turn.
func expired(
	c *recordpb.Group, r *recordpb.Schedule, stateOf func(*recordpb.Volume) string,
) (list []*recordpb.Volume, undecided bool) {
	turns := turnsOf(c, r, stateOf)
	kept := map[string]uint32{}
	var surplus, unsettled bool
	for i, turn := range turns {
		for _, s := range turn {
			beyond := kept[s.source] >= r.Keep
			if s.volume.Snapshot.Broken != "" || beyond && (s.spoilt() || replaced(s, turn, turns[:i])) {
				list = append(list, s.volume)
				continue
			}
			kept[s.source]++
			surplus = surplus || beyond
			unsettled = unsettled || s.unsettled()
		}
	}
	return list, surplus && unsettled
}

// turnsOf a schedule, the newest first. The snapshots of one turn show one moment.
func turnsOf(c *recordpb.Group, r *recordpb.Schedule, stateOf func(*recordpb.Volume) string) (turns [][]retained) {
	var generation uint64
	for _, v := range slices.Backward(layout.Snapshots(c)) {
		if v.Snapshot.Schedule != r.Name {
			continue
		}
		if len(turns) == 0 || v.Snapshot.Generation != generation {
			turns = append(turns, nil)
			generation = v.Snapshot.Generation
		}
		last := len(turns) - 1
		turns[last] = append(turns[last], retained{volume: v, source: string(v.Snapshot.Source), state: stateOf(v)})
	}
	return turns
}

// replaced reports whether one later turn has a ready snapshot of the same volume, and of all others that are good in
// the snapshot's own turn: a database and its log can only be restored together. Volumes that have left the schedule do
// not count, as no later turn has them.
func replaced(s retained, own []retained, later [][]retained) bool {
	if len(later) == 0 {
		return false
	}
	needed := []string{s.source}
	for _, other := range own {
		stillScheduled := slices.ContainsFunc(later[0], func(x retained) bool { return x.source == other.source })
		if !other.spoilt() && stillScheduled {
			needed = append(needed, other.source)
		}
	}
	return slices.ContainsFunc(later, func(turn []retained) bool { return allReady(turn, needed) })
}

func allReady(turn []retained, sources []string) bool {
	for _, source := range sources {
		if !slices.ContainsFunc(turn, func(s retained) bool {
			return s.source == source &&
				s.state == snapshot.Ready
		}) {
			return false
		}
	}
	return true
}
