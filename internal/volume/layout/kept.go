package layout

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// The snapshot that a backup keeps only saves the next one some reading. So it gives way to all that needs its room or
// its end.

// GivesWay says whether a snapshot is kept for a backup, and nobody has found another use for it.
func GivesWay(g *recordpb.Group, s *recordpb.Volume) bool {
	isKept := s.Snapshot.GetKind() == SpaceOptimised && strings.HasPrefix(s.Comment, terms.KeptForBackup)
	return isKept && !s.Attached && len(s.Users) == 0 && s.Tracking == nil && Withheld(g, s) == ""
}

// GivingWay returns the snapshots of a volume if all of them give way. Otherwise their end would gain nothing.
func GivingWay(g *recordpb.Group, v *recordpb.Volume) []*recordpb.Volume {
	all := SnapshotsOf(g, v)
	stays := func(s *recordpb.Volume) bool { return !GivesWay(g, s) }
	if v.Tracking.GetFill() != nil || slices.ContainsFunc(all, stays) {
		return nil
	}
	return all
}

// GiveWay changes records to what they will be when those snapshots have gone, and the volume has emptied its log.
func GiveWay(g *recordpb.Group, id []byte) {
	v := ByID(g, id)
	kept := GivingWay(g, v)
	if len(kept) == 0 {
		return
	}
	g.Volumes = slices.DeleteFunc(g.Volumes, func(s *recordpb.Volume) bool { return slices.Contains(kept, s) })
	v.Tracking = nil
}

// AfterGivingWay is [GiveWay] on a copy.
func AfterGivingWay(g *recordpb.Group, v *recordpb.Volume) *recordpb.Group {
	g = proto.CloneOf(g)
	GiveWay(g, v.Id)
	return g
}
