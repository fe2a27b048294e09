package layout

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// TestOnlyEmptyDisksBeginAsHoles: anywhere else that would turn data into zeroes.
func TestOnlyEmptyDisksBeginAsHoles(t *testing.T) {
	record := func(id string) *recordpb.Disk {
		return &recordpb.Disk{Name: id, Id: []byte(id), Size: 5 << 40, PublicOffset: 64 << 20}
	}
	plex := func(id string, state recordpb.PlexState) *recordpb.Plex {
		piece := &recordpb.Piece_Subdisk{Subdisk: &recordpb.Subdisk{Disk: []byte(id)}}
		return &recordpb.Plex{State: state, Columns: []*recordpb.Column{{Pieces: []*recordpb.Piece{{Kind: piece}}}}}
	}
	for name, c := range map[string]struct {
		old    *recordpb.Group
		plexes []*recordpb.Plex
		empty  bool
	}{
		"a new group":           {empty: true},
		"a disk that was there": {old: &recordpb.Group{Disks: []*recordpb.Disk{record("d")}}},
		"a disk that has moved": {old: &recordpb.Group{Transfer: &recordpb.Transfer{}}},
		"a disk with a volume":  {plexes: []*recordpb.Plex{plex("d", active)}},
		"a replacement":         {plexes: []*recordpb.Plex{plex("other", active), plex("d", temp)}, empty: true},
		"a rescued disk":        {plexes: []*recordpb.Plex{plex("d", temp)}},
	} {
		d := record("d")
		next := &recordpb.Group{Level: 3, Disks: []*recordpb.Disk{d}, Volumes: []*recordpb.Volume{{Plexes: c.plexes}}}
		if err := GiveHoleMaps(c.old, next, func() ondisk.ID { return ondisk.ID{1} }); err != nil {
			t.Fatal(err)
		}
		want := &recordpb.HoleMap{Id: 1, Offset: 17 << 20, Length: 47 << 20, Chunk: 512 << 10, Empty: c.empty}
		if !proto.Equal(d.HoleMap, want) {
			t.Errorf("%s: %v", name, d.HoleMap)
		}

		again := &recordpb.Group{Level: 3, Disks: []*recordpb.Disk{record("d")}}
		if err := GiveHoleMaps(next, again, nil); err != nil || !proto.Equal(again.Disks[0].HoleMap, want) {
			t.Errorf("%s: a new record of the same disk has %v: %v", name, again.Disks[0].HoleMap, err)
		}
	}
}
