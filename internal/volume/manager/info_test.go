package manager

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// With both disks of a mirror away, the one to bring back is that of the complete copy.
func TestSoleDiskHasTheCompleteCopy(t *testing.T) {
	c, v := &recordpb.Group{}, &recordpb.Volume{}
	for i, state := range []recordpb.PlexState{plexStale, plexActive} {
		disk := &recordpb.Disk{Name: state.String(), Id: []byte{byte(i)}}
		piece := &recordpb.Piece{Kind: &recordpb.Piece_Subdisk{Subdisk: &recordpb.Subdisk{Disk: disk.Id}}}
		column := &recordpb.Column{Pieces: []*recordpb.Piece{piece}}
		c.Disks = append(c.Disks, disk)
		v.Plexes = append(v.Plexes, &recordpb.Plex{State: state, Columns: []*recordpb.Column{column}})
	}
	if named := soleDisk(c, v, func(*recordpb.Disk) bool { return true }); named != plexActive.String() {
		t.Errorf("it names the disk %s", named)
	}
}
