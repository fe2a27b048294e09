package manager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/replication"
)

// overflow the log of a replica made by apart, with writes to all of db but its first MiB.
func (s *rigSite) overflow(b byte) {
	for range 3 {
		s.put("db", 1, 3, b)
	}
}

func (s *rigSite) health(volume string) v1.VolumeState {
	return s.do(&v1.ShowVolumeRequest{Volume: "data/" + volume}).(*v1.ShowVolumeResponse).Volume.State
}

// beginsPass has a Secondary that was cut off compare its first MiB slowly, and cuts it off again.
func (s *rigSite) beginsPass() {
	s.disks[dataDisk].Latency = 50 * time.Millisecond
	s.cut = false
	s.c.eventually("the pass is under way", func() bool {
		return replication.LinkTo(s.state(), "east").GetPassDone() >= mib
	})
	s.cut = true
	s.disks[dataDisk].Latency = time.Millisecond
}

func TestResynchronisationMendsWhatItsSnapshotsKeep(t *testing.T) {
	c, east, west := apart(t, nil)
	west.cut = true
	east.put("db", 0, 1, 'a') // the pass compares it, and it has not changed
	east.overflow('b')
	west.rotBlock(0)
	west.beginsPass()
	c.runFor(10*time.Second, nil)
	if !west.do(&v1.TakeoverReplicaRequest{}).(*v1.TakeoverReplicaResponse).Reverted {
		t.Fatal("the pass had ended")
	}
	west.has("db", "aa..")
}

// torn returns a former Secondary that was forced to take over in the middle of a pass without snapshots.
func torn(t *testing.T) (c *country, east, west *rigSite) {
	c, east, west = apart(t, nil)
	west.do(&v1.SnapshotReplicaRequest{Label: "night"})
	west.cut = true
	east.put("db", 0, 1, 'b')
	east.overflow('b')
	west.beginsPass()
	west.do(&v1.ResyncReplicaRequest{Force: true})
	west.do(&v1.TakeoverReplicaRequest{Force: true})
	return c, east, west
}

func TestTornVolumeIsMarked(t *testing.T) {
	for _, until := range []string{"accepted", "restored"} {
		t.Run(until, func(t *testing.T) {
			c, east, west := torn(t)
			west.reboot()
			west.cut = false
			west.settles()
			for _, s := range []*rigSite{west, east} {
				s.says("holdfast replica accept data/db db")
				info, health := s.show(), s.health("db")
				if info.State != "degraded" || !info.Volumes[0].Torn || health != v1.VolumeState_VOLUME_STATE_DEGRADED {
					t.Errorf("UNSAFE: %s calls the volume %s: %v", s.name, health, info)
				}
			}
			east.refuses(&v1.AcceptReplicaRequest{}, "Primary")
			west.refuses(&v1.AcceptReplicaRequest{Volumes: []string{"wal"}}, "wal")
			if until == "accepted" {
				west.do(&v1.AcceptReplicaRequest{})
			} else {
				west.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"db.night"}, Force: true})
			}
			c.eventually("both are ok", func() bool { return west.show().State == "ok" && east.show().State == "ok" })
			west.refuses(&v1.AcceptReplicaRequest{}, "nothing to accept")
		})
	}
}

func TestTakeoverInTheMiddleOfARestoreIsMarked(t *testing.T) {
	_, east, west := apart(t, nil)
	east.do(&v1.SnapshotReplicaRequest{Label: "night"})
	east.put("db", 0, 4, 'b')
	east.settles()
	west.snapshotAs("db", "own", "ready")
	east.do(&v1.SetVolumeRequest{Volume: "data/db", CopyRate: new(int64(1))})
	east.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"db.night"}})
	west.says("half restored")
	west.cut = true
	west.refuses(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"db.own"}}, "last good copy")
	west.do(&v1.TakeoverReplicaRequest{Force: true})
	west.says("holdfast replica accept data/db db")
}

func TestRestoreThatIsGivenUpIsMarked(t *testing.T) {
	c, east, west := apart(t, nil)
	east.do(&v1.SnapshotReplicaRequest{Label: "night"})
	east.put("db", 1, 1, 'b')
	east.rotBlock(0) // the snapshot can't save that
	west.rotBlock(0)
	east.put("db", 0, 1, 'b')
	c.runFor(5*time.Second, nil)
	east.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"db.night"}, Force: true})
	c.runFor(30*time.Second, nil)
	east.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{"db.night"}, Force: true})
	west.says("holdfast replica accept data/db db")
	east.do(&v1.AcceptReplicaRequest{})
	east.do(&v1.SetReplicaRequest{Settings: &v1.ReplicaSettings{Compression: new("lz4")}})
	if east.show().Volumes[0].Torn {
		t.Error("the next configuration brings the mark back")
	}
}

func TestReplacedVolumeIsNotKeptInASnapshot(t *testing.T) {
	c, east, west := apart(t, nil)
	east.do(&v1.CreateVolumeRequest{
		Group: "data", Name: "wal", Size: mib, Rules: &v1.VolumeRules{Disks: []string{"data01"}},
	})
	east.put("wal", 0, 1, 'w')
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	east.settles()
	c.runFor(5*time.Second, nil)
	east.kill(logDisk)
	east.reboot()
	east.noticesFailure()
	east.repairs(&v1.RepairReplicaRequest{Volumes: []string{"db"}, Force: true})
	c.runFor(5*time.Second, nil)
	west.do(&v1.TakeoverReplicaRequest{})
	west.settles()
	kept := records.VolumeNames(layout.Snapshots(east.config()))
	if len(kept) != 1 || !strings.HasPrefix(kept[0], "wal.before-repair") {
		t.Fatalf("it keeps %v, and only wal had anything", kept)
	}
	east.has(kept[0], "w")
	c.eventually("db counts as filled", func() bool { return len(east.replica().Record().Renewal.Emptied) == 0 })
}

func TestRepairPlansNoHandOverToAnUnfitSite(t *testing.T) {
	c, east, west := apart(t, nil)
	west.kill(dataDisk)
	east.put("db", 2, 1, 'b')
	c.eventually("west is not usable", func() bool { return !east.show().Members[0].Usable })
	east.refuses(&v1.RepairReplicaRequest{Volumes: []string{"db"}, DryRun: true}, "no other site replicates")
}

func TestWarningWithoutRoomForANewLog(t *testing.T) {
	_, east, _ := apart(t, nil)
	east.do(&v1.SetReplicaRequest{Settings: &v1.ReplicaSettings{LogFailure: new("replace")}})
	if info := east.show(); info.NoSpareLog != "" {
		t.Errorf("with room: %v", info)
	}
	east.fillGroup(0)
	if info := east.show(); info.NoSpareLog == "" || !strings.Contains(fmt.Sprint(info.Conditions), "dg add-disk") {
		t.Errorf("without room: %v", info)
	}
	east.do(&v1.SetReplicaRequest{Settings: &v1.ReplicaSettings{LogFailure: new("fail")}})
	if info := east.show(); info.NoSpareLog != "" {
		t.Errorf("without the setting: %v", info)
	}
}

func TestRoleMovesDespiteABlockThatNobodyHas(t *testing.T) {
	c, east, west := apart(t, nil)
	east.rotBlock(0)
	west.rotBlock(0)
	west.has("db", "!a..")
	east.says("of=/dev/holdfast/data/db bs=4096 seek=0 ")
	c.eventually("west is usable", func() bool { return west.show().Usable && east.show().Members[0].Usable })
	east.do(&v1.MigrateReplicaRequest{})
	west.has("db", "!a..")
	c.eventually("east is usable", func() bool { return east.show().Usable })
	for _, s := range []*rigSite{east, west} {
		if info := s.show(); info.State != "degraded" {
			t.Errorf("%s hides the block: %v", s.name, info)
		}
	}
	west.cut = true
	notes := east.do(&v1.TakeoverReplicaRequest{}).(*v1.TakeoverReplicaResponse).Notes
	if !strings.Contains(fmt.Sprint(notes), "bad blocks") {
		t.Errorf("the takeover says %q", notes)
	}
	east.has("db", "!a..")
	east.put("db", 0, 1, 'c')
	east.has("db", "ca..")
}

func TestAddedVolumeNamesTheBlockThatHoldsItUp(t *testing.T) {
	c, east, west := apart(t, nil)
	east.do(&v1.CreateVolumeRequest{
		Group: "data", Name: "wal", Size: 2 * mib, Rules: &v1.VolumeRules{Disks: []string{"data02"}},
	})
	east.put("wal", 0, 2, 'w')
	piece := layout.Find(east.config(), "wal").Plexes[0].Columns[0].Pieces[0].GetSubdisk()
	c.runFor(5*time.Second, nil)
	east.disks[dataDisk].Rot(piece.Offset + mib)
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	c.eventually("it names the block", func() bool {
		return strings.Contains(east.show().Volumes[1].Obstacle, "of=/dev/holdfast/data/wal bs=4096 seek=256 ")
	})
	east.put("wal", 1, 1, 'x')
	east.settles()
	west.has("wal", "wx")
}
