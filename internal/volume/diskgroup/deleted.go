package diskgroup

import (
	"bytes"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// inheritDeleted leaves a new import those deleted volumes that the import before it has looked after. A release that
// does not know them takes their space for free, and may have written there. So may a side of the group that a forced
// import has never heard of.
func inheritDeleted(g *recordpb.Group, before []byte, forced bool) {
	g.Deleted = slices.DeleteFunc(g.Deleted, func(d *recordpb.DeletedVolume) bool {
		return forced || !bytes.Equal(d.Import, before) || !fits(g, d.Volume)
	})
	for _, d := range g.Deleted {
		d.Import = g.Import
	}
}

// fits reports whether the record of a volume is sound, and names only places of the group.
func fits(g *recordpb.Group, v *recordpb.Volume) bool {
	s := space{disks: map[ondisk.ID]*recordpb.Disk{}}
	for _, d := range g.Disks {
		s.disks[ondisk.IDOf(d.Id)] = d
	}
	s.volume(v, map[ondisk.ID]string{}, 0)
	return len(s.errs) == 0
}
