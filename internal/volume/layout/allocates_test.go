package layout

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func TestAllocates(t *testing.T) {
	using := func(from, to int64) *recordpb.Group {
		d := &recordpb.Disk{Id: []byte{1}, Name: "d", PublicLength: 100 * Unit}
		s := &recordpb.Subdisk{Disk: d.Id, Offset: from * Unit, Length: (to - from) * Unit}
		p := &recordpb.Plex{Map: &recordpb.Area{Subdisks: []*recordpb.Subdisk{s}}}
		return &recordpb.Group{Disks: []*recordpb.Disk{d}, Volumes: []*recordpb.Volume{{Plexes: []*recordpb.Plex{p}}}}
	}
	for _, c := range []struct {
		from, to int64
		want     bool
	}{{10, 20, false}, {12, 18, false}, {10, 21, true}, {9, 15, true}, {30, 40, true}, {89, 99, true}} {
		if got := Allocates(using(10, 20), using(c.from, c.to)); got != c.want {
			t.Errorf("from 10..20 to %d..%d: %v", c.from, c.to, got)
		}
	}
}
