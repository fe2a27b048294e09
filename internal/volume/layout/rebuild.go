package layout

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A plex that lies on both tiers and has lost a fast disk keeps its other places. A successor would need room for all
// of the plex, and shifts can't read what is lost.

// A rebuilding gives such plexes new places.
type rebuilding struct {
	// leaves says which disks are given up, takes which may get their data, and here which can be used.
	leaves, takes func(*recordpb.Disk) bool
	here          func(disk []byte) bool
}

// rebuild a plex that is out of service, if all that it has lost finds room: Y7. As after the replacement of a disk,
// everything is then copied to it. It changes the plex.
func (s *space) rebuild(g *recordpb.Group, v *recordpb.Volume, plex *recordpb.Plex, r rebuilding) bool {
	if fast, slow := s.tierBytes(plex); fast == 0 || slow == 0 || v.Stopped || v.Relayout != nil {
		return false
	}
	all := s.lanesOf(v)
	x := all[slices.IndexFunc(all, func(x *plexLanes) bool { return x.record == plex })]
	if !r.fits(s, x) || notBrokenOff(g, v, plex) != nil {
		return false
	}
	p := &placer{space: s, anyRole: true}
	p.usable = func(id []byte) bool {
		d := s.disk(id).record
		return r.here(id) && !r.leaves(d) && r.takes(d)
	}
	mark := p.mark()
	for _, l := range x.lanes() {
		for _, old := range l.segments {
			if r.leaves(old.disk.record) && p.shift(x, l, old, true) != nil && p.shift(x, l, old, false) != nil {
				p.back(mark)
				return false
			}
		}
	}
	if len(p.shifts) == 0 {
		return false
	}
	switchPlex(plex, p.shifts)
	plex.State, plex.Reason = temp, "it has lost a fast disk"
	plex.MapFailed, plex.BeginAgain = false, false
	return true
}

// fits reports whether a plex leaves only fast disks that it has lost, its others work, and a complete mirror is here.
func (r rebuilding) fits(s *space, x *plexLanes) bool {
	plex := x.record
	if plex.State != stale && plex.State != ioFail || plex.Replaces != 0 || succeeded(x.part, plex) {
		return false
	}
	away := func(d *disk) bool { return d.record.Removed || !r.here(d.record.Id) }
	unfit := func(d *disk) bool {
		broken := away(d) || d.record.Failing
		if r.leaves(d.record) {
			return x.uses(d) && (!isFast(d.record) || !broken && plex.State != ioFail)
		}
		return x.uses(d) && broken
	}
	readable := func(m *plexLanes) bool {
		return m.record.State == active &&
			!slices.ContainsFunc(s.disks, func(d *disk) bool { return m.uses(d) && away(d) })
	}
	return !slices.ContainsFunc(s.disks, unfit) && slices.ContainsFunc(x.mirrors, readable)
}
