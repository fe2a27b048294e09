package manager

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// An import may go back to older records. The data does not go back with them, so they may name what has moved on.

// rollBack returns a saved configuration, with marks on all that it no longer describes.
func (s groupService) rollBack(found *diskgroup.Finding, generation uint64, force bool) (*recordpb.Group, error) {
	old, err := s.saved(found.Group, generation)
	if err != nil {
		return nil, err
	}
	newest := old
	between := slices.DeleteFunc(s.Tools.Saved(found.Group),
		func(c *recordpb.Group) bool { return c.Generation <= old.Generation })
	for _, c := range between {
		if c.Generation > newest.Generation {
			newest = c
		}
	}
	if found.Config != nil && found.Config.Generation >= newest.Generation {
		newest = found.Config.Group
	}
	return markOutdated(old, newest, force, between...)
}

// saved configuration of a group, as this machine has kept it.
func (s groupService) saved(group ondisk.ID, generation uint64) (*recordpb.Group, error) {
	var have []string
	for _, c := range s.Tools.Saved(group) {
		if c.Generation == generation {
			return c, nil
		}
		have = append(have, fmt.Sprint(c.Generation))
	}
	if len(have) == 0 {
		return nil, notFound("this machine has saved no configuration of the group; another one that had it may have")
	}
	return nil, notFound("generation %d is not among those that this machine has saved: %s",
		generation, strings.Join(have, ", "))
}

// markOutdated calls volumes of older records torn if they would read other data than they had. Only snapshots get the
// mark without force. A replicated volume never does: its log and its other sites would not know.
// The configurations in between may be given too.
func markOutdated(old, newest *recordpb.Group, force bool, between ...*recordpb.Group) (*recordpb.Group, error) {
	if v := changedInReplica(old, newest); v != nil {
		return nil, refused("generation %d is too old for volume %s, which is part of a replica and has changed "+
			"since: choose a later one", old.Generation, v.Name)
	}
	old = proto.CloneOf(old)
	for _, v := range old.Volumes {
		now := layout.ByID(newest, v.Id)
		if v.Snapshot != nil && v.Snapshot.Kind != layout.SpaceOptimised {
			v.Torn = v.Torn || now.GetSnapshot().GetMoment() != v.Snapshot.Moment || now.GetTorn()
		}
		why := whyOutdated(v, now)
		if why == "" && now == nil && usesReturnedDisk(v, newest, between) {
			why = "is on a disk that has left the group and joined it again"
		}
		switch {
		case why == "":
		case !force:
			return nil, refused("generation %d is too old for volume %s, which %s and would read old data: choose a "+
				"later one, or use --force and restore that volume from a backup", old.Generation, v.Name, why)
		default:
			markReaders(old, v)
		}
	}
	return old, nil
}

// usesReturnedDisk says whether a disk of a volume has left the group and come back, as with two moves between groups.
// Its header then no longer shows that another group has written to it.
func usesReturnedDisk(v *recordpb.Volume, newest *recordpb.Group, between []*recordpb.Group) bool {
	for _, d := range newest.Disks {
		lacksIt := func(c *recordpb.Group) bool { return layout.DiskByID(c, d.Id) == nil }
		if layout.UsesDisk(v, d.Id) && slices.ContainsFunc(between, lacksIt) {
			return true
		}
	}
	return false
}

// changedInReplica returns a replicated volume or a log whose record differs in two configurations, or nil.
// The log and the other sites go on from the newer record, and each field of it may say where data is.
func changedInReplica(a, b *recordpb.Group) *recordpb.Volume {
	for _, v := range slices.Concat(a.Volumes, b.Volumes) {
		replicated := v.Binding != nil || v.Replica != nil
		if replicated && !proto.Equal(layout.ByID(a, v.Id), layout.ByID(b, v.Id)) {
			return v
		}
	}
	return nil
}

// markReaders calls a volume torn, and all that read through it.
func markReaders(c *recordpb.Group, v *recordpb.Volume) {
	v.Torn = !v.Log && v.Cache == nil
	for _, x := range c.Volumes {
		t := x.Tracking
		readsThrough := layout.Saved(x) && (layout.SourceOf(c, x) == v || layout.CacheOf(c, x) == v)
		if readsThrough || t != nil && string(t.Log) == string(v.Id) {
			markReaders(c, x)
		}
	}
}

// whyOutdated says why an older record no longer finds the data of a volume; "": it does. now is nil after a
// deletion, which leaves the data where it is.
func whyOutdated(v, now *recordpb.Volume) string {
	fill := v.Tracking.GetFill()
	switch {
	case v.Relayout != nil:
		return "was in a relayout then"
	case now == nil:
		return ""
	case fill != nil && records.FillKind(v) == "restore" && now.Tracking.GetFill().GetId() != fill.Id:
		return "was being restored then"
	}
	for _, part := range layout.Parts(v) {
		stayed := slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool { return stillActive(p, now) })
		if !stayed && records.Startable(part) && len(part.Plexes) > 0 {
			return "has moved since"
		}
	}
	return ""
}

// stillActive says whether a complete copy still takes the writes of its volume. It may have grown or shrunk.
func stillActive(p *recordpb.Plex, now *recordpb.Volume) bool {
	if p.State != records.PlexActive {
		return false
	}
	for _, part := range layout.Parts(now) {
		for _, q := range part.Plexes {
			if q.State == records.PlexActive && layout.SamePlaces(p, q) {
				return true
			}
		}
	}
	return false
}
