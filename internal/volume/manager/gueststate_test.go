package manager

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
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
