package layout

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// Fresh are the places that a volume has for data and did not have before. old is nil for a new volume. Plexes
// that are not ACTIVE are left out: their mirror copies to them.
func Fresh(old, next *recordpb.Volume) (places []*recordpb.Subdisk) {
	eachGrowth(old, next, func(column *recordpb.Column, had, has int64) {
		places = append(places, cut(column, had, has)...)
	})
	return places
}

// FreshEnds are those of the fresh places where the volume begins and ends: a former volume's file system would be
// found there.
func FreshEnds(old, next *recordpb.Volume) (places []*recordpb.Subdisk) {
	eachGrowth(old, next, func(column *recordpb.Column, had, has int64) {
		if had == 0 {
			had = min(Unit, has)
			places = append(places, cut(column, 0, had)...)
		}
		places = append(places, cut(column, max(had, has-Unit), has)...)
	})
	return places
}

// Filled are the places of a volume's data, on all plexes but those that lack everything.
func Filled(v *recordpb.Volume) (places []*recordpb.Subdisk) {
	for _, part := range below(v) {
		for _, p := range part.Plexes {
			if p.State == temp {
				continue
			}
			for _, column := range p.Columns {
				places = append(places, cut(column, 0, columnLength(column))...)
			}
		}
	}
	return places
}

// Slack are places of a relayout's new stripe that cover all that lies behind the volume's end. Nothing is copied
// there, and the volume grows into them.
func Slack(to *recordpb.Volume) (places []*recordpb.Subdisk) {
	columns, unit := int64(to.Rules.GetColumns()), int64(to.Rules.GetStripeUnit())
	if columns < 2 {
		return nil
	}
	eachGrowth(nil, to, func(column *recordpb.Column, _, has int64) {
		places = append(places, cut(column, to.Length/(columns*unit)*unit, has)...)
	})
	return places
}

// eachGrowth calls f with each column in service, and its length before and now.
func eachGrowth(old, next *recordpb.Volume, f func(column *recordpb.Column, had, has int64)) {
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
				had := int64(0)
				if was != nil { // a copy has left out the slack behind a stripe's end
					had = min(columnLength(was.Columns[c]), shareOf(was, c, before[i].Length))
				}
				f(column, had, columnLength(column))
			}
		}
	}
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
	return withHoleMaps(g, &tablepb.Table{
		Volume: id, Name: g.Name + "/" + name, Generation: g.Generation, BlockSize: size, Root: areaTarget(places),
	})
}

// shareOf a column in the first n bytes of a plex's data.
func shareOf(p *recordpb.Plex, column int, n int64) int64 {
	if len(p.Columns) == 1 {
		return n
	}
	unit := int64(p.StripeUnit)
	row := unit * int64(len(p.Columns))
	return n/row*unit + min(max(n%row-int64(column)*unit, 0), unit)
}
