//go:build linux

package vold

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// snapshotHost has a group g with a volume v of 8 MiB, all ones.
type snapshotHost struct {
	*host
	v1.SnapshotServiceClient
}

func withSnapshots(h *host) snapshotHost {
	s := localService(nil, filepath.Join(h.dir, "run", SocketName))
	return snapshotHost{h, v1.NewSnapshotServiceClient(s.client, s.url)}
}

func newSnapshotHost(t *testing.T, mirrors uint32) (*host, snapshotHost) {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: h.files("a", "b", "c")})
	s := withSnapshots(h)
	s.source("v", mirrors)
	return h, s
}

func (s snapshotHost) source(name string, mirrors uint32) {
	rules := &v1.VolumeRules{Mirrors: mirrors}
	do(s.host, s.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: name, Size: 8 << 20, Rules: rules})
	s.expect(name, "write -P 1 0 8M")
}

// expect commands of qemu-io to succeed.
func (s snapshotHost) expect(volume string, commands ...string) {
	s.t.Helper()
	if err := s.nbd("g/"+volume, commands...); err != nil {
		s.t.Fatalf("%s: %v", volume, err)
	}
	s.unused(volume)
}

func (s snapshotHost) unused(volume string) { s.host.unused("g/" + volume) }

func (s snapshotHost) open(volume string) *remote.Conn {
	c, err := remote.DialURI(s.t.Context(), "nbd+unix:///?socket="+s.socket("g/"+volume), time.Minute)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(c.Close)
	return c
}

func snapshotOf(kind, label string, sources ...string) *v1.CreateSnapshotsRequest {
	q := &v1.CreateSnapshotsRequest{Group: "g", Kind: kind, Label: label}
	q.Sources = &v1.SnapshotSources{Volumes: sources}
	return q
}

func deletion(names ...string) *v1.DeleteSnapshotsRequest {
	return &v1.DeleteSnapshotsRequest{Group: "g", Snapshots: names}
}

func restoration(names ...string) *v1.RestoreSnapshotsRequest {
	return &v1.RestoreSnapshotsRequest{Group: "g", Snapshots: names}
}

func (s snapshotHost) all() *v1.ListSnapshotsResponse {
	return do(s.host, s.List, &v1.ListSnapshotsRequest{Group: "g"})
}

func (s snapshotHost) reaches(name, state string) {
	s.t.Helper()
	s.until(name+" is "+state, func() bool {
		return slices.ContainsFunc(s.all().Snapshots, func(x *v1.SnapshotInfo) bool {
			return x.Name == name && x.State == state
		})
	})
}

// leaves waits until the group has so many volumes: logs and caches go by themselves.
func (s snapshotHost) leaves(n int32) {
	s.t.Helper()
	s.until(fmt.Sprint(n, " volumes are left"), func() bool { return s.group().Volumes == n })
}

func (s snapshotHost) group() *v1.DiskGroupInfo {
	return do(s.host, s.groups.Show, &v1.ShowDiskGroupRequest{Name: "g"}).Group
}

func (s snapshotHost) throttle(volume string, rate int64) {
	do(s.host, s.volumes.Set, &v1.SetVolumeRequest{Volume: "g/" + volume, CopyRate: &rate})
}

func (s snapshotHost) crash() {
	s.stopVold()
	_ = s.iod.Process.Kill()
	_ = s.iod.Wait()
	s.startIod()
	s.startVold()
	s.all() // it answers when iod has its tables
}

// R 5.15: a chain of snapshots is edited, with a crash in the middle.
func TestSnapshotChain(t *testing.T) {
	h, s := newSnapshotHost(t, 2)
	free := s.group().Free
	do(h, s.Create, snapshotOf("", "a", "v"))
	s.expect("v", "write -P 2 0 1M")
	do(h, s.Create, snapshotOf("", "b", "v"))
	s.expect("v", "write -P 3 0 2M")
	s.expect("v.b", "write -P 4 4M 1M")
	do(h, s.Create, snapshotOf("", "c", "v.b"))
	s.expect("v.b", "write -P 5 4M 1M")

	var ranges [][2]int64
	for _, r := range do(h, s.Diff, &v1.DiffSnapshotsRequest{Group: "g", From: "v.a", To: "v.b"}).Ranges {
		ranges = append(ranges, [2]int64{r.Offset, r.Length})
	}
	if !slices.Equal(ranges, [][2]int64{{0, 2 << 20}, {4 << 20, 1 << 20}}) {
		t.Errorf("changed: %v", ranges)
	}

	do(h, h.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "v.b"})
	s.crash()
	s.expect("v.b.c", "read -P 2 0 1M", "read -P 1 1M 3M", "read -P 4 4M 1M")
	do(h, s.Delete, deletion("v.b.c"))
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "g"})
	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "g", NoStart: true})
	do(h, h.volumes.Start, &v1.StartVolumeRequest{Volume: "v"})
	do(h, h.volumes.Start, &v1.StartVolumeRequest{Volume: "v.a"})
	s.expect("v.a", "read -P 1 0 8M")

	do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "v", Size: 9 << 20})
	s.expect("v", "write -P 6 8M 1M")
	do(h, s.Refresh, &v1.RefreshSnapshotsRequest{Group: "g", Snapshots: []string{"v.a"}})
	s.expect("v.a", "read -P 3 0 2M", "read -P 6 8M 1M")
	do(h, s.Delete, deletion("v.a"))
	s.leaves(1)
	s.expect("v", "read -P 3 0 2M", "read -P 1 2M 6M")
	if cost := free - s.group().Free; cost != 2<<20 {
		t.Errorf("two copies have grown by 1 MiB, and the group has lost %d bytes", cost)
	}
}

// R 5.13: a writer counts on v and then on w, so at no moment is w ahead, or behind by more than one.
func TestSnapshotsShareAMoment(t *testing.T) {
	h, s := newSnapshotHost(t, 1)
	s.source("w", 1)
	both, stop, stopped := []*remote.Conn{s.open("v"), s.open("w")}, make(chan bool, 1), make(chan error, 1)
	go func() {
		var err error
		block := make([]byte, 4096)
		for i := 4; err == nil && len(stop) == 0; i++ {
			block[0] = byte(i / 2)
			_, err = both[i%2].WriteAt(block, 0)
		}
		stopped <- err
	}()
	count := func(volume string) byte {
		block := make([]byte, 4096)
		if _, err := s.open(volume).ReadAt(block, 0); err != nil {
			t.Fatal(err)
		}
		return block[0]
	}
	for _, label := range []string{"a", "b", "c", "d"} {
		do(h, s.Create, &v1.CreateSnapshotsRequest{Group: "g", Label: label, Sources: &v1.SnapshotSources{All: true}})
		if v, w := count("v."+label), count("w."+label); v-w > 1 {
			t.Errorf("UNSAFE: snapshots of one moment have counted to %d and %d", v, w)
		}
	}
	stop <- true
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	do(h, h.volumes.Stop, &v1.StopVolumeRequest{Volume: "w", Force: true})
	refuses(h, "is not served", s.Create, snapshotOf("", "e", "v", "w"))
	if n := len(s.all().Snapshots); n != 8 {
		t.Errorf("%d snapshots after one source has failed", n)
	}
}

func TestSnapshotRestore(t *testing.T) {
	for _, kind := range []string{"space-optimised", "full", "mirror"} {
		t.Run(kind, func(t *testing.T) {
			h, s := newSnapshotHost(t, 3)
			do(h, s.Create, snapshotOf(kind, "a", "v"))
			s.reaches("v.a", "ready")
			s.expect("v", "write -P 2 0 4M")
			s.expect("v.a", "write -P 3 7M 1M")
			s.throttle("v", 1)
			user, q := s.open("v"), restoration("v.a")
			refuses(h, "v is in use", s.Restore, q)
			q.Force = true
			undo := do(h, s.Restore, q).Undo[0]
			if _, err := user.WriteAt(make([]byte, 4096), 0); err == nil {
				t.Error("UNSAFE: a user of the old content writes to the restored volume")
			}
			refuses(h, "being restored", s.Delete, deletion("v.a"))
			s.expect("v", "read -P 1 0 7M", "write -P 4 3M 4k")
			s.crash()
			s.throttle("v", 0)
			s.reaches("v.a", "ready")
			do(h, s.Delete, deletion("v.a"))
			s.expect("v", "read -P 1 0 3M", "read -P 4 3M 4k", "read -P 1 3076k 3M", "read -P 3 7M 1M")
			s.expect(undo, "read -P 2 0 4M", "read -P 1 4M 4M")
		})
	}
}

// The default limit of a cache does not stand in the way of a restore, but one that was set does.
func TestSnapshotRestoreOfEveryBlock(t *testing.T) {
	h, s := newSnapshotHost(t, 1)
	do(h, s.Create, snapshotOf("", "a", "v"))
	s.expect("v", "write -P 2 0 8M")
	h.until("the blocks are saved", func() bool { return s.all().Snapshots[0].Used == 8<<20 })
	do(h, s.SetCache, &v1.SetCacheRequest{Group: "g", Name: "g.cache", Limit: 16 << 20})
	refuses(h, "raise its limit", s.Restore, restoration("v.a"))
	do(h, s.SetCache, &v1.SetCacheRequest{Group: "g", Name: "g.cache"})
	undo := do(h, s.Restore, restoration("v.a")).Undo[0]
	s.reaches("v.a", "ready")
	s.expect("v", "read -P 1 0 8M")
	s.expect(undo, "read -P 2 0 8M")
}

func TestSnapshotFullSized(t *testing.T) {
	h, s := newSnapshotHost(t, 1)
	do(h, s.Create, snapshotOf("full", "a", "v"))
	s.expect("v", "write -P 2 0 1M")
	s.expect("v.a", "read -P 1 0 8M", "write -P 3 4M 1M")
	s.reaches("v.a", "ready")
	do(h, s.Refresh, &v1.RefreshSnapshotsRequest{Group: "g", Snapshots: []string{"v.a"}})
	s.reaches("v.a", "ready")
	do(h, s.Dissociate, &v1.DissociateSnapshotsRequest{Group: "g", Snapshots: []string{"v.a"}})
	do(h, h.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "v"})
	s.leaves(1)
	s.expect("v.a", "read -P 2 0 1M", "read -P 1 1M 7M")
}

// R 5.06: a mirror that returns gets what either side has written since it left, also across a crash.
func TestSnapshotReattach(t *testing.T) {
	h, s := newSnapshotHost(t, 2)
	do(h, s.Create, snapshotOf("", "logged", "v"))
	s.expect("v", "write -P 9 7M 4k")
	q := snapshotOf("mirror", "a", "v")
	refuses(h, "would keep only one copy", s.Create, q)
	q.Force = true
	do(h, s.Create, q)
	s.expect("v", "write -P 2 0 1M")
	s.expect("v.a", "read -P 1 0 7M", "read -P 9 7M 4k", "write -P 3 4M 1M")
	refuses(h, "is broken off", h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 1, Online: true})
	refuses(h, "snapshot reattach g/v.a first", h.volumes.RemoveMirror, &v1.RemoveMirrorRequest{Volume: "v", Plex: 1})
	s.crash()
	s.reaches("v.a", "ready")
	s.expect("v", "read -P 2 0 1M") // the snapshot has its own disks, so it may be ready before its source's log is read
	do(h, s.Reattach, &v1.ReattachSnapshotsRequest{Group: "g", Snapshots: []string{"v.a"}})
	h.until("the mirror is back", func() bool { return h.volume("v").Plexes[1].State == "active" })
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v"})
	s.expect("v", "read -P 2 0 1M", "read -P 1 1M 6M", "read -P 9 7M 4k")
}

// A mirror that was broken off becomes a volume like any other, while it is open and its log has writes.
func TestSnapshotDissociateMirror(t *testing.T) {
	h := newHost(t)
	h.groupOf("g", false, "a", "b", "c", "d")
	s := withSnapshots(h)
	for i, rules := range []*v1.VolumeRules{
		{Mirrors: 2}, {Mirrors: 2, Columns: 2}, {Mirrors: 2, Columns: 2, Layout: "mirror-stripe"},
	} {
		source, name := fmt.Sprint("v", i), fmt.Sprint("v", i, ".a")
		do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: source, Size: 4 << 20, Rules: rules})
		s.expect(source, "write -P 1 0 4M")
		q := snapshotOf("mirror", "a", source)
		q.Force = true
		do(h, s.Create, q)
		s.expect(source, "write -P 2 0 1M")
		user := s.open(name)
		write := func(at int64) {
			if _, err := user.WriteAt(bytes.Repeat([]byte{3}, 4096), at); err != nil {
				t.Fatal(err)
			}
		}
		write(1 << 20)
		do(h, s.Dissociate, &v1.DissociateSnapshotsRequest{Group: "g", Snapshots: []string{name}})
		write(1<<20 + 4096)
		user.Close()
		s.leaves(int32(2 * (i + 1)))
		s.expect(source, "read -P 2 0 1M", "read -P 1 1M 3M")
		do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: name, Size: 6 << 20})
		do(h, h.volumes.AddMirror, &v1.AddMirrorRequest{Volume: name})
		h.becomes(name, v1.VolumeState_VOLUME_STATE_HEALTHY)
		do(h, h.volumes.RemoveMirror, &v1.RemoveMirrorRequest{Volume: name, Plex: 0})
		s.expect(name, "read -P 1 0 1M", "read -P 3 1M 8k", "read -P 1 1032k 3064k")
	}
}

// R 5.10: a cache grows to its limit, is reported, and then breaks the snapshot. The source goes on.
func TestSnapshotCacheFills(t *testing.T) {
	h, s := newSnapshotHost(t, 1)
	do(h, s.CreateCache, &v1.CreateCacheRequest{Group: "g", Name: "cache", Size: 4 << 20, Limit: 6 << 20})
	do(h, s.Create, snapshotOf("", "a", "v"))
	s.expect("v", "write -P 2 0 3M")
	h.until("the cache has grown", func() bool { return s.all().Caches[0].Size == 6<<20 })
	s.expect("v", "write -P 2 3M 1536k")
	h.until("the cache is reported", func() bool { return len(s.all().Caches[0].Conditions) > 0 })
	h.says("cache", "its snapshots may break") // status reads the volume's conditions
	s.expect("v.a", "read -P 1 0 8M")
	s.expect("v", "write -P 3 0 8M", "read -P 3 0 8M")
	s.reaches("v.a", "broken")
	if h.nbd("g/v.a", "read 0 4k") == nil {
		t.Error("UNSAFE: a broken snapshot can be read")
	}
	s.unused("v.a")
	refuses(h, "is broken", s.Restore, restoration("v.a"))
	do(h, s.Refresh, &v1.RefreshSnapshotsRequest{Group: "g", Snapshots: []string{"v.a"}})
	s.expect("v.a", "read -P 3 0 8M")
}

// A volume that gets a mirror survives the loss of its first disk: its log and cache have got one, too.
func TestSnapshotLogFollowsMirrors(t *testing.T) {
	h, s := newSnapshotHost(t, 1)
	do(h, s.Create, snapshotOf("", "a", "v"))
	do(h, h.volumes.AddMirror, &v1.AddMirrorRequest{Volume: "v"})
	s.expect("v", "write -P 2 0 4k")
	for _, name := range []string{"v", "v.snaplog", "g.cache"} {
		h.until(name+" has two copies", func() bool {
			v := h.volume(name)
			return len(v.Plexes) == 2 && v.State == v1.VolumeState_VOLUME_STATE_HEALTHY
		})
	}
	do(h, h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "g", Disk: "g01", KeepName: true})
	s.expect("v", "read -P 2 0 4k", "write -P 3 1M 4k")
	s.expect("v.a", "read -P 1 0 8M")
}

// A source that goes on from an older copy has changed where no map says so.
func TestSnapshotsAfterForcedStart(t *testing.T) {
	h, s := newSnapshotHost(t, 2)
	rules := &v1.VolumeRules{Disks: []string{"g03"}}
	do(h, s.CreateCache, &v1.CreateCacheRequest{Group: "g", Name: "cache", Size: 16 << 20, Rules: rules})
	do(h, s.Create, snapshotOf("", "old", "v"))
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 1})
	s.expect("v", "write -P 2 0 1M")
	do(h, s.Create, snapshotOf("", "a", "v"))
	full := snapshotOf("full", "b", "v")
	full.Rules = rules
	do(h, s.Create, full)
	s.reaches("v.b", "ready")
	h.restart(func() { h.move(filepath.Join(h.dir, "a"), filepath.Join(h.dir, "lost")) })
	refuses(h, "would undo later writes", h.volumes.Start, &v1.StartVolumeRequest{Volume: "v.snaplog", Force: true})
	do(h, h.volumes.Start, &v1.StartVolumeRequest{Volume: "v", Force: true})
	s.expect("v", "read -P 1 0 8M")
	s.reaches("v.a", "broken")
	do(h, s.Restore, restoration("v.b"))
	s.expect("v", "read -P 2 0 1M")
}

func TestSnapshotsOfSharedGroup(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	s1, s2 := withSnapshots(n1), withSnapshots(n2)
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{filepath.Join(n2.dir, "disk")}})
	disks := []string{filepath.Join(n1.dir, "disk"), "n2:" + filepath.Join(n2.dir, "disk")}
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Shared: true, Disks: disks})
	s1.source("v", 2)
	do(n2, s2.Create, snapshotOf("", "a", "v"))
	s1.expect("v", "write -P 2 0 1M")
	first := do(n2, s2.SetSchedule, &v1.SetScheduleRequest{
		Group: "g", Name: "often", Sources: &v1.SnapshotSources{All: true}, Every: durationpb.New(time.Second), Keep: 1,
	}).Snapshots[0].Name
	do(n1, n1.groups.SetMaster, &v1.SetMasterRequest{Group: "g", Node: "n2"})
	n1.until("the schedule has replaced its snapshot", func() bool {
		list := s1.all().Snapshots
		return len(list) == 2 && list[1].Name != first && strings.HasPrefix(list[1].Name, "v.often-")
	})
	do(n1, s1.DeleteSchedule, &v1.DeleteScheduleRequest{Group: "g", Name: "often"})
	s2.expect("v.a", "read -P 1 0 8M")

	do(n1, n1.volumes.Attach, &v1.AttachVolumeRequest{Volume: "g/v", Here: true})
	q := restoration("v.a")
	refuses(n2, "in use on node n1", s2.Restore, q)
	q.Force = true
	do(n2, s2.Restore, q)
	if n1.client("here/g/v", "write -P 3 0 4k", "flush") == nil {
		t.Error("UNSAFE: a node that had the old content writes to the restored volume")
	}
	s2.expect("v", "read -P 1 0 8M")
	do(n2, n2.groups.Deport, &v1.DeportDiskGroupRequest{Name: "g"})
}

func TestSnapshotRefusals(t *testing.T) {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: h.files("a", "b", "c"), Level: 1})
	s := withSnapshots(h)
	s.source("v", 1)
	s.source("w", 1)
	refuses(h, "holdfast dg upgrade g", s.Create, snapshotOf("", "a", "v"))
	do(h, h.groups.Set, &v1.SetDiskGroupRequest{Name: "g", Level: 2})
	do(h, s.Create, snapshotOf("", "a", "v"))
	s.open("v.a")
	before := s.group().Generation

	refuses(h, "never lowered", h.groups.Set, &v1.SetDiskGroupRequest{Name: "g", Level: 1})
	for want, q := range map[string]*v1.CreateSnapshotsRequest{
		"has a volume v.a already": snapshotOf("", "a", "w", "v"),
		"a name has":               snapshotOf("", "../b", "w"),
		"named twice":              snapshotOf("", "b", "w", "w"),
		"has no volume":            snapshotOf("", "b", "w", "x"),
		"name either":              snapshotOf("", "b"),
		`kind "thin"`:              snapshotOf("thin", "b", "w"),
		"no second complete copy":  snapshotOf("mirror", "b", "w"),
		"it is a cache":            snapshotOf("", "b", "g.cache"),
	} {
		refuses(h, want, s.Create, q)
	}
	for name, want := range map[string]string{
		"v": "holdfast snapshot delete g/v.a first", "v.a": "is in use",
		"v.snaplog": "needs its log", "g.cache": "need their cache",
	} {
		refuses(h, want, h.volumes.Delete, &v1.DeleteVolumeRequest{Volume: name})
	}
	for name, want := range map[string]string{
		"v": "can't shrink", "v.snaplog": "stays as it is", "v.a": "no disks",
	} {
		refuses(h, want, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: name, Size: 2 << 20, Force: true})
	}
	refuses(h, "choose that size", h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g.cache", Size: 1 << 20})
	refuses(h, "no disks", h.volumes.AddMirror, &v1.AddMirrorRequest{Volume: "v.a"})
	refuses(h, "it is a log", h.volumes.Stop, &v1.StopVolumeRequest{Volume: "v.snaplog"})
	refuses(h, "it is a cache", h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "g.cache"})
	refuses(h, "is not a snapshot", s.Delete, deletion("v"))
	refuses(h, "is in use", s.Refresh, &v1.RefreshSnapshotsRequest{Group: "g", Snapshots: []string{"v.a"}})
	refuses(h, "never was a mirror", s.Reattach, &v1.ReattachSnapshotsRequest{Group: "g", Snapshots: []string{"v.a"}})
	refuses(h, "must be between", s.SetCache, &v1.SetCacheRequest{Group: "g", Name: "g.cache", Limit: 1})
	refuses(h, "whole seconds", s.SetSchedule, &v1.SetScheduleRequest{Group: "g", Name: "x", Keep: 1})
	if now := s.group().Generation; now != before {
		t.Errorf("refusals have made %d changes", now-before)
	}
}
