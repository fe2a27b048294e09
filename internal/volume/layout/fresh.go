package layout

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// Fresh are the places where a volume now begins and ends and did not before: in them, a former volume's file system
// would be found.
// old is nil for a new volume. Plexes that everything is copied to are left out.
func Fresh(old, next *recordpb.Volume) (places []*recordpb.Subdisk) {
	var before []*recordpb.Volume
	if old != nil {
		before = below(old)
	}
	for i, part := range below(next) {
		for _, p := range part.Plexes {
			var was *recordpb.Plex
			if i < len(before) {
				if j := slices.IndexFunc(before[i].Plexes, func(q *recordpb.Plex) bool {
					return q.Number == p.Number
				}); j >= 0 {
					was = before[i].Plexes[j]
				}
			}
			if p.State != active || old != nil && was == nil {
				continue
			}
			for c, column := range p.Columns {
				had, has := int64(0), columnLength(column)
				if was != nil {
					had = columnLength(was.Columns[c])
				}
				if had == 0 {
					places = append(places, cut(column, 0, min(Unit, has))...)
					had = min(Unit, has)
				}
				if has > had {
					places = append(places, cut(column, max(had, has-Unit), has)...)
				}
			}
		}
	}
	return places
}

func columnLength(c *recordpb.Column) (n int64) {
	for _, piece := range c.Pieces {
		n += piece.GetSubdisk().GetLength()
	}
	return n
}

// cut what a column has from one byte to another.
func cut(c *recordpb.Column, from, to int64) (out []*recordpb.Subdisk) {
	at := int64(0)
	for _, piece := range c.Pieces {
		s := piece.GetSubdisk()
		begin, end := max(from, at), min(to, at+s.Length)
		if begin < end {
			out = append(out, &recordpb.Subdisk{Disk: s.Disk, Offset: s.Offset + begin - at, Length: end - begin})
		}
		at += s.Length
	}
	return out
}

// Places are a table of nothing but these places, one behind the other.
func Places(g *recordpb.Group, id []byte, name string, places []*recordpb.Subdisk) *tablepb.Table {
	size := uint32(512)
	for _, d := range g.Disks {
		if slices.ContainsFunc(places, func(s *recordpb.Subdisk) bool { return string(s.Disk) == string(d.Id) }) {
			size = max(size, d.BlockSize)
		}
	}
	return &tablepb.Table{Volume: id, Name: g.Name + "/" + name, Generation: g.Generation, BlockSize: size,
		Root: areaTarget(places)}
}
