package manager

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

func TestMain(m *testing.M) {
	invariant.Thorough = true
	os.Exit(m.Run())
}

func strictSecondary() *v1.NewSecondary {
	return &v1.NewSecondary{Settings: &v1.ReplicaSettings{Synchronous: new("fail")}}
}

// isUnfit by all that a Primary and its Secondary say and do.
func isUnfit(t *testing.T, primary, secondary *rigSite, words string) {
	t.Helper()
	primary.says(words)
	here, there := secondary.show(), primary.show()
	if m := there.Members[0]; here.Usable || here.State == "ok" || m.Usable || m.Synchronous || there.State == "ok" {
		t.Errorf("UNSAFE: the Secondary says\n%v\nand the Primary\n%v", here, there)
	}
	primary.refuses(&v1.MigrateReplicaRequest{}, words)
	primary.cut = true
	primary.c.runFor(10*time.Second, nil)
	secondary.refuses(&v1.TakeoverReplicaRequest{DryRun: true}, words)
	secondary.refuses(&v1.TakeoverReplicaRequest{}, words)
}

func TestSecondaryWithoutRoomIsUnfit(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(strictSecondary())
	east.cut = true // so that the growth is not refused at once
	west.create("other", layout.Free(west.config())["d0"]/mib)
	c.runFor(time.Second, nil)
	east.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 16 * mib})
	east.cut = false
	isUnfit(t, east, west, "can't take the Primary's last change")
	west.do(&v1.DeleteVolumeRequest{Volume: "data/other"})
	c.eventually("west is usable again", func() bool { return west.show().Usable })
}

// TestSecondaryWithoutRoomHasWaysOut although its Primary is lost for good.
func TestSecondaryWithoutRoomHasWaysOut(t *testing.T) {
	for way, content := range map[string]string{"free space": "aa..b..c........", "force": "aa..b..c"} {
		t.Run(way, func(t *testing.T) {
			c, east, west := twoSites(t)
			east.replicate(&v1.NewSecondary{})
			east.cut = true
			west.create("other", layout.Free(west.config())["d0"]/mib)
			c.runFor(time.Second, nil)
			east.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 16 * mib})
			east.put("db", 7, 1, 'c') // after the growth in the log
			east.cut = false
			isUnfit(t, east, west, "can't take the Primary's last change")
			if way == "free space" {
				west.do(&v1.DeleteVolumeRequest{Volume: "data/other"})
				c.eventually("west is usable again", func() bool { return west.show().Usable })
			}
			west.do(&v1.TakeoverReplicaRequest{Force: way == "force"})
			c.eventually("west is the Primary", func() bool { return west.show().Role == "primary" })
			west.has("db", content)
			west.put("db", 1, 1, 'd')
		})
	}
}

func TestForcedTakeoverWithAHalfCopiedVolume(t *testing.T) {
	c := newCountry(t)
	c.diskSize = 128 * mib
	east, west := c.site("east", false, 1), c.site("west", false, 1)
	east.pair(west)
	east.furnish()
	east.replicate(strictSecondary())
	east.create("wal", 16)
	east.put("wal", 0, 16, 'w')
	east.disks["/d0"].Latency = 20 * time.Millisecond
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	c.runFor(400*time.Millisecond, nil)
	east.cut = true
	east.disks["/d0"].Latency = 0
	east.reboot()
	state := func() v1.VolumeState {
		return west.do(&v1.ShowVolumeRequest{Volume: "data/wal"}).(*v1.ShowVolumeResponse).Volume.State
	}
	if state() == v1.VolumeState_VOLUME_STATE_HEALTHY {
		t.Error("UNSAFE: a half-copied volume is healthy")
	}
	west.refuses(&v1.TakeoverReplicaRequest{}, "volume wal was added")
	notes := west.do(&v1.TakeoverReplicaRequest{Force: true}).(*v1.TakeoverReplicaResponse).Notes
	west.says("had not been copied when a takeover was forced")
	if !strings.Contains(fmt.Sprint(notes), "volume wal") || state() == v1.VolumeState_VOLUME_STATE_HEALTHY {
		t.Errorf("UNSAFE: the volume is %v after a takeover that says %q", state(), notes)
	}
	east.cut = false
	west.settles()
	for _, name := range east.show().Branch.GetSnapshots() {
		if strings.HasPrefix(name, "wal") {
			east.has(name, strings.Repeat("w", 16))
			return
		}
	}
	t.Errorf("UNSAFE: east has kept no snapshot of the volume: %s", east.volumes())
}

func TestDryRunSaysWhatTheTakeoverSays(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(strictSecondary())
	c.eventually("the link is synchronous", func() bool { return west.show().Members[0].Synchronous })
	east.cut = true
	c.runFor(10*time.Second, nil)
	if m := east.show().Members[0]; !m.Usable || m.Synchronous || !strings.Contains(m.Summary, "when last heard") {
		t.Errorf("east says %v", m)
	}
	foreseen := west.do(&v1.TakeoverReplicaRequest{DryRun: true}).(*v1.TakeoverReplicaResponse)
	done := west.do(&v1.TakeoverReplicaRequest{}).(*v1.TakeoverReplicaResponse)
	if !done.Synchronous || fmt.Sprint(foreseen.Notes) != fmt.Sprint(done.Notes) {
		t.Errorf("the dry run says %q, and the takeover %q", foreseen.Notes, done.Notes)
	}
}

func TestSecondaryThatDiffersIsUnfit(t *testing.T) {
	c, east, west := twoSites(t)
	west.furnish()
	west.put("db", 4, 1, 'x')
	east.replicate(&v1.NewSecondary{Equal: true})
	east.do(&v1.VerifyReplicaRequest{})
	isUnfit(t, east, west, "differed from the Primary")
	west.do(&v1.TakeoverReplicaRequest{Force: true})
	east.cut = false
	east.says("differed from the Primary")
	west.put("db", 4, 1, 'c')
	west.settles()
	west.do(&v1.VerifyReplicaRequest{})
	c.eventually("east is usable", func() bool { return east.show().Usable && west.show().Usable })
}

// The finding of a verification goes with the content: into snapshots, and out of the replica.
func TestCopyThatDiffersIsTorn(t *testing.T) {
	c, east, west := twoSites(t)
	west.furnish()
	west.put("db", 4, 1, 'x')
	east.replicate(&v1.NewSecondary{Equal: true})
	east.do(&v1.VerifyReplicaRequest{})
	west.says("differed from the Primary")
	west.snapshot("db", "s")
	if got := west.statesOfSnapshots()["s"]; got != "torn" {
		t.Errorf("UNSAFE: its snapshot is %s", got)
	}
	east.do(&v1.RemoveSecondaryRequest{Site: "west"})
	c.eventually("west has left", func() bool { return len(layout.ReplicaLogs(west.config())) == 0 })
	if got := west.health("db"); got != degradedVolume {
		t.Errorf("UNSAFE: the volume that has left is %s", got)
	}
	east.do(&v1.AddSecondaryRequest{Secondary: &v1.NewSecondary{Site: "west", Existing: true}})
	east.settles()
	c.eventually("the mark has gone", func() bool { return !layout.Find(west.config(), "db").Torn })
}

func TestRevertNamesAVolumeThatItDrops(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	east.do(&v1.PauseReplicaRequest{})
	east.put("db", 0, 8, 'x')
	east.create("wal", 8)
	east.put("wal", 0, 8, 'w')
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	c.runFor(10*time.Second, nil)
	east.disks["/d0"].Latency = 100 * time.Millisecond
	east.do(&v1.ResumeReplicaRequest{})
	c.runFor(time.Minute, func() bool { return layout.Find(west.config(), "wal") != nil })
	c.runFor(200*time.Millisecond, nil)
	east.cut = true
	c.runFor(10*time.Second, nil)
	notes := west.do(&v1.TakeoverReplicaRequest{}).(*v1.TakeoverReplicaResponse).Notes
	c.eventually("wal has left", func() bool { return layout.Find(west.config(), "wal").Binding == nil })
	info := west.do(&v1.ShowVolumeRequest{Volume: "data/wal"}).(*v1.ShowVolumeResponse).Volume
	if !strings.Contains(fmt.Sprint(notes), "Volume wal") || info.State == v1.VolumeState_VOLUME_STATE_HEALTHY {
		t.Errorf("UNSAFE: the volume is %v after a takeover that says %q", info.State, notes)
	}
}

func TestPrimaryThatStartsAloneSaysWhatItWaitsFor(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(strictSecondary())
	c.eventually("the link is synchronous", func() bool { return west.show().Members[0].Synchronous })
	east.cut = true
	east.reboot()
	east.says("holdfast replica stop data/db --site west")
	east.do(&v1.StopReplicaRequest{Site: "west"})
	c.eventually("it has started", func() bool { return !east.state().Starting })
	east.has("db", "aa..b...")
}

func TestDamagedKeptStateNeedsForce(t *testing.T) {
	c, east, west := apart(t, nil)
	east.do(&v1.PauseReplicaRequest{})
	for range 4 { // more than the log holds
		east.put("db", 0, 4, 'x')
	}
	west.rotBlock(0)
	east.disks["/d1"].Latency = 100 * time.Millisecond
	east.do(&v1.ResumeReplicaRequest{})
	c.runFor(time.Minute, func() bool { return west.state().Links[0].PassCopied > 0 })
	east.cut = true
	c.runFor(10*time.Second, nil)
	west.refuses(&v1.TakeoverReplicaRequest{}, "of its last usable state is damaged")
}

// outgrown has a Secondary whose disk group lacks room for the growth of db that its log has.
func outgrown(t *testing.T) (c *country, east, west *rigSite) {
	c, east, west = twoSites(t)
	east.replicate(&v1.NewSecondary{})
	east.cut = true // so that the growth is not refused at once
	west.create("other", layout.Free(west.config())["d0"]/mib)
	c.runFor(time.Second, nil)
	east.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 9 * mib})
	east.cut = false
	west.says("it applies nothing")
	return c, east, west
}

// isNotHealthy checks that a volume's state names a trouble.
func (s *rigSite) isNotHealthy(volume, words string) {
	s.t.Helper()
	v := s.do(&v1.ShowVolumeRequest{Volume: volume}).(*v1.ShowVolumeResponse).Volume
	if v.State == v1.VolumeState_VOLUME_STATE_HEALTHY || !strings.Contains(strings.Join(v.Conditions, "\n"), words) {
		s.t.Errorf("volume %s is %v: %q", volume, v.State, v.Conditions)
	}
}

func TestLeavingWithoutRoomHoldsNoRequest(t *testing.T) {
	_, east, west := outgrown(t)
	east.do(&v1.DeleteReplicaRequest{})
	west.isNotHealthy("db", "not enough space")
	west.has("db", "aa..b...")
	if err := west.fill("db", 0, 1, 'x'); err == nil || !strings.Contains(err.Error(), "not enough space") {
		t.Errorf("a write that the rest of the log would overwrite: %v", err)
	}
	west.do(&v1.DeleteVolumeRequest{Volume: "data/other"})
	west.comesTo("db")
	west.put("db", 0, 1, 'x')
}

func TestPrimaryWithoutRoomHoldsNoRequest(t *testing.T) {
	c, east, west := outgrown(t)
	east.cut = true
	c.runFor(10*time.Second, nil)
	notes := west.do(&v1.TakeoverReplicaRequest{Force: true}).(*v1.TakeoverReplicaResponse).Notes
	if !strings.Contains(strings.Join(notes, "\n"), "fail when it is full") {
		t.Errorf("the takeover says %q", notes)
	}
	west.isNotHealthy("db", "not enough space")
	var err error
	for range 2000 {
		if err = west.fill("db", 0, 8, 'x'); err != nil {
			break
		}
	}
	if err == nil || !strings.Contains(err.Error(), "not enough space") {
		t.Errorf("a write to a full log: %v", err)
	}
	west.do(&v1.DeleteVolumeRequest{Volume: "data/other"})
	c.eventually("west is usable again", func() bool { return west.show().Usable })
	west.put("db", 0, 8, 'y')
}

func TestRemovedSiteDoesNotTakeOverFromALivingPrimary(t *testing.T) {
	for _, unpaired := range []bool{false, true} {
		c, east, west := twoSites(t)
		east.replicate(&v1.NewSecondary{})
		west.cut = true
		c.runFor(time.Second, nil)
		east.do(&v1.RemoveSecondaryRequest{Site: "west", Force: true})
		if unpaired {
			east.do(&v1.UnpairSiteRequest{Group: "data", Site: "west", Force: true})
		}
		west.cut = false
		west.refuses(&v1.TakeoverReplicaRequest{DryRun: true}, "site east answers")
		west.refuses(&v1.TakeoverReplicaRequest{}, "site east answers")
		west.do(&v1.TakeoverReplicaRequest{Force: true})
	}
}

func TestSecondaryWhoseDiskRefusesWritesGetsNoRole(t *testing.T) {
	c := newCountry(t)
	east, west := c.site("east", false, 1), c.site("west", false, 3)
	east.pair(west)
	east.furnish()
	on := func(disk int) *v1.VolumeRules {
		return &v1.VolumeRules{Disks: []string{west.config().Disks[disk].Name}}
	}
	east.replicate(&v1.NewSecondary{Rules: on(1), LogRules: on(0)})
	west.media["/d1"].readOnly = true
	east.refuses(&v1.MigrateReplicaRequest{}, "takes no writes", "holdfast dg replace-disk data ")
	c.runFor(time.Minute, func() bool { // although scans find the disk again and again
		if west.state().Fitness.Verdict == replicapb.Fitness_VERDICT_FIT {
			t.Fatal("west is called usable")
		}
		return false
	})
	west.media["/d1"].readOnly = false
	c.eventually("west is usable again", func() bool { return east.show().Members[0].Usable })
	east.do(&v1.MigrateReplicaRequest{})
}
