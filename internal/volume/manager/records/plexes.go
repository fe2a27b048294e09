package records

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// States of plexes.
const (
	PlexActive    = recordpb.PlexState_PLEX_STATE_ACTIVE
	PlexIOFail    = recordpb.PlexState_PLEX_STATE_IOFAIL
	PlexStale     = recordpb.PlexState_PLEX_STATE_STALE
	PlexOffline   = recordpb.PlexState_PLEX_STATE_OFFLINE
	PlexReturning = recordpb.PlexState_PLEX_STATE_RETURNING
	PlexTemp      = recordpb.PlexState_PLEX_STATE_TEMP
)

// InUse are the states of plexes that take writes.
func InUse(s recordpb.PlexState) bool { return s == PlexActive || Filling(s) }

// Filling are the states of plexes that are being copied to.
func Filling(s recordpb.PlexState) bool { return s == PlexReturning || s == PlexTemp }

// IsComplete reports whether the records count on all data of a plex.
func IsComplete(p *recordpb.Plex) bool { return p.State == PlexActive && !p.Cut }

// DetachPlex takes a plex out of service that was in service, or was returning.
func DetachPlex(p *recordpb.Plex, state recordpb.PlexState, reason string) {
	if InUse(p.State) {
		p.State = state
		p.Reason = reason
	}
}

// ReturnPlex lets a plex return: what it misses is copied, or all of it where that is not known.
func ReturnPlex(p *recordpb.Plex) {
	p.State = PlexReturning
	p.Reason = ""
	p.MapFailed = false
	if p.BeginAgain {
		p.State = PlexTemp
		p.BeginAgain = false
	}
}

// PartsOf yields the parts that have plexes, each with its volume.
func PartsOf(g *recordpb.Group) iter.Seq2[*recordpb.Volume, *recordpb.Volume] {
	return func(yield func(v, part *recordpb.Volume) bool) {
		for _, v := range g.Volumes {
			for _, part := range layout.Parts(v) {
				if !yield(v, part) {
					return
				}
			}
		}
	}
}

// FindPlex returns the part with an identity and its plex with a number, or nil for both.
func FindPlex(g *recordpb.Group, mirror []byte, number uint32) (*recordpb.Volume, *recordpb.Plex) {
	for _, part := range PartsOf(g) {
		for _, p := range part.Plexes {
			if p.Number == number && bytes.Equal(part.Id, mirror) {
				return part, p
			}
		}
	}
	return nil, nil
}

// DiskOf returns the first disk of a plex for which so is true, or nil.
func DiskOf(c *recordpb.Group, p *recordpb.Plex, so func(*recordpb.Disk) bool) *recordpb.Disk {
	for _, d := range c.Disks {
		if so(d) && layout.PlexUses(p, d.Id) {
			return d
		}
	}
	return nil
}

// DiskNames are those of the disks that a plex uses.
func DiskNames(g *recordpb.Group, p *recordpb.Plex) (names []string) {
	for _, d := range g.Disks {
		if layout.PlexUses(p, d.Id) {
			names = append(names, d.Name)
		}
	}
	return names
}

// SoleDisk names a bad disk without which a part of the volume has no complete copy, or returns "".
func SoleDisk(c *recordpb.Group, v *recordpb.Volume, bad func(*recordpb.Disk) bool) string {
	for _, p := range layout.Borrowed(c, v) {
		if d := DiskOf(c, p, bad); d != nil {
			return d.Name
		}
	}
	for _, part := range layout.Parts(v) {
		complete, other := "", ""
		hasCopy := false
		for _, p := range part.Plexes {
			d := DiskOf(c, p, bad)
			if p.State == PlexActive {
				complete = cmp.Or(complete, d.GetName())
				hasCopy = hasCopy || d == nil
			}
			other = cmp.Or(other, d.GetName())
		}
		if !hasCopy {
			return cmp.Or(complete, other) // the return of a stale copy would not help
		}
	}
	return ""
}

// Vacant are the parts of places that hold nothing: free space, and replicated volumes whose copies all lack
// everything, as after the replacement of their disk.
func Vacant(c *recordpb.Group, places []*recordpb.Subdisk) []*recordpb.Subdisk {
	taken := layout.Except(places, layout.Unused(c, places...))
	hasData := func(p *recordpb.Plex) bool { return p.State != PlexTemp }
	for _, v := range c.Volumes {
		if v.Binding == nil || v.Relayout != nil || Startable(v) {
			continue
		}
		for _, part := range layout.Parts(v) {
			if !slices.ContainsFunc(part.Plexes, hasData) {
				taken = layout.Except(taken, layout.Used(part))
			}
		}
	}
	return layout.Except(places, taken)
}

// DisksUnder names the disks that a volume uses.
func DisksUnder(c *recordpb.Group, v *recordpb.Volume) (names []string) {
	for _, d := range c.Disks {
		if layout.UsesDisk(v, d.Id) {
			names = append(names, d.Name)
		}
	}
	return names
}
