package manager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func (s *rigSite) sets() (text string) {
	for _, set := range s.do(&v1.ListVolumeSetsRequest{}).(*v1.ListVolumeSetsResponse).Sets {
		text += fmt.Sprint(set.Name, set.Volumes)
	}
	return text
}

func TestReplicatedSet(t *testing.T) {
	c, east, west := twoSites(t)
	expect := func(primary *rigSite, sets string, replicated int) {
		t.Helper()
		primary.settles()
		c.runFor(time.Second, nil)
		for _, s := range []*rigSite{east, west} {
			if got, n := s.sets(), len(s.show().Volumes); got != sets || n != replicated {
				t.Fatalf("site %s has the sets %q and replicates %d volumes, not %q and %d",
					s.name, got, n, sets, replicated)
			}
		}
	}
	add := func(v string) *v1.ChangeVolumeSetRequest {
		return &v1.ChangeVolumeSetRequest{Set: "data/shop", Add: []string{v}}
	}
	east.do(add("db"))
	q := replicating(&v1.NewSecondary{})
	q.Volumes, q.VolumeSet = nil, "shop"
	east.do(q)
	expect(east, "shop[db]", 1)

	east.create("wal", 2)
	east.do(add("wal"))
	expect(east, "shop[db wal]", 2)

	east.create("twin", 2)
	west.create("twin", 2)
	east.refuses(add("twin"), "holdfast replica add data/shop data/twin")
	west.refuses(add("twin"), "run the command at the Primary")
	expect(east, "shop[db wal]", 2)

	west.do(&v1.MigrateReplicaRequest{})
	west.do(&v1.ChangeVolumeSetRequest{Set: "data/shop", Remove: []string{"db"}})
	expect(west, "shop[wal]", 2)

	west.do(add("db"))
	west.do(&v1.RemoveReplicaVolumesRequest{Volumes: []string{"wal"}})
	if said := fmt.Sprint(west.show().Conditions); !strings.Contains(said, "wal of volume set shop is not replicated") {
		t.Errorf("the conditions are %s", said)
	}
	west.do(&v1.ChangeVolumeSetRequest{Set: "data/shop", Remove: []string{"db", "wal"}})
	expect(west, "", 1)
}
