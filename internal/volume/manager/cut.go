package manager

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A device that has shrunk and gets its size back need not get its content back, and no map names what it has lost. So
// a plex that reached beyond the new end is marked as cut, and no longer counts as complete. Where another plex is
// complete, all is copied from there. Else the volume fails until a person accepts the loss.

// cuts has, by identity, the smallest size that a disk was seen with, until the records have marked its plexes. It
// outlasts a deport: a group whose disks have shrunk may be unable to write its records.
type cuts map[string]int64

// noteShrunk: a scan shows whether the device of a missing disk is too small.
func (g *group) noteShrunk(scan *session.Scan, r *recordpb.Disk) {
	d := g.disk(r.Id)
	isIt := func(x *session.Device) bool { return x.Shrunk() != nil && bytes.Equal(x.Shrunk().Disk[:], r.Id) }
	i := slices.IndexFunc(scan.Devices, isIt)
	shrunk := i >= 0 && d.path == "" && !r.Removed
	if shrunk && !d.shrunk {
		g.m.announce("volume.disk-shrunk", "disk %s of group %s is not used: %s %v",
			r.Name, g.Config().Name, scan.Devices[i].Path, scan.Devices[i].Err)
	}
	if shrunk {
		g.m.cuts.note(r.Id, scan.Devices[i].Err)
	}
	d.shrunk = shrunk
}

// note a cut if an error says that the device is too small. It may have its size again before a scan looks at it.
func (c cuts) note(disk []byte, err error) {
	if e, ok := errors.AsType[*ondisk.TruncatedError](err); ok {
		c[string(disk)] = min(cmp.Or(c[string(disk)], e.Size), e.Size)
	}
}

// has a cut of this disk that the records lack.
func (c cuts) has(r *recordpb.Disk) bool { return c[string(r.Id)] > 0 }

// noteLastCuts of a group that has ended. Its last requests may have been the first to see them.
func (g *group) noteLastCuts() {
	for _, r := range g.Config().Disks {
		g.m.cuts.note(r.Id, g.Standing(ondisk.IDOf(r.Id)).Err)
	}
}

// isCut reports whether a plex reaches beyond a cut, whether the records say so yet or not.
func (g *group) isCut(c *recordpb.Group, p *recordpb.Plex) bool {
	return p.Cut || slices.ContainsFunc(c.Disks, func(r *recordpb.Disk) bool {
		at := g.m.cuts[string(r.Id)]
		return at > 0 && layout.EndOn(p, r.Id) > at
	})
}

// LostToCut reports whether a cut has reached all complete copies of some part of a volume.
func (g *group) LostToCut(c *recordpb.Group, v *recordpb.Volume) bool {
	cut := func(p *recordpb.Plex) bool { return g.isCut(c, p) }
	activeAndCut := func(p *recordpb.Plex) bool { return p.State == records.PlexActive && cut(p) }
	complete := func(p *recordpb.Plex) bool { return p.State == records.PlexActive && !cut(p) }
	return slices.ContainsFunc(layout.Borrowed(c, v), cut) ||
		slices.ContainsFunc(layout.Parts(v), func(part *recordpb.Volume) bool {
			return slices.ContainsFunc(part.Plexes, activeAndCut) && !slices.ContainsFunc(part.Plexes, complete)
		})
}

// distrustCut records the cuts, and ends the volumes that are lost to them. The caller has g.change.
func (g *group) distrustCut(ctx context.Context, state *iodpb.StateResponse) error {
	c := g.Config()
	var lost []*recordpb.Volume
	for _, v := range c.Volumes {
		if state.Volume(v.Id) != nil && g.LostToCut(c, v) {
			lost = append(lost, v)
		}
	}
	g.replicas.RescueLogs(ctx, lost)
	// This comes before the record: the disks that have shrunk may be those that would take it.
	if err := g.endUntouched(ctx, lost); err != nil {
		return err
	}
	state, err := g.m.iod.State(ctx)
	if err != nil {
		return err
	}
	if err := g.markCut(ctx, state); err != nil {
		return err
	}
	return g.amend(ctx, records.ByVold("copies on disks that have shrunk begin again"), state, g.detachCut)
}

// endUntouched has iod end volumes without a last write. A disk may have its size back already, and new maps there
// would vouch for data that it has lost.
func (g *group) endUntouched(ctx context.Context, volumes []*recordpb.Volume) error {
	for _, v := range volumes {
		q := &iodpb.RemoveRequest{Volumes: [][]byte{v.Id}, Force: true, Untouched: true}
		if err := calls.Tell(ctx, g.m.iod, q); err != nil && KindOf(err) != Lost {
			return err
		}
	}
	return nil
}

func (g *group) knowsCuts(c *recordpb.Group) bool {
	for _, part := range records.PartsOf(c) {
		if slices.ContainsFunc(part.Plexes, (*recordpb.Plex).GetCut) {
			return true
		}
	}
	return slices.ContainsFunc(c.Disks, g.m.cuts.has)
}

// markCut plexes in the records. It changes no table, so iod can't refuse it.
func (g *group) markCut(ctx context.Context, state *iodpb.StateResponse) error {
	recorded := cuts{}
	err := g.amend(ctx, records.ByVold("a disk has shrunk"), state, func(next *recordpb.Group) {
		next.Deleted = g.stillDeleted(next)
		for _, r := range next.Disks {
			recorded[string(r.Id)] = g.m.cuts[string(r.Id)]
		}
		for _, part := range records.PartsOf(next) {
			for _, p := range part.Plexes {
				p.Cut = g.isCut(next, p) && !p.BeginAgain // nothing counts on such a one anyway
			}
		}
	})
	for id, at := range recorded {
		if err == nil && g.m.cuts[id] == at { // else it has shrunk further meanwhile
			delete(g.m.cuts, id)
		}
	}
	return err
}

// detachCut plexes that a complete one can stand in for, so that they get everything when they return.
func (g *group) detachCut(next *recordpb.Group) {
	for v, part := range records.PartsOf(next) {
		stays := func(p *recordpb.Plex) bool { return g.canStandIn(next, p) }
		for _, p := range part.Plexes {
			if !p.Cut || layout.Lent(next, v, p) {
				continue
			}
			if slices.ContainsFunc(part.Plexes, stays) {
				records.DetachPlex(p, records.PlexStale, g.cutReason(next, p))
			}
			if !records.InUse(p.State) {
				p.Cut, p.BeginAgain = false, true
			}
		}
	}
}

func (g *group) cutReason(c *recordpb.Group, p *recordpb.Plex) string {
	if d := records.DiskOf(c, p, func(r *recordpb.Disk) bool { return g.disk(r.Id).shrunk }); d != nil {
		return g.WhyMissing(d.Name)
	}
	return "its disk has shrunk"
}

// acceptCut lets the ACTIVE plexes of a part count again. Their maps then show which of them has kept its content.
func acceptCut(c *recordpb.Group, v, part *recordpb.Volume, force bool) error {
	activeAndCut := func(p *recordpb.Plex) bool { return p.State == records.PlexActive && p.Cut }
	if !slices.ContainsFunc(part.Plexes, activeAndCut) || slices.ContainsFunc(part.Plexes, records.IsComplete) {
		return nil
	}
	if !force {
		return refused("volume %s does not start: %s", v.Name, records.CutAdvice(c, v))
	}
	for _, p := range part.Plexes {
		p.Cut = p.Cut && p.State != records.PlexActive
	}
	return nil
}
