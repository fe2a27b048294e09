package layout

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// HoleMapLevel is the level of disk groups whose disks have hole maps.
const HoleMapLevel = 3

const (
	// The first write to a chunk also writes the rest of it, so chunks are as small as mostChunks allows.
	leastChunk = 256 << 10
	// mostChunks keeps a disk's map within 2 MiB of memory, up to 16 TiB.
	mostChunks = 16 << 20
)

// GiveHoleMaps gives a map to each disk of a group that should have one. It needs no I/O: a map's place has zeroes
// since the disk was prepared, and those stand for how the map began. old is nil for a new group.
func GiveHoleMaps(old, next *recordpb.Group, newID func() ondisk.ID) error {
	if next.Level < HoleMapLevel || next.Transfer != nil { // a transfer has its own records of the disks that move
		return nil
	}
	for _, d := range next.Disks {
		was := DiskByID(old, d.Id)
		if was.GetHoleMap() != nil {
			d.HoleMap = proto.CloneOf(was.HoleMap)
		}
		if d.HoleMap != nil || d.Removed {
			continue
		}
		plan, err := ondisk.Plan(d.Size, d.PublicOffset)
		if err != nil {
			return fmt.Errorf("disk %s has no place for a hole map: %w", d.Name, err)
		}
		chunk := int64(leastChunk)
		for chunk < Unit && d.Size/chunk > mostChunks {
			chunk *= 2
		}
		id := newID()
		d.HoleMap = &recordpb.HoleMap{
			Id:     binary.LittleEndian.Uint64(id[:8]) ^ binary.LittleEndian.Uint64(id[8:]),
			Offset: plan.Maps.Offset, Length: plan.Maps.Length, Chunk: chunk,
			Empty: was == nil && old.GetTransfer() == nil && !holdsData(next, d),
		}
	}
	return nil
}

// holdsData reports whether anything on a disk that joins a group may be read before it is written. A copy that has
// no source may: somebody can have rescued the old disk onto the new one.
func holdsData(g *recordpb.Group, d *recordpb.Disk) bool {
	on := &disk{record: d}
	for _, v := range g.Volumes {
		if v.Relayout != nil && UsesDisk(v, d.Id) {
			return true
		}
		for _, part := range below(v) {
			hasSource := slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool { return p.State == active })
			for _, p := range part.Plexes {
				if plexUses(p, on) && (p.State != temp || !hasSource) {
					return true
				}
			}
		}
	}
	return false
}

// withHoleMaps adds the maps of a table's disks.
func withHoleMaps(g *recordpb.Group, t *tablepb.Table) *tablepb.Table {
	if g.Level < HoleMapLevel {
		return t
	}
	used := map[string]bool{}
	eachExtent(t, func(e *tablepb.Extent) { used[string(e.Disk)] = true })
	for _, d := range g.Disks {
		if m := d.HoleMap; m != nil && used[string(d.Id)] {
			t.HoleMaps = append(t.HoleMaps, &tablepb.HoleMap{
				Disk: d.Id, Id: m.Id, Offset: m.Offset, Length: m.Length, Chunk: m.Chunk, Empty: m.Empty,
			})
		}
	}
	slices.SortFunc(t.HoleMaps, func(a, b *tablepb.HoleMap) int { return bytes.Compare(a.Disk, b.Disk) })
	return t
}
