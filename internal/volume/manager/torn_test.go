package manager

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
)

func (s *rigSite) statesOfSnapshots() map[string]string {
	states := map[string]string{}
	for _, info := range s.do(&v1.ListSnapshotsRequest{Group: "data"}).(*v1.ListSnapshotsResponse).Snapshots {
		states[info.Name] = info.State
	}
	return states
}

func (s *rigSite) snapshotAs(source, label, want string) {
	s.c.t.Helper()
	s.do(&v1.CreateSnapshotsRequest{
		Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{source}}, Label: label,
	})
	if got := s.statesOfSnapshots()[source+"."+label]; got != want {
		s.c.t.Errorf("UNSAFE: snapshot %s of %s is %s, not %s", label, source, got, want)
	}
}

// restoresTo restores db, and checks its health afterwards.
func (s *rigSite) restoresTo(snapshot string, want v1.VolumeState) {
	s.c.t.Helper()
	s.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{snapshot}, Force: true, NoUndo: true})
	s.c.runFor(10*time.Second, nil)
	if got := s.health("db"); got != want {
		s.c.t.Errorf("UNSAFE: after a restore from %s the volume is %s", snapshot, got)
	}
}

const (
	healthyVolume  = v1.VolumeState_VOLUME_STATE_HEALTHY
	degradedVolume = v1.VolumeState_VOLUME_STATE_DEGRADED
)

func TestSnapshotsInheritTheTornMark(t *testing.T) {
	_, east, west := torn(t)
	west.snapshotAs("db", "mix", "torn")
	west.snapshotAs("db.mix", "child", "torn")
	west.cut = false
	west.settles()
	for name, state := range east.statesOfSnapshots() {
		if state != "ready" {
			t.Errorf("%s has the old Primary's good data, and is %s", name, state)
		}
	}
	east.snapshotAs("db", "copy", "torn")
	west.restoresTo("db.mix", degradedVolume)
	east.says("holdfast replica accept data/db db")
	west.restoresTo("db.night", healthyVolume)
	west.refuses(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"db.mix"}}, "is torn")
	west.restoresTo("db.mix", degradedVolume)
	west.do(&v1.AcceptReplicaRequest{})
	west.do(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{"db.mix.child"}})
	west.c.runFor(10*time.Second, nil)
	west.do(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"db.mix"}})
	if state := west.statesOfSnapshots()["db.mix"]; state != "ready" {
		t.Errorf("a snapshot of an accepted volume is %s", state)
	}
}

func TestTornMarkOutlivesTheReplica(t *testing.T) {
	t.Run("after a forced takeover", func(t *testing.T) {
		_, _, west := torn(t)
		west.do(&v1.DeleteReplicaRequest{Force: true})
		if got := west.health("db"); got != degradedVolume {
			t.Errorf("UNSAFE: the volume is %s", got)
		}
		west.do(&v1.AcceptReplicaRequest{Group: "data", Replica: "db", Volumes: []string{"db"}})
		if got := west.health("db"); got != healthyVolume {
			t.Errorf("the accepted volume is %s", got)
		}
	})
	t.Run("in a resynchronisation", func(t *testing.T) {
		_, east, west := apart(t, nil)
		west.cut = true
		east.put("db", 0, 1, 'b')
		east.overflow('b')
		west.beginsPass()
		west.do(&v1.DeleteReplicaRequest{Force: true})
		if got := west.health("db"); got != degradedVolume {
			t.Errorf("UNSAFE: the volume is %s", got)
		}
		kept := west.statesOfSnapshots()
		west.snapshotAs("db", "mix", "torn")
		for name := range kept {
			west.restoresTo(name, healthyVolume)
		}
		west.restoresTo("db.mix", degradedVolume)
	})
}

// A snapshot gets what the volumes have, even if the log has gone on to the end of the restore.
func TestSnapshotsInTheMiddleOfARestoreAreTorn(t *testing.T) {
	c, east, west := apart(t, nil)
	east.do(&v1.SnapshotReplicaRequest{Label: "night"})
	east.put("db", 0, 4, 'b')
	east.settles()
	west.snapshotAs("db", "good", "ready")
	for _, s := range []*rigSite{east, west} {
		s.do(&v1.RegisterApplicationRequest{Application: "backup"})
	}
	east.do(&v1.SetVolumeRequest{Volume: "data/db", CopyRate: new(int64(mib))})
	east.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"db.night"}})
	west.says("half restored")
	east.do(&v1.SendMessageRequest{Application: "backup", Label: "message", Freeze: true})
	west.do(&v1.ReceiveMessageRequest{Application: "backup", Wait: durationpb.New(25 * time.Second)})
	c.eventually("the log has the end of the restore", func() bool { return !west.state().Config.Volumes[0].Restoring })
	if state := west.statesOfSnapshots()["db.message"]; state != "torn" {
		t.Errorf("UNSAFE: the message's snapshot is %q", state)
	}
	west.snapshotAs("db", "frozen", "torn")
	refresh := &v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"db.good"}}
	west.refuses(refresh, "last good copy")
	west.do(&v1.UnfreezeReplicaRequest{Application: "backup"})
	west.do(refresh)
	west.has("db.good", "aa..")
}

func TestVolumeThatLeavesInTheMiddleOfARestoreIsTorn(t *testing.T) {
	c, east, west := apart(t, nil)
	east.do(&v1.CreateVolumeRequest{Group: "data", Name: "wal", Size: 2 * mib})
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	east.settles()
	east.snapshotAs("db", "night", "ready")
	east.put("db", 0, 4, 'b')
	east.settles()
	east.do(&v1.SetVolumeRequest{Volume: "data/db", CopyRate: new(int64(mib / 8))})
	east.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"db.night"}})
	west.says("half restored")
	east.do(&v1.RemoveReplicaVolumesRequest{Volumes: []string{"db"}})
	c.eventually("west has released it", func() bool { return layout.Find(west.config(), "db").Binding == nil })
	if got := west.health("db"); got != degradedVolume {
		t.Errorf("UNSAFE: the half-restored copy is %s", got)
	}
}

func TestSnapshotOfAHalfAddedVolumeIsTorn(t *testing.T) {
	c, east, west := apart(t, nil)
	east.do(&v1.CreateVolumeRequest{
		Group: "data", Name: "wal", Size: 2 * mib, Rules: &v1.VolumeRules{Disks: []string{"data02"}},
	})
	east.put("wal", 0, 2, 'w')
	piece := layout.Find(east.config(), "wal").Plexes[0].Columns[0].Pieces[0].GetSubdisk()
	c.runFor(5*time.Second, nil)
	east.disks[dataDisk].Rot(piece.Offset + mib) // that holds the copy up
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	c.runFor(5*time.Second, nil)
	east.do(&v1.SnapshotReplicaRequest{Label: "all", Everywhere: true})
	c.eventually("west has taken them", func() bool { return west.statesOfSnapshots()["wal.all"] != "" })
	if states := west.statesOfSnapshots(); states["wal.all"] != "torn" || states["db.all"] != "ready" {
		t.Errorf("UNSAFE: %v", states)
	}
}

func TestSnapshotsOfOneMessageHaveOneLabel(t *testing.T) {
	c, east, west := apart(t, nil)
	east.do(&v1.CreateVolumeRequest{Group: "data", Name: "wal", Size: 2 * mib})
	east.do(&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}})
	east.settles()
	west.snapshotAs("db", "monday", "ready")
	east.do(&v1.SnapshotReplicaRequest{Label: "monday", Everywhere: true})
	c.eventually("west has taken them", func() bool { return west.statesOfSnapshots()["db.monday-2"] != "" })
	if states := west.statesOfSnapshots(); states["wal.monday"] != "" || states["wal.monday-2"] != "ready" {
		t.Errorf("UNSAFE: snapshots of different moments have one label: %v", states)
	}
}
