package manager

import (
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func TestMirrorMustSurviveEachSite(t *testing.T) {
	c := &recordpb.Group{SiteConsistent: true, Disks: []*recordpb.Disk{
		{Id: []byte("e"), Domains: []string{"site=east"}},
		{Id: []byte("w"), Domains: []string{"site=west"}},
		{Id: []byte("?")},
	}}
	// Each word is a plex, and each of its letters a disk.
	for plexes, lacks := range map[string]bool{"e w": false, "e ew w": false, "e e": true, "e ?": true, "e ew": true} {
		part := &recordpb.Volume{}
		for _, disks := range strings.Fields(plexes) {
			column := &recordpb.Column{}
			for _, id := range disks {
				subdisk := &recordpb.Piece_Subdisk{Subdisk: &recordpb.Subdisk{Disk: []byte{byte(id)}}}
				column.Pieces = append(column.Pieces, &recordpb.Piece{Kind: subdisk})
			}
			part.Plexes = append(part.Plexes, &recordpb.Plex{Columns: []*recordpb.Column{column}})
		}
		if lacksSecondSite(c, part) != lacks {
			t.Errorf("%s: want %v", plexes, lacks)
		}
	}
}
