package manager

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// TestPriorityReachesLogsAndCaches, since the volume's writes wait for those.
func TestPriorityReachesLogsAndCaches(t *testing.T) {
	s := newCountry(t).site("east", false, 2)
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: 4 * mib})
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "other", Size: mib})
	s.do(&v1.CreateSnapshotsRequest{Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{"db"}}, Label: "s"})
	s.refuses(&v1.SetVolumeRequest{Volume: "db", Priority: new("urgent")}, "low, normal and high")

	for name, want := range map[string]int32{" High": 1, "low": -1, "normal": 0} {
		s.do(&v1.SetVolumeRequest{Volume: "db", Priority: &name})
		s.reboot()
		s.c.eventually("all are served", func() bool { return len(s.path.All()) == len(s.config().Volumes) })
		helpers := 0
		for _, v := range s.config().Volumes {
			served, err := s.path.Find(v.Id)
			if err != nil {
				t.Fatal(err)
			}
			helps := v.Log || v.Cache != nil
			if got := served.Table.Priority; (helps || v.Name == "db") && got != want || v.Name == "other" && got != 0 {
				t.Errorf("after %q volume %s has priority %d", name, v.Name, got)
			}
			if helps {
				helpers++
				s.refuses(&v1.SetVolumeRequest{Volume: v.Name, Priority: new("high")}, "set theirs")
			}
		}
		if helpers != 2 {
			t.Fatalf("there are %d logs and caches", helpers)
		}
	}
}
