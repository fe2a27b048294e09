package manager

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
)

// slowSites are paired, and their free space has old contents. East has a volume db that is too long to zero at once.
func slowSites(t *testing.T, disks int) (c *country, east, west *rigSite) {
	c = slowCountry(t)
	east, west = c.site("east", false, 1), c.site("west", false, disks)
	east.pair(west)
	east.create("db", 36)
	east.put("db", 1, 1, 'a')
	return c, east, west
}

// leavesWithoutLeftovers: the site deletes its part of the replica, and db does not show what its disks held before.
func (s *rigSite) leavesWithoutLeftovers() {
	s.t.Helper()
	s.do(&v1.DeleteReplicaRequest{Force: true})
	s.c.eventually(s.name+" has left", func() bool { return len(s.replicas()) == 0 })
	data := make([]byte, mib)
	for at := int64(0); at < layout.Find(s.config(), "db").Length; at += mib {
		err := s.submit("db", block.Request{Op: block.Read, Offset: at, Length: mib, Data: data})
		if err != nil || bytes.Count(data, []byte{0})+bytes.Count(data, []byte{'a'}) != mib {
			s.t.Fatalf("%s: MiB %d of db has what nobody wrote there, or can't be read: %v", s.name, at/mib, err)
		}
	}
}

func TestUncopiedSecondaryShowsNoLeftovers(t *testing.T) {
	for name, open := range map[string]func(east, west *rigSite){
		"replica deleted":   func(east, _ *rigSite) { east.do(&v1.DeleteReplicaRequest{}) },
		"Secondary removed": func(east, _ *rigSite) { east.do(&v1.RemoveSecondaryRequest{}) },
		"forced takeover": func(east, west *rigSite) {
			east.cut = true
			west.reboot()
			west.do(&v1.TakeoverReplicaRequest{Force: true})
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, east, west := slowSites(t, 1)
			east.do(replicating(&v1.NewSecondary{Stopped: true}))
			c.runFor(time.Second, nil)
			open(east, west)
			c.runFor(time.Second, nil)
			west.has("db", zeroes(36))
		})
	}
}

// TestSecondariesZeroAtDifferentSpeeds: the site that is ready first must not begin anew for the other one.
func TestSecondariesZeroAtDifferentSpeeds(t *testing.T) {
	c, east, west := slowSites(t, 2)
	north := c.site("north", false, 1)
	east.pair(north)
	east.do(replicating(
		&v1.NewSecondary{Site: "west", Stopped: true, Rules: &v1.VolumeRules{Mirrors: 2}},
		&v1.NewSecondary{Site: "north", Stopped: true},
	))
	west.leavesWithoutLeftovers()
	north.leavesWithoutLeftovers()
}

func TestZeroingAtASecondaryHoldsUpNothing(t *testing.T) {
	c, east, west := slowSites(t, 1)
	c.slow = mib / 2 // longer than a call between sites may take
	var err error
	east.inFiber(func() {
		_, err = east.m.Do(context.Background(), Caller{Within: 5 * time.Second}, replicating(&v1.NewSecondary{}))
	})
	if err == nil || !strings.Contains(err.Error(), "site west: the new space of volume db is being zeroed") {
		t.Errorf("a caller with a deadline gets %v", err)
	}
	if east.volumes() != "db" || west.volumes() != "" {
		t.Errorf("east has %q, and west has %q", east.volumes(), west.volumes())
	}
	west.reboot()
	east.do(replicating(&v1.NewSecondary{Stopped: true}))
	west.leavesWithoutLeftovers()
}

func TestZeroingAtASecondaryFails(t *testing.T) {
	_, east, west := slowSites(t, 1)
	west.disks["/d0"].Fault = func(q *block.Request) error {
		if q.Op == block.Zero && q.Length > 8*mib { // the log and the ends of the volume pass
			return block.ErrIO
		}
		return nil
	}
	east.refuses(replicating(&v1.NewSecondary{}), "site west", "can't be zeroed")
}

func TestAddedVolumeShowsNoLeftovers(t *testing.T) {
	for name, away := range map[string]bool{"connected": false, "away": true} {
		t.Run(name, func(t *testing.T) {
			c, east, west := slowSites(t, 1)
			east.put("db", 0, 36, 'a') // holes would be there at once
			east.create("wal", 1)
			east.do(&v1.CreateReplicaRequest{
				Group: "data", Volumes: []string{"wal"}, LogSize: 5 * mib, Secondaries: []*v1.NewSecondary{{}},
			})
			east.settles()
			east.do(&v1.SetReplicaRequest{Settings: &v1.ReplicaSettings{Bandwidth: new(int64(64 << 10))}})
			west.cut = away
			east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"db"}, Force: away})
			west.cut = false
			patience := time.Second // the log must not have to wait for the zeroing
			if away {
				patience = time.Minute
			}
			if !c.runFor(patience, func() bool { return layout.Find(west.config(), "db") != nil }) {
				t.Fatalf("west has only %q", west.volumes())
			}
			west.cut = true
			west.leavesWithoutLeftovers()
		})
	}
}

func TestRepairedVolumeShowsNoLeftovers(t *testing.T) {
	repair := func(disks ...string) *v1.RepairReplicaRequest {
		return &v1.RepairReplicaRequest{Volumes: []string{"db"}, Disks: disks, Force: true}
	}
	for name, renew := range map[string]func(*rigSite){
		"on another disk": func(s *rigSite) { s.do(repair("data02")) },
		"over its old space": func(s *rigSite) {
			s.do(&v1.DeleteVolumeRequest{Volume: "data/before", Purge: true}) // the volume would begin earlier
			s.do(repair("data01"))
		},
		"on a disk that replaces its own": func(s *rigSite) {
			s.kill("/d0")
			s.plug("/d9")
			s.reboot()
			s.do(&v1.ReplaceDiskRequest{Group: "data", Disk: "data01", Path: "/d9", Force: true})
			if !records.Startable(layout.Find(s.config(), "db")) {
				s.do(repair())
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, east, west := slowSites(t, 3)
			on := func(disk string) *v1.VolumeRules { return &v1.VolumeRules{Disks: []string{disk}} }
			west.do(&v1.CreateVolumeRequest{Group: "data", Name: "before", Size: 8 * mib, Rules: on("data01")})
			east.replicate(&v1.NewSecondary{Rules: on("data01"), LogRules: on("data03")})
			west.cut = true
			renew(west)
			west.leavesWithoutLeftovers()
		})
	}
}
