package manager

// What each node can tell of a shared group from the cluster's records, also while no node has imported it.

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/unlocking"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func freeByNode(c *recordpb.Group) map[string]int64 {
	ofDisk, ofNode := layout.Free(c), map[string]int64{}
	for _, d := range c.Disks {
		if node := layout.HostOf(d); node != "" && !d.Removed {
			ofNode[node] += ofDisk[d.Name]
		}
	}
	return ofNode
}

func sharedVolume(c *recordpb.Group, v *recordpb.Volume) *v1.SharedVolume {
	one := &v1.SharedVolume{Name: v.Name, Size: v.Length, Users: usersOf(v), Tags: v.Tags, Copies: map[string]bool{}}
	one.Role = records.RoleOf(v)
	one.Encryption = unlocking.Describe(v.Encryption)
	if v.Snapshot != nil {
		one.Source, one.TakenMs = layout.SourceOf(c, v).GetName(), v.Snapshot.Taken.AsTime().UnixMilli()
	}
	for _, p := range v.Plexes {
		for _, d := range c.Disks {
			if node := layout.HostOf(d); node != "" && layout.PlexUses(p, d.Id) {
				one.Copies[node] = one.Copies[node] || p.State == recordpb.PlexState_PLEX_STATE_ACTIVE
			}
		}
	}
	return one
}
