package layout

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// For what a replica keeps a snapshot.
const (
	ForResync = recordpb.SnapshotUse_SNAPSHOT_USE_RESYNC
	ForVerify = recordpb.SnapshotUse_SNAPSHOT_USE_VERIFY
	ForBranch = recordpb.SnapshotUse_SNAPSHOT_USE_BRANCH
)

// Fallback says whether a snapshot has the state that a takeover goes back to during a resynchronisation.
func Fallback(s *recordpb.Volume) bool {
	return s.GetSnapshot().GetUse() == ForResync || s.GetSnapshot().GetUse() == ForBranch
}

// Bounds of a replica.
const (
	MaxSecondaries = 32
	MaxReplicated  = 1024 // volumes

	mapPageEntries           = 511
	minMapPages, maxMapPages = 8, 1024
	minRegionShift           = 14
	usualRegion              = 64 << 10
)

// ReplicaLogs of a group. Each has the record of its replica.
func ReplicaLogs(g *recordpb.Group) []*recordpb.Volume {
	return slices.DeleteFunc(slices.Clone(g.Volumes), func(v *recordpb.Volume) bool { return v.Replica == nil })
}

// LogOf the replica that a volume belongs to, which may be the volume itself; nil: it belongs to none.
func LogOf(g *recordpb.Group, v *recordpb.Volume) *recordpb.Volume {
	switch {
	case v.GetReplica() != nil:
		return v
	case v.GetBinding() != nil:
		return ByID(g, v.Binding.Log)
	}
	return nil
}

// Bound are the volumes whose writes go through a log. Some may have left its configuration.
func Bound(g *recordpb.Group, log *recordpb.Volume) []*recordpb.Volume {
	return slices.DeleteFunc(slices.Clone(g.Volumes), func(v *recordpb.Volume) bool {
		return !bytes.Equal(v.Binding.GetLog(), log.Id)
	})
}

// BoundAs is the volume that a log knows by a number; nil: there is none.
func BoundAs(g *recordpb.Group, log *recordpb.Volume, number uint32) *recordpb.Volume {
	for _, v := range g.Volumes {
		if v.Binding.GetNumber() == number && bytes.Equal(v.Binding.GetLog(), log.Id) {
			return v
		}
	}
	return nil
}

// Configured is the volume of a configuration that has a number; nil: there is none.
func Configured(c *replicapb.Config, number uint32) *replicapb.Volume {
	for _, v := range c.GetVolumes() {
		if v.Number == number {
			return v
		}
	}
	return nil
}

// MemberNamed so in a configuration; nil: there is none.
func MemberNamed(c *replicapb.Config, name string) *replicapb.Member {
	for _, m := range c.GetMembers() {
		if m.Name == name {
			return m
		}
	}
	return nil
}

// IsBunker says whether a member keeps only the log.
func IsBunker(c *replicapb.Config, member string) bool {
	return MemberNamed(c, member).GetBunkerOf() != ""
}

// Marked are the snapshots that a replica has asked for by a label.
func Marked(g *recordpb.Group, log *recordpb.Volume, mark string) []*recordpb.Volume {
	return slices.DeleteFunc(Snapshots(g), func(s *recordpb.Volume) bool {
		return mark == "" || s.Snapshot.Mark != mark || !bytes.Equal(SourceOf(g, s).GetBinding().GetLog(), log.Id)
	})
}

// MapPages for volumes of so many bytes, which may double.
func MapPages(length int64) uint32 {
	return uint32(min(max(2*(length/usualRegion)/mapPageEntries+1, minMapPages), maxMapPages))
}

// MinLog is the least length of a log: its headers, its change map and a circle of 4 MiB.
func MinLog(mapPages uint32) int64 { return roundUp(512<<10+int64(mapPages)*4096+4*Unit, Unit) }

// UsualLog is the length of a log for volumes of so many bytes.
func UsualLog(length int64) int64 { return roundUp(min(max(length/10, 64*Unit), 16<<30), Unit) }

// Configure adds volumes to a configuration. Each gets a run of the change map behind the others, with room to double.
// Runs overlap when the map is full: that costs comparisons in a resynchronisation, and loses nothing.
func Configure(c *replicapb.Config, added ...*replicapb.Volume) {
	entries := int64(c.MapPages) * mapPageEntries
	run := func(v *replicapb.Volume, shift uint32) int64 { return 2 * ((v.Length-1)>>shift + 1) }
	next, room := int64(0), entries
	for _, v := range c.Volumes {
		next = max(next, int64(v.FirstEntry)+run(v, v.RegionShift))
		room = max(entries-next, entries/4)
	}
	shift := uint32(minRegionShift)
	for ; shift < 40; shift++ {
		var all int64
		for _, v := range added {
			all += run(v, shift)
		}
		if all <= room {
			break
		}
	}
	for _, v := range added {
		v.FirstEntry, v.RegionShift = uint32(next%entries), shift
		next += run(v, shift)
	}
	c.Volumes = append(c.Volumes, added...)
	slices.SortFunc(c.Volumes, func(a, b *replicapb.Volume) int { return cmp.Compare(a.Number, b.Number) })
}

// replicaTable has the addresses that this site knows of its peers: they may be newer than the configuration's, which
// can't come before the link does.
func replicaTable(g *recordpb.Group, v *recordpb.Volume) *replicapb.Table {
	r := v.Replica
	if r == nil || r.Sponsor != "" {
		return nil
	}
	config := proto.CloneOf(r.Config)
	for _, m := range config.Members {
		if p := PeerWith(g, m.Key); p != nil {
			m.Addresses = Shifted(p.Addresses, 1)
		}
	}
	return &replicapb.Table{
		Config: config, Member: g.Site.Name, Key: g.Site.Key, Listen: Shifted([]string{Listen(g.Site)}, 1)[0],
		Founding: r.Founding, Paused: r.Paused, Leaving: r.Leaving, Abandoned: r.Abandoned, Renewal: r.Renewal,
		LaterKeys: g.Site.LaterKeys, Replaced: g.Site.Replaced,
	}
}

func bindingTable(g *recordpb.Group, v *recordpb.Volume) *replicapb.Binding {
	if LogOf(g, v).GetReplica().GetSponsor() != "" {
		return nil
	}
	return v.Binding
}
