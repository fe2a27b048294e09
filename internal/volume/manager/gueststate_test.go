package manager

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func TestGuestStateIsInSnapshots(t *testing.T) {
	s := newCountry(t).site("east", false, 2)
	s.create("db", 2)
	s.create("db.nvram", 2)
	s.put("db.nvram", 0, 1, 'a')
	s.snapshot("db", "clone")
	s.put("db.nvram", 0, 1, 'b')
	s.has("clone.nvram", "a.")
	s.refuses(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"clone"}}, "TPM in db.nvram")
	s.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"clone", "clone.nvram"}})
	s.idles()
	s.has("db.nvram", "a.")

	s.create("other", 2)
	s.snapshot("other", "other.nvram") // only a snapshot with that label
	s.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"other.nvram"}})
}

func TestGuestStateIsReplicated(t *testing.T) {
	_, east, west := twoSites(t)
	east.create("db.nvram", 2)
	east.put("db.nvram", 0, 1, 'a')
	east.do(replicating(&v1.NewSecondary{}))
	east.settles()
	west.do(&v1.MigrateReplicaRequest{})
	west.has("db.nvram", "a.")
}

// guestSite has the disk db and its state. Each label gets snapshots of both, in which the state has its first letter.
func guestSite(t *testing.T, labels ...string) *rigSite {
	s := newCountry(t).site("east", false, 2)
	s.create("db", 2)
	s.create("db.nvram", 2)
	for _, label := range labels {
		s.put("db.nvram", 0, 1, label[0])
		s.do(&v1.CreateSnapshotsRequest{
			Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{"db"}}, Label: label,
		})
	}
	s.put("db.nvram", 0, 1, 'n')
	return s
}

func (s *rigSite) hasSnapshots(want string) {
	s.t.Helper()
	if got := strings.Join(records.VolumeNames(layout.Snapshots(s.config())), " "); got != want {
		s.t.Errorf("the snapshots are %q, want %q", got, want)
	}
}

func TestGuestStateOfASnapshotIsCloned(t *testing.T) {
	s := guestSite(t, "early", "late")
	s.snapshot("db.early", "clone")
	s.has("clone.nvram", "e.")
}

func TestGuestStateSnapshotIsDeleted(t *testing.T) {
	s := guestSite(t, "early", "late")
	s.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{"db.early"}})
	s.hasSnapshots("db.late db.nvram.late")

	s.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{"db.nvram.late"}})
	s.create("db.late.nvram", 2) // no snapshot, so it stays
	s.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{"db.late"}})
	s.has("db.late.nvram", "..")
}

func TestGuestStateWithItsOwnNameStays(t *testing.T) {
	s := guestSite(t, "early")
	s.do(&v1.SetVolumeRequest{Volume: "data/db.nvram.early", NewName: new("precious")})
	s.refuses(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"db.early"}}, "precious has the UEFI")
	s.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{"db.early"}})
	s.has("precious", "e.")
}

func TestGuestStateOfARenamedSnapshotIsNotLeftBehind(t *testing.T) {
	s := guestSite(t, "early")
	s.do(&v1.SetVolumeRequest{Volume: "data/db.early", NewName: new("gold")})
	both := []string{"gold", "db.nvram.early"}
	for _, one := range both {
		s.refuses(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{one}}, "TPM of gold: name both")
	}
	s.has("db.nvram.early", "e.")
	s.do(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: both})
	s.has("db.nvram.early", "n.")
}

func TestGuestStateOfARenamedDiskStaysPaired(t *testing.T) {
	s := guestSite(t, "early")
	s.do(&v1.SetVolumeRequest{Volume: "data/db", NewName: new("web")})
	s.do(&v1.SetVolumeRequest{Volume: "data/db.nvram", NewName: new("web.nvram")})
	s.do(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"db.early"}})
	s.has("db.nvram.early", "n.")
	s.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{"db.early"}})
	s.hasSnapshots("")
}

func TestGuestStateSnapshotIsRefreshed(t *testing.T) {
	s := guestSite(t, "early", "late")
	s.refuses(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"db.nvram.early"}}, "TPM of db.early")
	s.do(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"db.early"}})
	s.has("db.nvram.early", "n.")
	s.has("db.nvram.late", "l.")

	both := []string{"db.early", "db.nvram.early", "db.late", "db.nvram.late"}
	s.do(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: both})
	s.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{"db.late"}}) // all four have one moment
	s.hasSnapshots("db.early db.nvram.early")
}

func TestGuestStateIsRestoredWithItsDisk(t *testing.T) {
	s := guestSite(t, "early", "late")
	for names, risk := range map[string]string{
		"db.early":               "unless you name db.nvram.early too",
		"db.nvram.early":         "unless you name db.early too",
		"db.early db.nvram.late": "different moments",
	} {
		s.refuses(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: strings.Fields(names)}, risk)
	}
}

func TestGuestStateExpiresWithItsDisk(t *testing.T) {
	s := guestSite(t)
	first := s.do(&v1.SetScheduleRequest{
		Group: "data", Name: "h", Sources: &v1.SnapshotSources{Volumes: []string{"db"}},
		Every: durationpb.New(time.Minute), Keep: 2,
	}).(*v1.SetScheduleResponse).Snapshots
	turn := func() []*recordpb.Volume {
		s.c.runFor(61*time.Second, nil)
		return layout.Snapshots(s.config())
	}
	// A state that had stayed of the second turn would push out that of the first.
	second := turn()[2:]
	s.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{second[0].Name}})
	s.hasSnapshots(first[0].Name + " " + first[1].Name)
	if all := turn(); len(all) != 4 {
		t.Errorf("two turns should be kept: %v", records.VolumeNames(all))
	}
	if all := turn(); len(all) != 4 || all[0].Name == first[0].Name {
		t.Errorf("the first pair should be gone: %v", records.VolumeNames(all))
	}
	c := s.config()
	oldest := layout.Snapshots(c)[:2]
	if batches := snapshotting.ExpiredTogether(c, oldest[1:]); len(batches) > 0 {
		t.Errorf("a state expires before its disk: %v", records.VolumeNames(batches[0]))
	}
	if batches := snapshotting.ExpiredTogether(c, oldest); len(batches) != 1 || len(batches[0]) != 2 {
		t.Errorf("a disk that is in use would lose its state: %d changes", len(batches))
	}
}
