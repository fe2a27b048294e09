package manager

import (
	"context"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// spareAfter is how long a copy whose disk is missing is waited for before a spare takes its place: a cable that was
// touched, or a node that starts anew, costs less than a whole copy. A disk that has answered with errors is not waited
// for.
const spareAfter = 30 * time.Second

// absences are since when plexes are out of service, by part and number.
type absences map[layout.PlexKey]time.Duration

// look at a group's plexes at some time, and say which of them have been out of service for long enough.
func (a absences) look(now time.Duration, g *recordpb.Group) (due func(part *recordpb.Volume, p *recordpb.Plex) bool) {
	out := map[layout.PlexKey]bool{}
	for _, v := range g.Volumes {
		for _, part := range layout.Parts(v) {
			for _, p := range part.Plexes {
				if records.InUse(p.State) {
					continue
				}
				k := layout.KeyOf(part, p)
				out[k] = true
				if a[k] == 0 {
					a[k] = now
				}
			}
		}
	}
	for k := range a {
		if !out[k] {
			delete(a, k)
		}
	}
	return func(part *recordpb.Volume, p *recordpb.Plex) bool {
		since := a[layout.KeyOf(part, p)]
		return since != 0 && (p.State == records.PlexIOFail || now-since >= spareAfter)
	}
}

// finishMoves ends the moves whose copies are complete.
func (g *group) finishMoves(ctx context.Context) error {
	if !layout.Moving(g.Config()) {
		return nil
	}
	return g.Edit(ctx, records.ByVold("data has moved"), false, func(next *recordpb.Group) error {
		layout.Settle(next)
		return nil
	})
}

// useSpares moves copies to spare disks when they have been out of service for long enough.
func (g *group) useSpares(ctx context.Context) error {
	absent := g.absences.look(g.m.Now(), g.Config())
	due := func(part *recordpb.Volume, p *recordpb.Plex) bool {
		return absent(part, p) && !g.onlyWaits(g.Config(), p)
	}
	g.noSpare = nil
	if len(g.absences) == 0 {
		return nil
	}
	_, moved, unfit := layout.Relieve(g.Config(), func(disk []byte) bool { return !g.Missing(disk) }, due)
	g.noSpare = unfit
	if len(moved) == 0 {
		return nil
	}
	action := "spares take over " + strings.Join(moved, ", ")
	err := g.Edit(ctx, records.ByVold(action), false, func(next *recordpb.Group) error {
		var changed *recordpb.Group
		changed, moved, _ = layout.Relieve(g.withZones(next), g.isOpen, due)
		return adoptLayout(next)(changed, nil)
	})
	if err == nil && len(moved) > 0 {
		g.m.announce("volume.spare", "spare disks of group %s take over %s", g.Config().Name, strings.Join(moved, ", "))
	}
	return err
}

// adoptLayout returns a function that copies the disks and volumes of changed records into next, unless it gets an
// error.
func adoptLayout(next *recordpb.Group) func(changed *recordpb.Group, err error) error {
	return func(changed *recordpb.Group, err error) error {
		if err == nil {
			layout.DropZones(changed)
			next.Disks = changed.Disks
			next.Volumes = changed.Volumes
		}
		return err
	}
}
