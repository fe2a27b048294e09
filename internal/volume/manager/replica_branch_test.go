package manager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/replication"
)

func TestCopyThatDiffersLendsNoBlock(t *testing.T) {
	c, east, west := twoSites(t)
	west.furnish()
	west.put("db", 4, 1, 'x')
	east.replicate(&v1.NewSecondary{Equal: true})
	east.verifies()
	west.says("differed from the Primary")
	c.runFor(5*time.Second, nil)
	disk, at, _ := east.plexBytes("db", 0)
	east.disks[disk].Rot(at + 4*mib)
	data := make([]byte, block.Align)
	err := east.submit("db", block.Request{Op: block.Read, Offset: 4 * mib, Length: block.Align, Data: data})
	if err == nil {
		t.Errorf("UNSAFE: the Primary reads %q", data[:4])
	}
}

func TestBackupMayHaveALostBranch(t *testing.T) {
	c, east, west := twoSites(t)
	north := c.site("north", false, 1)
	west.pair(north)
	east.replicate(&v1.NewSecondary{})
	east.do(&v1.CreateCheckpointRequest{Checkpoint: "tape"})
	east.settles()
	east.cut = true
	east.put("db", 7, 1, 'x')
	north.furnish()
	north.put("db", 7, 1, 'x') // as the backup has it
	c.runFor(10*time.Second, nil)
	west.do(&v1.TakeoverReplicaRequest{})
	east.cut = false
	added := west.do(&v1.AddSecondaryRequest{Secondary: &v1.NewSecondary{Site: "north", Checkpoint: "tape"}})
	west.settles()
	north.has("db", "aa..b...")
	if !strings.Contains(fmt.Sprint(added), "compares all blocks") {
		t.Errorf("the answer is %v", added)
	}
}

func TestHalfRestoredBranchIsTorn(t *testing.T) {
	_, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	east.do(&v1.SnapshotReplicaRequest{Label: "night"})
	east.put("db", 0, 8, 'x')
	east.settles()
	east.do(&v1.SetVolumeRequest{Volume: "data/db", CopyRate: new(int64(mib))})
	east.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"db.night"}})
	west.says("half restored")
	west.cut = true
	east.c.eventually("it has restored a part", func() bool { return east.show().Members[0].BehindBytes >= mib })
	east.reboot()
	west.do(&v1.TakeoverReplicaRequest{Force: true})
	west.cut = false
	east.says("a snapshot keeps")
	kept := east.show().Branch.GetSnapshots()
	if state, content := east.statesOfSnapshots()[kept[0]], east.content(kept[0]); state != "torn" {
		t.Errorf("UNSAFE: the branch has %s, and is %s", content, state)
	}
}

func TestBrokenBranchIsCalledLost(t *testing.T) {
	c, east, west := twoSites(t)
	east.put("db", 0, 8, 'a')
	east.replicate(&v1.NewSecondary{})
	east.do(&v1.CreateCacheRequest{Group: "data", Name: "cache", Size: 6 * mib, Limit: 6 * mib})
	east.cut = true
	east.put("db", 0, 1, 'x')
	c.runFor(10*time.Second, nil)
	west.do(&v1.TakeoverReplicaRequest{})
	west.put("db", 7, 1, 'y')
	east.cut = false
	west.settles()
	east.says("a snapshot keeps")
	for at := range int64(8) {
		west.put("db", at, 1, 'z')
		west.settles()
	}
	east.says("writes that only this site had are lost")
	if info := east.show(); info.Branch != nil || info.State == "ok" {
		t.Errorf("UNSAFE: it says %v", info)
	}
	east.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: records.VolumeNames(layout.Snapshots(east.config()))})
	if info := east.show(); info.State != "ok" {
		t.Errorf("without the snapshot it says %v", info)
	}
}

// withBacklog returns a Secondary whose log has a growth of db, the new volume wal, and writes to both. Its volumes
// lack all that.
func withBacklog(t *testing.T) (east, west *rigSite) {
	c, east, west := apart(t, &v1.ReplicaSettings{Synchronous: new("override")})
	east.do(&v1.ResizeReplicaRequest{Size: 16 * mib})
	east.create("wal", 1)
	east.settles()
	west.disks[dataDisk].Latency = 2 * time.Second
	east.put("db", 0, 1, 'b')
	east.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 5 * mib})
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	east.put("db", 4, 1, 'g')
	east.put("wal", 0, 1, 'w')
	c.runFor(500*time.Millisecond, nil)
	if layout.Find(west.config(), "wal") != nil {
		t.Fatal("the Secondary has kept up")
	}
	return east, west
}

func TestLeavingMemberFollowsItsLog(t *testing.T) {
	_, west := withBacklog(t)
	west.disks[dataDisk].Latency = time.Millisecond
	west.do(&v1.DeleteReplicaRequest{Force: true})
	west.comesTo("db wal")
	west.has("db", "ba..g")
	west.has("wal", "w")
}

func TestTakeoverWaitsForItsVolumes(t *testing.T) {
	east, west := withBacklog(t)
	east.cut = true
	west.disks[dataDisk].Latency = 100 * time.Millisecond
	west.do(&v1.TakeoverReplicaRequest{Force: true})
	if c := west.config(); layout.Find(c, "db").Length != 5*mib || layout.Find(c, "wal") == nil {
		t.Fatalf("UNSAFE: the takeover has ended with %s", west.volumes())
	}
	west.has("db", "ba..g")
}

func TestPlannedRepairOfALogKeepsTheLinkSynchronous(t *testing.T) {
	c, east, west := apart(t, &v1.ReplicaSettings{Synchronous: new("fail")})
	c.eventually("the link is synchronous", func() bool { return east.show().Members[0].Synchronous })
	repair := &v1.RepairReplicaRequest{Volumes: []string{"db.srl"}}
	west.refuses(repair, "writes at site east fail meanwhile")
	west.disks[logDisk].Latency = 200 * time.Millisecond
	for at := range int64(3) {
		unflushed := block.Request{Op: block.Write, Offset: at * mib, Length: mib, Data: make([]byte, mib)}
		if err := east.submit("db", unflushed); err != nil {
			t.Fatal(err)
		}
	}
	east.events = nil
	east.refuses(repair, "may fail until site west has caught up")
	repair.Force = true
	east.do(repair)
	east.put("db", 0, 1, 'b')
	if events := fmt.Sprint(east.events); strings.Contains(events, "resync") {
		t.Errorf("the repair has caused a pass: %s", events)
	}
}

// inAPass returns a Secondary that has lost its Primary in the middle of a pass. Its kept state is "aa..".
func inAPass(t *testing.T, before func(west *rigSite)) (east, west *rigSite) {
	c, east, west := apart(t, nil)
	before(west)
	west.cut = true
	east.put("db", 0, 1, 'b')
	east.overflow('b')
	west.beginsPass()
	c.runFor(10*time.Second, nil)
	return east, west
}

func TestGoingBackIsNotGivenUp(t *testing.T) {
	for _, way := range []string{"repair", "delete"} {
		t.Run(way, func(t *testing.T) {
			east, west := inAPass(t, func(west *rigSite) {
				west.do(&v1.CreateCacheRequest{Group: "data", Name: "cache", Size: 16 * mib})
			})
			west.rotSavedBlock()
			west.do(&v1.TakeoverReplicaRequest{Force: true})
			west.says("holdfast replica repair data/db db")
			giveUp := &v1.DeleteSnapshotsRequest{
				Group: "data", Snapshots: []string{west.marked(layout.ForResync)}, Force: true,
			}
			west.refuses(giveUp, "holdfast replica repair data/db db")
			if way == "delete" {
				west.do(&v1.DeleteReplicaRequest{Force: true, Abandon: true})
				west.do(giveUp)
				west.do(&v1.StartVolumeRequest{Volume: "data/db"})
				if got := west.health("db"); got != degradedVolume {
					t.Errorf("UNSAFE: the volume is %s", got)
				}
				return
			}
			west.cut = false
			west.c.eventually("east follows", func() bool { return east.show().Role == "secondary" })
			west.settles()
			west.c.runFor(10*time.Second, nil)
			west.says("Usable copies: east")
			west.do(&v1.RepairReplicaRequest{Volumes: []string{"db"}, Force: true})
			east.settles()
			east.put("db", 0, 1, 'c') // both lack the bad block
			east.settles()
			west.c.eventually("it is usable", func() bool { return west.show().Usable })
			west.has("db", "ca..")
		})
	}
}

func TestGoingBackNeedsNoRoom(t *testing.T) {
	_, west := inAPass(t, func(west *rigSite) { west.snapshot("db", "own") })
	cache := layout.Find(west.config(), "data.cache")
	west.do(&v1.SetCacheRequest{Group: "data", Name: cache.Name, Limit: cache.Length})
	if !west.do(&v1.TakeoverReplicaRequest{}).(*v1.TakeoverReplicaResponse).Reverted {
		t.Fatal("the pass had ended")
	}
	west.has("db", "aa..")
}

func TestRelayoutHoldsUpGoingBack(t *testing.T) {
	_, west := inAPass(t, func(*rigSite) {})
	west.do(&v1.SetVolumeRequest{Volume: "data/db", CopyRate: new(int64(1))})
	west.do(&v1.RelayoutRequest{Volume: "data/db", Rules: &v1.VolumeRules{Layout: "stripe", Columns: 2}})
	west.refuses(&v1.TakeoverReplicaRequest{DryRun: true}, "is being relaid")
}

// withLostBlock returns a Primary that lacks a write to the first block of db. Its snapshot "night" is "aa..".
func withLostBlock(t *testing.T) (west, east *rigSite) {
	c, east, west := apart(t, nil)
	west.snapshot("db", "night")
	west.cut = true
	east.put("db", 0, 1, 'b')
	east.overflow('b')
	east.rotBlock(0)
	west.cut = false
	east.settles()
	c.runFor(10*time.Second, nil)
	east.do(&v1.MigrateReplicaRequest{})
	west.says("no site has the 4 KiB at byte 0")
	return west, east
}

func TestLostBlockIsNotForgotten(t *testing.T) {
	west, _ := withLostBlock(t)
	west.create("wal", 1)
	west.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	west.do(&v1.RemoveReplicaVolumesRequest{Volumes: []string{"db"}})
	west.c.runFor(10*time.Second, nil)
	if got := west.health("db"); got != degradedVolume {
		t.Errorf("UNSAFE: a volume with older data in one block is %s", got)
	}
	west.refuses(&v1.AddReplicaVolumesRequest{Volumes: []string{"db"}, Existing: true}, "is torn")
}

func TestRestoreMendsALostBlock(t *testing.T) {
	west, east := withLostBlock(t)
	west.refuses(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"night"}}, "--no-undo")
	west.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"night"}, NoUndo: true})
	west.idles()
	west.settles()
	west.has("db", "aa..")
	east.has("db", "aa..")
	west.c.eventually("all is well", func() bool { return west.show().State == "ok" })
}

// The log that would tell a site of its own branch has died with the Primary.
func TestRepairKeepsWritesThatATakeoverPassedOver(t *testing.T) {
	c, east, west := apart(t, nil)
	north := c.site("north", false, 1)
	east.pair(north)
	east.do(&v1.AddSecondaryRequest{Secondary: &v1.NewSecondary{Site: "north"}})
	c.eventually("north is usable", func() bool { return north.show().Usable })
	east.do(&v1.PauseReplicaRequest{Site: "north"})
	east.put("db", 2, 1, 'b')
	c.runFor(10*time.Second, nil)
	east.cut = true
	west.kill(logDisk)
	west.reboot()
	west.noticesFailure()
	c.runFor(10*time.Second, nil)
	foreseen := north.do(&v1.TakeoverReplicaRequest{Force: true, DryRun: true}).(*v1.TakeoverReplicaResponse)
	if notes := strings.Join(foreseen.Notes, " "); strings.Contains(notes, "fetches them") {
		t.Errorf("UNSAFE: the dry run counts on a dead log: %s", notes)
	}
	north.do(&v1.TakeoverReplicaRequest{Force: true})
	c.runFor(10*time.Second, nil)
	west.repairs(&v1.RepairReplicaRequest{})
	c.eventually("west is usable", func() bool { return west.show().Usable })
	kept := records.VolumeNames(layout.Snapshots(west.config()))
	if len(kept) != 1 {
		t.Fatalf("UNSAFE: the snapshots are %v", kept)
	}
	west.has(kept[0], "aab.")
}

func TestNoTakeoverBackToADeadCache(t *testing.T) {
	_, west := inAPass(t, func(west *rigSite) {
		west.do(&v1.CreateCacheRequest{
			Group: "data", Name: "cache", Size: 16 * mib, Rules: &v1.VolumeRules{Disks: []string{"data01"}},
		})
	})
	west.kill("/d0")
	west.reboot()
	west.says("of its last usable state can't be read")
	west.refuses(&v1.TakeoverReplicaRequest{Force: true}, "can't take over")
}

func TestVolumeThatGoesBackFailsWithItsCache(t *testing.T) {
	_, west := inAPass(t, func(west *rigSite) {
		west.do(&v1.CreateCacheRequest{
			Group: "data", Name: "cache", Size: 16 * mib, Rules: &v1.VolumeRules{Disks: []string{"data01"}},
		})
	})
	west.do(&v1.SetVolumeRequest{Volume: "data/db", CopyRate: new(int64(1))})
	west.do(&v1.TakeoverReplicaRequest{})
	west.kill("/d0")
	west.reboot()
	west.says("still reads from a snapshot that has failed")
	if west.show().Usable {
		t.Error("UNSAFE: it is called usable")
	}
}

// A site that got nothing while another one was added follows that one when it has become the Primary.
func TestPrimaryWasAddedMeanwhile(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	north := c.site("north", false, 1)
	east.pair(north)
	east.do(&v1.PauseReplicaRequest{})
	east.put("db", 2, 1, 'c')
	east.do(&v1.AddSecondaryRequest{Secondary: &v1.NewSecondary{Site: "north"}})
	c.eventually("north is usable", func() bool { return north.show().Usable })
	north.do(&v1.MigrateReplicaRequest{})
	c.eventually("west has heard of north", func() bool { return west.state().Primary == "north" })
	if layout.MemberNamed(west.replica().Config(), "north") == nil && west.show().State == "ok" {
		t.Error("west gets nothing, and says ok")
	}
	west.refuses(&v1.TakeoverReplicaRequest{}, "the Primary north is still connected")
	north.put("db", 3, 1, 'd')
	c.eventually("west knows north", func() bool { return replication.LinkTo(west.state(), "north").GetConnected() })
	north.do(&v1.ResumeReplicaRequest{Site: "west"})
	north.settles()
	west.has("db", "aacdb...")
}

// An old Primary's last write may be newer than writes that it lacks, so its time says nothing about the loss.
func TestTakeoverOnALostBranchNamesTheWholeLoss(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	east.cut = true
	c.runFor(10*time.Second, nil)
	west.do(&v1.TakeoverReplicaRequest{})
	west.put("db", 0, 8, 'w')
	east.fillGroup(0) // Without room for snapshots, the resynchronisation waits.
	east.put("db", 7, 1, 'x')
	east.cut = false
	c.runFor(10*time.Second, nil)
	west.cut = true
	c.runFor(10*time.Second, nil)
	if loss := east.show().Fitness.Loss; loss != "term" {
		t.Errorf("UNSAFE: the loss is %q", loss)
	}
	foreseen := fmt.Sprint(east.do(&v1.TakeoverReplicaRequest{DryRun: true}))
	if !strings.Contains(foreseen, "lacks ALL that site west has written") {
		t.Errorf("UNSAFE: the dry run says %s", foreseen)
	}
}

func TestTakeoverBesideAPrimaryThatHasLeft(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	west.cut = true
	east.do(&v1.DeleteReplicaRequest{Force: true})
	east.pair(c.site("north", false, 1))
	east.do(&v1.CreateReplicaRequest{Group: "data", Volumes: []string{"db"}, LogSize: 5 * mib,
		Secondaries: []*v1.NewSecondary{{Site: "north"}}})
	west.cut = false
	c.runFor(10*time.Second, nil)
	foreseen := fmt.Sprint(west.do(&v1.TakeoverReplicaRequest{DryRun: true}))
	if !strings.Contains(foreseen, "still take writes") || strings.Contains(foreseen, "When site east returns") {
		t.Errorf("UNSAFE: the dry run says %s", foreseen)
	}
}

func TestTakeoverBesideAPrimaryThatJoinedMeanwhile(t *testing.T) {
	c, east, west := twoSites(t)
	north := c.site("north", false, 1)
	east.replicate(&v1.NewSecondary{})
	east.pair(north)
	west.pair(north)
	west.cut = true
	east.do(&v1.AddSecondaryRequest{Secondary: &v1.NewSecondary{Site: "north"}})
	north.says("usable copy")
	c.runFor(10*time.Second, nil)
	east.do(&v1.MigrateReplicaRequest{Site: "north"})
	east.cut = true
	west.cut = false
	c.runFor(10*time.Second, nil)
	if _, err := west.try(&v1.TakeoverReplicaRequest{}); err == nil ||
		!strings.Contains(err.Error(), "is its Primary") {
		t.Errorf("UNSAFE: a takeover beside north: %v", err)
	}
}
