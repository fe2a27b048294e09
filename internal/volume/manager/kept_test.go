package manager

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
)

// The other snapshot takes more of the cache, and would go first by that.
func TestKeptSnapshotGivesWayToAFullCache(t *testing.T) {
	s := newCountry(t).site("east", false, 2)
	s.create("a", 4)
	s.create("b", 8)
	s.put("a", 0, 4, 'a')
	s.put("b", 0, 8, 'b')
	s.do(&v1.CreateCacheRequest{Group: "data", Name: "cache", Size: 12 * mib, Limit: 12 * mib})
	s.do(&v1.CreateSnapshotsRequest{Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{"a"}},
		Label: "kept", ReadOnly: true, Comment: terms.KeptForBackup + "0123)"})
	s.snapshot("b", "monday")
	s.put("a", 0, 4, 'c')
	s.idles()
	s.put("b", 0, 8, 'd')
	s.c.eventually("the kept snapshot is broken", func() bool {
		return layout.Find(s.config(), "a.kept").Snapshot.Broken != ""
	})
	s.has("monday", "bbbbbbbb")
}
