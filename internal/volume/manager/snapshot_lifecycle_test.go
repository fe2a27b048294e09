package manager

import (
	"errors"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

func (s *rigSite) cacheLength() int64 { return layout.Find(s.config(), "data.cache").Length }

func TestCacheGrowsAndShrinks(t *testing.T) {
	s := newCountry(t).site("east", false, 2)
	s.create("quiet", 1)
	s.create("busy", 4)
	s.put("quiet", 0, 1, 'q')
	s.put("busy", 0, 4, 'a')
	s.snapshot("quiet", "before")
	first, nights := s.cacheLength(), []string{"b", "c", "d", "e"}
	for _, night := range nights {
		s.snapshot("busy", night)
		s.put("busy", 0, 4, night[0])
	}
	if err := s.submit("quiet", block.Request{Op: block.Zero, Length: 4096}); err != nil {
		t.Fatal(err)
	}
	s.idles()
	s.has("b", "aaaa")
	s.refuses(&v1.ResizeVolumeRequest{Volume: "data/data.cache", Size: 8 * mib}, "delete snapshots first")
	s.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: nights[:3]})
	s.idles()
	if s.do(&v1.ResizeVolumeRequest{Volume: "data/data.cache", Size: 9 * mib}); s.cacheLength() != 9*mib {
		t.Errorf("the cache has %d bytes", s.cacheLength())
	}
	s.reboot()
	s.has("e", "dddd")
	s.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: nights[3:]})
	s.c.eventually("the cache has its first size", func() bool { return s.cacheLength() == first })
	s.has("before", "q")
}

func TestRestoreOfAReplicatedVolume(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	east.snapshot("db", "monday")
	west.snapshot("db", "local")
	east.put("monday", 7, 1, 'm')
	east.put("db", 1, 3, 'x')
	west.refuses(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"local"}}, "not its Primary")
	east.do(&v1.SetVolumeRequest{Volume: "data/db", CopyRate: new(int64(mib))})
	east.put("db", 5, 1, 'y') // the log alone has it
	west.events = nil
	east.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"monday"}, NoUndo: true})
	c.runFor(time.Second, nil)
	east.refuses(&v1.MigrateReplicaRequest{Site: "west"}, "is being restored")
	if info := west.show(); info.Usable {
		t.Errorf("UNSAFE: a half-restored copy: %v", info)
	}
	east.reboot()
	east.refuses(&v1.AttachVolumeRequest{Volume: "data/db"}, "is being restored")
	east.idles()
	east.settles()
	east.has("db", "aa..b..m")
	west.has("db", "aa..b..m")
	c.eventually("west is usable", func() bool { return west.show().Usable })
	east.put("db", 0, 1, 'z')
	east.reboot()
	east.settles()
	west.has("db", "za..b..m")
}

// TestRestoreEndsWithItsDevice: whoever has waited for the end mounts the volume at once.
func TestRestoreEndsWithItsDevice(t *testing.T) {
	c, east, _ := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	east.do(&v1.AttachVolumeRequest{Volume: "data/db"})
	east.snapshot("db", "monday")
	east.put("db", 1, 3, 'x')
	east.resumeLag = time.Second
	east.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"monday"}, NoUndo: true})
	c.eventually("the restore has ended", func() bool {
		list := east.do(&v1.ListSnapshotsRequest{Group: "data"}).(*v1.ListSnapshotsResponse)
		return list.Snapshots[0].State != snapshot.Restoring
	})
	if !east.m.hasDevice(east.iodState(), east.config(), layout.Find(east.config(), "db")) {
		t.Error("the volume has no block device yet")
	}
}

// TestRestoreEndsWithTheRole: after a failback it would overwrite what the other site has done since.
func TestRestoreEndsWithTheRole(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	east.snapshot("db", "monday")
	east.put("db", 0, 4, 'x')
	east.settles()
	east.do(&v1.SetVolumeRequest{Volume: "data/db", CopyRate: new(int64(1))})
	east.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"monday"}, NoUndo: true})
	east.cut = true
	west.do(&v1.TakeoverReplicaRequest{Force: true})
	east.cut = false
	c.eventually("the restore is given up", func() bool { return !layout.Rewriting(layout.Find(east.config(), "db")) })
	if err := east.fill("db", 0, 1, 'e'); !errors.Is(err, block.ErrReadOnly) {
		t.Errorf("a write to the former Primary: %v", err)
	}
}
