package manager

import (
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// mappedMirrors returns those mirrors of some tables that must have maps on their disks: iod writes the maps before a
// change that serves them is decided. Blank maps then show that the disks have lost their content.
//
// A stopped volume may have got new mirrors without iod. So to stop and start a volume accepts blank maps, as does
// a start by force. Replicas, caches and logs judge their own content, and get new space while they can't be served.
func mappedMirrors(decided *recordpb.Group, tables []*tablepb.Table) (mirrors [][]byte) {
	for _, t := range tables {
		v := layout.ByID(decided, t.Volume)
		if v == nil || v.Stopped || !records.Startable(v) || v.Binding != nil || v.Replica != nil || v.Cache != nil ||
			v.Log {
			continue
		}
		for _, part := range layout.Parts(v) {
			if part.Region != 0 { // else it gets its first maps now
				mirrors = append(mirrors, part.Id)
			}
		}
	}
	return mirrors
}
