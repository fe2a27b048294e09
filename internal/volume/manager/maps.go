package manager

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// retryMapsEvery is how often a copy that serves without its map tries to write it again.
const retryMapsEvery = 10 * time.Second

// restoreMaps of copies that serve without. iod refuses that as long as it can't write them.
func (g *group) restoreMaps(ctx context.Context) error {
	c := g.Config()
	due := func(p *recordpb.Plex) bool {
		return p.MapFailed && records.DiskOf(c, p, func(d *recordpb.Disk) bool { return !g.isHealthy(d) }) == nil
	}
	if g.m.Now() < g.nextMapRetry {
		return nil
	}
	var faults []error
	for v, part := range records.PartsOf(c) {
		if i := slices.IndexFunc(part.Plexes, due); i >= 0 && g.runs(v) {
			g.nextMapRetry = g.m.Now() + retryMapsEvery
			why := records.ByVold("the map of " + part.Name + " can be written again")
			faults = append(faults, g.Edit(ctx, why, false, func(next *recordpb.Group) error {
				if _, p := records.FindPlex(next, part.Id, part.Plexes[i].Number); p != nil {
					p.MapFailed = false
				}
				return nil
			}))
		}
	}
	return errors.Join(faults...)
}

// mapsWritten refuses a prepared draft that gives a copy in use its map back, unless iod served the volume meanwhile.
// Only a mirror that runs writes the map anew. One that starts would read the old map and trust it: V10.
func (g *group) mapsWritten(ctx context.Context, c *records.Draft) error {
	for v, part := range records.PartsOf(c.Old) {
		restored := func(p *recordpb.Plex) bool {
			if !p.MapFailed || !records.InUse(p.State) {
				return false
			}
			_, next := records.FindPlex(c.Next, part.Id, p.Number)
			return records.InUse(next.GetState()) && !next.MapFailed
		}
		if !slices.ContainsFunc(part.Plexes, restored) {
			continue
		}
		state, err := g.m.iod.State(ctx)
		if err != nil {
			return err
		}
		prepared := slices.ContainsFunc(c.Tables, func(t *tablepb.Table) bool { return bytes.Equal(t.Volume, v.Id) })
		if !prepared || state.Volume(v.Id) == nil {
			return stale("the map of %s can be written only while the volume is served: try again", part.Name)
		}
	}
	return nil
}
