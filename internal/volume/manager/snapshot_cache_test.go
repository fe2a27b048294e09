package manager

import (
	"bytes"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
)

// cachedSite has db on one disk, and a cache on another. Only the snapshot "old" has blocks in there.
func cachedSite(t *testing.T) *rigSite {
	s := newCountry(t).site("east", false, 3)
	s.do(&v1.CreateVolumeRequest{
		Group: "data", Name: "db", Size: 2 * mib, Rules: &v1.VolumeRules{Disks: []string{"data01"}},
	})
	s.do(&v1.CreateCacheRequest{
		Group: "data", Name: "cache", Size: 16 * mib, Rules: &v1.VolumeRules{Disks: []string{"data02"}},
	})
	s.put("db", 0, 1, 'a')
	s.snapshot("db", "old")
	s.put("db", 0, 1, 'b')
	s.snapshot("db", "new")
	s.idles()
	return s
}

func (s *rigSite) rotSavedBlock() {
	s.t.Helper()
	disk, at, b := s.plexBytes("cache", 0)
	i := bytes.Index(b, bytes.Repeat([]byte{'a'}, block.Align))
	if i < 0 {
		s.t.Fatal("the cache has no saved block")
	}
	s.disks[disk].Put([]byte{'?'}, at+int64(i)+21)
}

func (s *rigSite) snapshotStates() string {
	var states []string
	for _, info := range s.do(&v1.ListSnapshotsRequest{}).(*v1.ListSnapshotsResponse).Snapshots {
		states = append(states, info.State)
	}
	return strings.Join(states, " ")
}

func TestScrubOfACacheWithoutMirrors(t *testing.T) {
	s := cachedSite(t)
	s.refuses(&v1.ScrubVolumeRequest{Volume: "data/old"}, "holdfast volume scrub data/cache")
	s.scrub("cache")
	if got := s.snapshotStates(); got != "ready ready" {
		t.Errorf("with a sound cache: %s", got)
	}
	s.rotSavedBlock()
	s.scrub("cache")
	if got := s.snapshotStates(); got != "damaged ready" {
		t.Errorf("with a bad block: %s", got)
	}
}

func TestStuckRestoreNamesTheWayOut(t *testing.T) {
	s := cachedSite(t)
	s.rotSavedBlock()
	restore := &v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"old"}}
	undo := s.do(restore).(*v1.RestoreSnapshotsResponse).Undo
	s.c.eventually("the task has an obstacle", func() bool {
		tasks := s.do(&v1.ListTasksRequest{}).(*v1.ListTasksResponse).Tasks
		return len(tasks) == 1 && strings.Contains(tasks[0].Obstacle, "checksum")
	})
	back := &v1.RestoreSnapshotsRequest{Group: "data", Snapshots: undo}
	s.refuses(back, "checksum", "snapshot delete data/old --force", "volume start data/db", "restore data/"+undo[0])
	s.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{"old"}, Force: true})
	s.do(&v1.StartVolumeRequest{Volume: "data/db"})
	s.idles()
	s.do(back)
	s.idles()
	s.has("db", "b.")
}

func TestSnapshotsAfterTheCacheHasDied(t *testing.T) {
	s := cachedSite(t)
	disk, _, _ := s.plexBytes("cache", 0)
	s.disks[disk].FailAll(block.ErrIO)
	delete(s.media, disk)
	s.reboot()
	s.put("db", 0, 2, 'c')
	s.idles()
	const advice = "holdfast snapshot delete data/old data/new"
	s.refuses(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"old"}}, advice)
	s.refuses(&v1.CreateSnapshotsRequest{Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{"db"}}}, advice)
	s.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{"old", "new"}})
	s.snapshot("db", "next")
	s.put("db", 0, 1, 'd')
	s.has("next", "cc")
}

// TestScrubOfALogWithoutMirrors: after a start, a bad page of the change map would say that everything has changed.
func TestScrubOfALogWithoutMirrors(t *testing.T) {
	s := newCountry(t).site("east", false, 1)
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: 4 * mib, NoChecksums: true})
	s.snapshot("db", "old")
	s.put("db", 1, 1, 'a')
	s.c.runFor(5*time.Second, nil)
	log := layout.ByID(s.config(), layout.Find(s.config(), "db").Tracking.Log).Name
	disk, at, b := s.plexBytes(log, 0)
	const changeMap = 4 * block.Align
	s.disks[disk].Put([]byte{b[changeMap+9] + 1}, at+changeMap+9)
	s.scrub(log)
	s.reboot()
	s.has("old", "....") // that waits until the log is read
	if got := s.diff("old", ""); got != ".x.." {
		t.Errorf("the difference is %q", got)
	}
}
