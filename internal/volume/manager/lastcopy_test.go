package manager

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func rulesOnDisks(disks ...string) *v1.VolumeRules {
	return &v1.VolumeRules{Disks: disks, Mirrors: uint32(len(disks))}
}

// withOwnDisks has db, which is "ba", and its snapshot s, which is "aa" and has disks of its own.
func withOwnDisks(t *testing.T, kind string) *rigSite {
	s := newCountry(t).site("east", false, 4)
	volume := &v1.CreateVolumeRequest{Group: "data", Name: "db", Size: 2 * mib, Rules: rulesOnDisks("data01", "data02")}
	snapshot := &v1.CreateSnapshotsRequest{
		Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{"db"}}, Names: map[string]string{"db": "s"},
		Kind: kind, Force: true,
	}
	if kind == "full" {
		volume.Rules, snapshot.Rules = rulesOnDisks("data01"), rulesOnDisks("data02", "data03")
	}
	s.do(volume)
	s.do(&v1.CreateCacheRequest{Group: "data", Name: "cache", Size: 16 * mib, Rules: rulesOnDisks("data03", "data04")})
	s.put("db", 0, 2, 'a')
	s.idles()
	s.do(snapshot)
	s.idles()
	s.put("db", 0, 1, 'b')
	s.idles()
	return s
}

func (s *rigSite) diskOfPlex(volume string, state recordpb.PlexState) string {
	for i, p := range layout.Find(s.config(), volume).Plexes {
		if p.State == state {
			disk, _, _ := s.plexBytes(volume, i)
			return disk
		}
	}
	return ""
}

func TestMirrorSnapshotWithoutItsDisk(t *testing.T) {
	s := withOwnDisks(t, "mirror")
	s.kill(s.diskOfPlex("db", records.PlexOffline))
	s.put("db", 1, 1, 'c') // its log finds the disk dead
	s.c.runFor(time.Minute, nil)
	if got := s.snapshotStates(); got != "unavailable" {
		t.Errorf("UNSAFE: it is %s", got)
	}
	s.refuses(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"s"}, Force: true}, "is missing")
}

func TestSnapshotOutlivesItsSource(t *testing.T) {
	names := []string{"s"}
	for _, scene := range []string{"mirror", "mirror, reboot", "full", "full, reboot", "mirror, replaced"} {
		t.Run(scene, func(t *testing.T) {
			kind, event, _ := strings.Cut(scene, ", ")
			s := withOwnDisks(t, kind)
			if kind == "full" {
				s.do(&v1.SetVolumeRequest{Volume: "data/db", CopyRate: new(int64(1))})
				s.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: names})
			}
			path := s.diskOfPlex("db", records.PlexActive)
			s.kill(path)
			s.do(&v1.SetDiskRequest{Group: "data", Disk: "data04", Reserve: new(true)}) // a change finds the disk dead
			s.c.runFor(time.Minute, nil)
			switch event {
			case "reboot":
				s.reboot()
				s.c.runFor(time.Minute, nil)
			case "replaced":
				s.plug("/new")
				disk := fmt.Sprintf("data0%c", path[2]+1)
				s.do(&v1.ReplaceDiskRequest{Group: "data", Disk: disk, Path: "/new", Force: true})
			}
			if kind == "mirror" {
				s.refuses(&v1.ReattachSnapshotsRequest{Group: "data", Snapshots: names}, "snapshot dissociate data/s")
			} else {
				s.refuses(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: names}, "snapshot dissociate data/s")
			}
			s.do(&v1.DissociateSnapshotsRequest{Group: "data", Snapshots: names})
			s.has("s", "aa")
			s.put("s", 0, 1, 'c')
			s.reboot()
			s.has("s", "ca")
		})
	}
}

func TestForcedStartOfAnOlderCopy(t *testing.T) {
	s := withOwnDisks(t, "full")
	s.snapshot("db", "small")
	medium := s.media["/d2"]
	s.kill("/d2") // it has a copy of s, and one of the cache
	s.put("small", 0, 1, 'w')
	s.c.runFor(time.Minute, nil)
	s.do(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"s"}})
	s.put("small", 1, 1, 'w')
	s.idles()
	s.kill("/d1")
	s.kill("/d3")
	s.media["/d2"], s.disks["/d2"].Fault = medium, nil
	s.reboot()
	s.c.runFor(time.Minute, nil)
	s.refuses(&v1.StartVolumeRequest{Volume: "data/cache", Force: true}, "delete these: small")
	s.do(&v1.StartVolumeRequest{Volume: "data/s", Force: true})
	s.c.runFor(10*time.Second, nil)
	if got := s.statesOfSnapshots()["s"]; got != "torn" {
		t.Errorf("UNSAFE: a snapshot that has missed its refresh is %s", got)
	}
}

func TestOlderRecordsNameWhatHasMovedOn(t *testing.T) {
	s := withOwnDisks(t, "full")
	before := s.config()
	s.do(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"s"}})
	s.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 3 * mib})
	s.idles()
	c, err := markOutdated(before, s.config(), false)
	if err != nil || !layout.Find(c, "s").Torn || layout.Find(c, "db").Torn {
		t.Fatalf("UNSAFE: after a refresh and a growth: %v, %v", c, err)
	}
	s.refuses(&v1.EvacuateRequest{Group: "data", Volumes: []string{"db.snaplog"}, To: []string{"data04"}}, "move that")
	s.do(&v1.EvacuateRequest{Group: "data", Volumes: []string{"db"}, To: []string{"data04"}})
	s.idles()
	if _, err := markOutdated(before, s.config(), false); !strings.Contains(fmt.Sprint(err), "has moved since") {
		t.Errorf("UNSAFE: after a move: %v", err)
	}
	if c, err := markOutdated(before, s.config(), true); err != nil || !layout.Find(c, "db").Torn {
		t.Errorf("UNSAFE: with force: %v, %v", c, err)
	}

	_, east, _ := apart(t, nil)
	before = east.config()
	east.do(&v1.EvacuateRequest{Group: "data", Volumes: []string{"db"}, To: []string{"data01"}})
	east.idles()
	if _, err := markOutdated(before, east.config(), true); !strings.Contains(fmt.Sprint(err), "part of a replica") {
		t.Errorf("UNSAFE: a replicated volume: %v", err)
	}
}

func TestOlderRecordsMustFitTheLogOfAReplica(t *testing.T) {
	_, east, west := apart(t, nil)
	before := east.config()
	east.do(&v1.CreateVolumeRequest{Group: "data", Name: "wal", Size: mib})
	if _, err := markOutdated(before, east.config(), false); err != nil {
		t.Errorf("a change beside the replica: %v", err)
	}
	for _, change := range []proto.Message{
		&v1.AddReplicaVolumesRequest{Volumes: []string{"wal"}},
		&v1.ResizeReplicaRequest{Volume: "wal", Size: 2 * mib},
		&v1.RemoveReplicaVolumesRequest{Volumes: []string{"wal"}},
	} {
		before := map[*rigSite]*recordpb.Group{east: east.config(), west: west.config()}
		east.do(change)
		east.settles()
		for s, old := range before {
			if _, err := markOutdated(old, s.config(), true); !strings.Contains(fmt.Sprint(err), "part of a replica") {
				t.Errorf("UNSAFE: after %T: %v", change, err)
			}
		}
	}
}

func TestOlderRecordsMustKnowOfAReplica(t *testing.T) {
	c := newCountry(t)
	east, west := c.site("east", false, 3), c.site("west", false, 3)
	east.pair(west)
	east.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: mib})
	before := east.config()
	east.do(replicating(&v1.NewSecondary{}))
	if _, err := markOutdated(before, east.config(), true); !strings.Contains(fmt.Sprint(err), "part of a replica") {
		t.Errorf("UNSAFE: the log may have writes that the volume lacks: %v", err)
	}
}

func TestImportWithoutStartKeepsAReplicaGoing(t *testing.T) {
	_, east, _ := apart(t, nil)
	east.do(&v1.CreateVolumeRequest{Group: "data", Name: "own", Size: mib})
	east.do(&v1.DeportDiskGroupRequest{Name: "data"})
	east.do(&v1.ImportDiskGroupRequest{Group: "data", NoStart: true})
	east.settles()
	if c := east.config(); layout.Find(c, "db").Stopped || !layout.Find(c, "own").Stopped {
		t.Errorf("the volumes are %v", c.Volumes)
	}
	east.do(&v1.StartVolumeRequest{Volume: "data/own"})
}

func TestChosenDisksKeepTheMirrorsOfALog(t *testing.T) {
	for want, disks := range map[int][]string{2: {"data02", "data03"}, 1: {"data03"}} {
		c := newCountry(t)
		east, west := c.site("east", false, 3), c.site("west", false, 3)
		east.pair(west)
		east.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: mib, Rules: &v1.VolumeRules{Mirrors: 2}})
		q := replicating(&v1.NewSecondary{})
		q.LogRules = &v1.VolumeRules{Disks: disks}
		east.do(q)
		if got := len(east.replica().Log().Plexes); got != want {
			t.Errorf("on %v the log has %d copies", disks, got)
		}
	}
}

func TestChosenDisksKeepTheMirrorsOfASecondary(t *testing.T) {
	for _, wish := range []*v1.NewSecondary{
		{LogRules: &v1.VolumeRules{Disks: []string{"data03"}}},
		{Rules: &v1.VolumeRules{Disks: []string{"!data03"}}},
	} {
		c := newCountry(t)
		east, west := c.site("east", false, 3), c.site("west", false, 3)
		east.pair(west)
		east.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: mib, Rules: &v1.VolumeRules{Mirrors: 2}})
		east.do(replicating(wish))
		if got := len(layout.Find(west.config(), "db").Plexes); got != 2 {
			t.Errorf("with %v the Secondary has %d copies", wish, got)
		}
	}
}

// rotSecondMiB of all copies of a volume, which no write has changed, and let a scrub find that.
func (s *rigSite) rotSecondMiB(volume string) {
	for i := range layout.Find(s.config(), volume).Plexes {
		disk, at, _ := s.plexBytes(volume, i)
		s.disks[disk].Put([]byte{'?'}, at+mib+21)
	}
	s.scrub(volume)
}

func TestCopiesMendKnownDamage(t *testing.T) {
	s := withOwnDisks(t, "full")
	s.rotSecondMiB("db")
	s.snapshot("db", "late")
	s.idles()
	if got := s.statesOfSnapshots()["late"]; got != "damaged" {
		t.Errorf("UNSAFE: a snapshot of a damaged volume is %s", got)
	}
	s.refuses(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"s"}}, "the last good copy")
	s.do(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"s"}})
	s.idles()
	s.has("db", "aa")

	s.rotSecondMiB("s")
	s.do(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"s"}})
	s.idles()
	s.c.eventually("it is ready", func() bool { return s.statesOfSnapshots()["s"] == "ready" })
	s.has("s", "aa")
}

// Each turn has all snapshots of a damaged volume checked again. The good one must outlast those checks.
func TestScheduleKeepsTheLastGoodSnapshot(t *testing.T) {
	_, s, _ := apart(t, nil)
	s.do(&v1.DeleteReplicaRequest{})
	s.comesTo("db")
	first := s.do(&v1.SetScheduleRequest{
		Group: "data", Name: "h", Sources: &v1.SnapshotSources{Volumes: []string{"db"}},
		Every: durationpb.New(time.Minute), Keep: 1,
	}).(*v1.SetScheduleResponse).Snapshots[0].Name
	s.put("db", 1, 1, 'b')
	s.c.runFor(5*time.Second, nil) // all is on the disk
	disk, at, _ := s.plexBytes("db", 0)
	for page := int64(mib); page < 2*mib; page += block.Align {
		s.disks[disk].Put([]byte{'?'}, at+page)
	}
	s.scrub("db")
	s.disks[disk].Latency = 20 * time.Millisecond
	s.c.runFor(5*time.Minute, nil)
	s.idles()
	if states := s.statesOfSnapshots(); states[first] != "ready" || len(states) != 2 {
		t.Fatalf("UNSAFE: %s and the newest one should be left: %v", first, states)
	}
	s.has(first, "aa..")
}

func TestDamagedMirrorIsNotBrokenOff(t *testing.T) {
	s := withOwnDisks(t, "space-optimised")
	s.rotSecondMiB("db")
	s.refuses(&v1.CreateSnapshotsRequest{
		Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{"db"}}, Kind: "mirror", Force: true,
	}, "damaged on all copies")
}

func TestSecondarysSnapshotHasWhatItsLogHas(t *testing.T) {
	_, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	west.snapshot("db", "first")
	east.put("db", 7, 1, 'c')
	west.c.runFor(time.Minute, func() bool { return west.state().End.Offset == east.state().End.Offset })
	west.snapshot("db", "second")
	west.has("second", "aa..b..c")
}

func TestForcedStartOfAHalfReturnedCopy(t *testing.T) {
	s := withOwnDisks(t, "mirror")
	good := s.diskOfPlex("db", records.PlexActive)
	s.put("db", 0, 2, 'c')
	s.do(&v1.SetVolumeRequest{Volume: "data/db", CopyRate: new(int64(1))})
	s.do(&v1.ReattachSnapshotsRequest{Group: "data", Snapshots: []string{"s"}})
	s.c.eventually("its plex returns", func() bool { return s.diskOfPlex("db", records.PlexReturning) != "" })
	s.kill(good)
	s.do(&v1.SetDiskRequest{Group: "data", Disk: "data04", Reserve: new(true)}) // a change finds the disk dead
	s.c.runFor(time.Minute, nil)
	s.do(&v1.StartVolumeRequest{Volume: "data/db", Force: true})
	s.c.runFor(10*time.Second, nil)
	s.snapshotAs("db", "after", "torn")
}

func TestDiskReturnsAsAnOlderCopy(t *testing.T) {
	// goBack lets the disks of a volume forget what happens meanwhile.
	goBack := func(s *rigSite, meanwhile func(), disks ...string) {
		older := map[string][]byte{}
		for _, path := range disks {
			older[path] = slices.Clone(s.disks[path].Bytes())
		}
		meanwhile()
		s.idles()
		s.startIod(true)
		for path, content := range older {
			s.disks[path].Put(content, 0)
		}
		s.restartVold()
		s.idles()
	}
	t.Run("of a snapshot", func(t *testing.T) {
		s := withOwnDisks(t, "full")
		goBack(s, func() { s.do(&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: []string{"s"}}) }, "/d1", "/d2")
		s.refuses(&v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{"s"}}, "is torn")
	})
	t.Run("of a source", func(t *testing.T) {
		s := cachedSite(t)
		goBack(s, func() {
			s.put("db", 1, 1, 'c')
			s.snapshot("db", "lost")
			s.put("db", 1, 1, 'd')
		}, "/d0")
		s.snapshot("db", "next")
		s.has("next", s.content("db"))
		for name, state := range s.statesOfSnapshots() {
			if want := map[string]string{"old": "a.", "new": "b.", "lost": "bc"}[name]; state == "ready" && want != "" {
				s.has(name, want)
			}
		}
	})
}

func TestWritesToASnapshotWithALogFindAFullCache(t *testing.T) {
	s := newCountry(t).site("east", false, 2)
	s.create("db", 8)
	s.do(&v1.CreateCacheRequest{Group: "data", Name: "cache", Size: 4 * mib, Limit: 4 * mib})
	s.snapshot("db", "s")
	s.snapshot("s", "child")
	for at := range int64(6) {
		_ = s.fill("s", at, 1, 'w') // it may be broken by now
	}
	s.c.eventually("no snapshot waits", func() bool { return !strings.Contains(s.snapshotStates(), "unavailable") })
	s.c.runFor(time.Minute, nil)
	if states := s.snapshotStates(); strings.Contains(states, "unavailable") {
		t.Errorf("they are %s", states)
	}
}
