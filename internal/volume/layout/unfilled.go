package layout

import (
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// markUnfilled keeps the places of a plex that may hold what an earlier volume left. was is nil for a new plex.
func markUnfilled(was, p *recordpb.Plex) {
	if p.State == active {
		p.Unfilled = nil
		return
	}
	gained := Except(dataOf(p), dataOf(was))
	lost := Except(p.Unfilled, dataOf(p))
	p.Unfilled = Joined(Except(p.Unfilled, lost), gained)
}

func dataOf(p *recordpb.Plex) (places []*recordpb.Subdisk) {
	for _, column := range p.GetColumns() {
		places = append(places, cut(column, 0, columnLength(column))...)
	}
	return places
}

// PlacesOf some ranges of a plex's data.
func PlacesOf(p *recordpb.Plex, ranges block.Spans) (places []*recordpb.Subdisk) {
	for c, column := range p.Columns {
		for _, r := range ranges {
			places = append(places, cut(column, shareOf(p, c, r.From), shareOf(p, c, r.To))...)
		}
	}
	return places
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
