package manager

import (
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
)

// shrink a disk to the beginning of its space for volumes, until the records have marked what it has of a volume.
func (s *rigSite) shrink(path, disk, volume string) {
	record, _ := diskNamed(s.config(), disk)
	s.media[path].size = record.PublicOffset
	s.do(&v1.ShowDiskGroupRequest{Name: "data"})
	s.c.eventually("the volume is lost to the cut", func() bool {
		return !records.Startable(layout.Find(s.config(), volume))
	})
}

func TestPrimaryOutlivesACutOfItsLog(t *testing.T) {
	for _, failure := range []string{"fail", "replace"} {
		t.Run(failure, func(t *testing.T) {
			_, east, west := apart(t, &v1.ReplicaSettings{LogFailure: &failure})
			east.put("db", 2, 1, 'b') // only the log has that yet
			east.shrink(logDisk, "data03", "db.srl")
			if failure == "fail" {
				east.repairs(&v1.RepairReplicaRequest{})
			}
			east.put("db", 3, 1, 'c')
			east.has("db", "aabc")
			east.settles()
			west.has("db", "aabc")
		})
	}
}

func TestCutVolumeGetsNoNewMaps(t *testing.T) {
	s := newCountry(t).site("east", false, 3)
	rules := &v1.VolumeRules{Mirrors: 1, Disks: []string{"data03"}}
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: mib, Rules: rules})
	s.put("db", 0, 1, 'a')
	s.c.runFor(time.Minute, nil)
	s.disks["/d2"].Fault = func(r *block.Request) error {
		if r.Op == block.Write {
			t.Errorf("UNSAFE: %d bytes at %d are written after the cut", r.Length, r.Offset)
		}
		return nil
	}
	s.shrink("/d2", "data03", "db")
}

// All disks have shrunk, so no record can take the cut. Nothing but the manager's memory shows the loss.
func TestCutOutlastsADeport(t *testing.T) {
	t.Run("seen before", func(t *testing.T) { cutAndDeport(t, 10*time.Second) })
	t.Run("seen by the deport", func(t *testing.T) { cutAndDeport(t, 0) })
}

func cutAndDeport(t *testing.T, pause time.Duration) {
	s := newCountry(t).site("east", false, 1)
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: mib, Rules: &v1.VolumeRules{Mirrors: 1}})
	s.put("db", 0, 1, 'a')
	size := s.media["/d0"].size
	s.media["/d0"].size = s.config().Disks[0].PublicOffset
	s.c.runFor(pause, nil)
	_, _ = s.try(&v1.DeportDiskGroupRequest{Name: "data"}) // it can't give the lock back
	s.media["/d0"].size = size
	s.do(&v1.ImportDiskGroupRequest{Group: "data"})
	s.c.runFor(10*time.Second, nil)
	if records.Startable(layout.Find(s.config(), "db")) {
		t.Error("UNSAFE: the volume is in use again after the import")
	}
}

func TestRefreshOfACutSnapshotIsRefused(t *testing.T) {
	s := newCountry(t).site("east", false, 3)
	on := func(disk string) *v1.VolumeRules { return &v1.VolumeRules{Mirrors: 1, Disks: []string{disk}} }
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: mib, Rules: on("data01")})
	s.do(&v1.CreateSnapshotsRequest{
		Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{"db"}}, Names: map[string]string{"db": "copy"},
		Kind: "full", Rules: on("data03"),
	})
	s.idles()
	s.shrink("/d2", "data03", "copy")
	s.refuses(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"copy"}}, "its disks have shrunk")
}
