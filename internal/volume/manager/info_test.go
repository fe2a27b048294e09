package manager

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// With both disks of a mirror away, the one to bring back is that of the complete copy.
func TestSoleDiskHasTheCompleteCopy(t *testing.T) {
	c, v := &recordpb.Group{}, &recordpb.Volume{}
	for i, state := range []recordpb.PlexState{records.PlexStale, records.PlexActive} {
		disk := &recordpb.Disk{Name: state.String(), Id: []byte{byte(i)}}
		piece := &recordpb.Piece{Kind: &recordpb.Piece_Subdisk{Subdisk: &recordpb.Subdisk{Disk: disk.Id}}}
		column := &recordpb.Column{Pieces: []*recordpb.Piece{piece}}
		c.Disks = append(c.Disks, disk)
		v.Plexes = append(v.Plexes, &recordpb.Plex{State: state, Columns: []*recordpb.Column{column}})
	}
	named := records.SoleDisk(c, v, func(*recordpb.Disk) bool { return true })
	if named != records.PlexActive.String() {
		t.Errorf("it names the disk %s", named)
	}
}
