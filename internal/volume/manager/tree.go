package manager

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// volumeTree describes where the data of a volume lies, in the order of its addresses.
func volumeTree(g *recordpb.Group, v *recordpb.Volume) *v1.VolumeTree {
	r := v.GetRules()
	t := &v1.VolumeTree{Name: v.Name, Size: v.Length, Rules: &v1.VolumeRules{
		Layout: r.GetLayout(), Mirrors: r.GetMirrors(), Columns: r.GetColumns(), StripeUnit: r.GetStripeUnit(),
		Disks: r.GetDisks(), Apart: r.GetApart(),
	}}
	for _, p := range v.Plexes {
		plex := &v1.PlexTree{Number: p.Number, Columns: uint32(len(p.Columns)), StripeUnit: p.StripeUnit}
		for i, column := range p.Columns {
			var offset int64
			for _, piece := range column.Pieces {
				x := plexPiece(g, piece)
				x.Column, x.Offset = uint32(i), offset
				plex.Pieces = append(plex.Pieces, x)
				offset = offset + x.Length
			}
		}
		t.Plexes = append(t.Plexes, plex)
	}
	return t
}

func plexPiece(g *recordpb.Group, piece *recordpb.Piece) *v1.PlexPiece {
	if below := piece.GetVolume(); below != nil {
		return &v1.PlexPiece{Length: below.Length, Volume: volumeTree(g, below)}
	}
	s := piece.GetSubdisk()
	x := &v1.PlexPiece{Length: s.GetLength(), DiskOffset: s.GetOffset()}
	for _, d := range g.Disks {
		if string(d.Id) == string(s.GetDisk()) {
			x.Disk = d.Name
		}
	}
	return x
}
