//go:build linux

package vold

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

// rehearse a request, and return the changes or the refusal.
func (h *host) rehearse(q proto.Message) (string, error) {
	command, err := anypb.New(q)
	if err != nil {
		return "", err
	}
	s := localService(nil, filepath.Join(h.dir, "run", SocketName))
	r, err := v1.NewRehearsalServiceClient(s.client, s.url).Rehearse(h.t.Context(),
		connect.NewRequest(&v1.RehearseCommandRequest{Command: command}))
	if err != nil {
		return "", err
	}
	return strings.Join(r.Msg.Changes, "\n"), nil
}

// history of the group g, without what vold does by itself.
func (h *host) history() (actions []string) {
	r, err := h.groups.History(h.t.Context(), connect.NewRequest(&v1.DiskGroupHistoryRequest{Name: "g"}))
	if err != nil {
		return nil // there is no such group yet
	}
	for _, c := range r.Msg.Changes {
		if strings.HasPrefix(c.Actor, "root") {
			actions = append(actions, c.Action)
		}
	}
	return actions
}

func (h *host) sumOf(path string) uint32 {
	h.t.Helper()
	f, err := os.Open(path)
	sum := crc32.NewIEEE()
	if err == nil {
		defer f.Close()
		_, err = io.Copy(sum, f)
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return sum.Sum32()
}

// blankFile is a device that is no disk yet.
func (h *host) blankFile(name string, mib int64, content string) string {
	h.t.Helper()
	path := filepath.Join(h.dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil || os.Truncate(path, mib<<20) != nil {
		h.t.Fatal(err)
	}
	return path
}

// foresees: a rehearsal says some things, and changes neither the group nor the untouched devices.
func (h *host) foresees(q proto.Message, want string, untouched ...string) {
	h.t.Helper()
	look := func() string {
		state := fmt.Sprint(h.history())
		for _, path := range untouched {
			state += fmt.Sprint(" ", h.sumOf(path))
		}
		return state
	}
	before := look()
	said, err := h.rehearse(q)
	for part := range strings.SplitSeq(want, "|") {
		if err != nil || !strings.Contains(said, part) {
			h.t.Errorf("%T: %q is missing in %q, %v", q, part, said, err)
		}
	}
	if after := look(); after != before {
		h.t.Errorf("UNSAFE: the rehearsal of %T has made %s of %s", q, after, before)
	}
}

type call[Q, R any] = func(context.Context, *connect.Request[Q]) (*connect.Response[R], error)

// rehearsed does a request after its rehearsal.
func rehearsed[Q, R any](h *host, f call[Q, R], q *Q, want string, untouched ...string) {
	h.t.Helper()
	h.foresees(any(q).(proto.Message), want, untouched...)
	do(h, f, q)
}

// refusedAlike: the rehearsal and the request are refused with the same words.
func refusedAlike[Q, R any](h *host, f call[Q, R], q *Q, want string) {
	h.t.Helper()
	_, foreseen := h.rehearse(any(q).(proto.Message))
	_, err := f(h.t.Context(), connect.NewRequest(q))
	if !strings.Contains(fmt.Sprint(err), want) || fmt.Sprint(foreseen) != fmt.Sprint(err) {
		h.t.Errorf("%T: the rehearsal says %v, the request %v, and both should say %q", q, foreseen, err, want)
	}
}

func TestRehearsals(t *testing.T) {
	h := newHost(t)
	s := withSnapshots(h)
	a, b, c := h.blankFile("a", 64, ""), h.blankFile("b", 64, ""), h.blankFile("c", 64, "")
	used, foreign := h.blankFile("used", 64, "data"), h.files("foreign")[0]
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "other", Disks: []string{foreign}})

	create := func(disks ...string) *v1.CreateDiskGroupRequest {
		return &v1.CreateDiskGroupRequest{Name: "g", Disks: disks, Init: true}
	}
	refusedAlike(h, h.groups.Create, create(used), "something on it already")
	refusedAlike(h, h.groups.Create, create(foreign), "other")
	if _, err := h.rehearse(create(a, a)); err == nil {
		t.Error("one device would be two disks")
	}
	rehearsed(h, h.groups.Create, create(a), "would be initialized|Disk group g|disk g01 of g", a)
	s.source("v", 1)

	mirror := &v1.AddMirrorRequest{Volume: "g/v"}
	refusedAlike(h, h.volumes.AddMirror, mirror, "disk")
	refusedAlike(h, h.groups.AddDisk, &v1.AddDiskRequest{Group: "g", Disks: []string{foreign}}, "other")
	refusedAlike(h, h.groups.AddDisk, &v1.AddDiskRequest{Group: "g", Disks: []string{a}}, "already")
	rehearsed(h, h.groups.AddDisk, &v1.AddDiskRequest{Group: "g", Disks: []string{b}, Init: true}, "disk g02 of g", b)
	rehearsed(h, h.volumes.AddMirror, mirror, "Volume g/v would be copied to g02")
	h.becomes("g/v", v1.VolumeState_VOLUME_STATE_HEALTHY)

	refusedAlike(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g/v", Size: 1 << 30}, "space")
	refusedAlike(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g/v", Size: 1 << 20}, "--force")
	rehearsed(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g/v", Size: 12 << 20}, "from 8 MiB to 12 MiB")

	take := &v1.CreateSnapshotsRequest{Group: "g", Sources: &v1.SnapshotSources{Volumes: []string{"v"}}, Label: "s"}
	rehearsed(h, s.Create, take, "Snapshot g/v.s would be taken|Cache g/")
	refusedAlike(h, s.Create, take, "already")
	drop := &v1.DeleteSnapshotsRequest{Group: "g", Snapshots: []string{"v.s"}}
	rehearsed(h, s.Delete, drop, "Snapshot g/v.s would be deleted")
	refusedAlike(h, s.Delete, drop, "v.s")

	do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: "g/v", CopyRate: new(int64(4096))})
	rehearsed(h, h.volumes.Scrub, &v1.ScrubVolumeRequest{Volume: "g/v"}, "would be scrubbed")
	h.foresees(&v1.ScrubVolumeRequest{Volume: "g/v"}, "is being scrubbed already")
	rehearsed(h, h.tasks.Set, &v1.SetTaskRequest{Id: "scrub:g/v", Abort: true}, "its scrub would end")
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "other", Name: "bare", Size: 1 << 20, NoChecksums: true})
	refusedAlike(h, h.volumes.Scrub, &v1.ScrubVolumeRequest{Volume: "other/bare"}, "compare")

	replace := &v1.ReplaceDiskRequest{Group: "g", Disk: "g02", Path: c, Init: true}
	rehearsed(h, h.groups.ReplaceDisk, replace, "would be copied to g02|when all of it is copied", c)
	s.expect("v", "read -P 1 0 8M")

	h.foresees(&v1.DeleteVolumeRequest{Volume: "g/v"}, "Volume g/v would be deleted")
	if _, err := h.rehearse(&v1.DestroyDiskGroupRequest{Name: "g"}); err == nil || h.volume("g/v") == nil {
		t.Errorf("a command without a rehearsal: %v", err)
	}
}

// The device is on the node that asks, and the master plans with it.
func TestRehearsalsOnAnotherNode(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Shared: true, Disks: []string{n1.dir + "/disk"}})
	a, larger := n2.blankFile("a", 64, ""), n2.blankFile("larger", 512, "")
	add := &v1.AddDiskRequest{Group: "g", Disks: []string{a}, Init: true}
	rehearsed(n2, n2.groups.AddDisk, add, "would be initialized|n2:"+a+" would be disk g02", a)
	refusedAlike(n2, n2.groups.AddDisk, add, "already")
	replace := &v1.ReplaceDiskRequest{Group: "g", Disk: "g02", Path: larger, Init: true}
	rehearsed(n2, n2.groups.ReplaceDisk, replace, "n2:"+larger+" would be disk g02")

	t.Log("a disk on the node of the other copy is taken, with a warning")
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 4 << 20,
		Rules: &v1.VolumeRules{Mirrors: 2}})
	replace = &v1.ReplaceDiskRequest{Group: "g", Disk: "g02", Path: n1.blankFile("near", 512, ""), Init: true}
	n1.foresees(replace, "g/v would have two copies on host n1")
	if notes := do(n1, n1.groups.ReplaceDisk, replace).Notes; !strings.Contains(fmt.Sprint(notes), "has two copies") {
		t.Errorf("the notes are %q", notes)
	}
}

// e2fsck would write, if only the time of its check.
func TestRehearsalLeavesAFileSystemAlone(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1 := all["n1"]
	n1.largeVolume(32, true)
	f := all["n2"].format("ext4", true)
	refusedAlike(n1, n1.fileSystems().Resize, &v1.ResizeFileSystemRequest{Volume: "g/v", Size: 24 << 20}, "unmount")
	f.unmount()
	for mib, want := range map[int64]string{24: "shrink", 32: "ext4 of g/v", 64: "grow"} {
		n1.foresees(&v1.ResizeFileSystemRequest{Volume: "g/v", Size: mib << 20}, want, f.device)
	}
	n1.resizes(64)
}

func TestRehearsalsOfAReplica(t *testing.T) {
	east, west := newSiteHost(t, "east", "n8"), newSiteHost(t, "west", "n9")
	token := do(west.host, west.sites.Invite, &v1.InviteSiteRequest{Group: "g", Site: west.identity}).Token
	do(east.host, east.sites.Pair, &v1.PairSiteRequest{Group: "g", Site: east.identity, Token: token})
	east.source("v", 1)
	do(east.host, east.replicas.Create, &v1.CreateReplicaRequest{
		Group: "g", Volumes: []string{"v"}, LogSize: 8 << 20,
		Secondaries: []*v1.NewSecondary{{Settings: &v1.ReplicaSettings{Synchronous: new("override")}}},
	})
	east.settles()
	east.foresees(&v1.ResizeVolumeRequest{Volume: "g/v", Size: 12 << 20}, "would grow")
	refusedAlike(east.host, east.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "g/v"}, "belongs to replica")
	migrate := &v1.MigrateReplicaRequest{Group: "g"}
	for _, s := range []siteHost{east, west} {
		s.foresees(migrate, "Site west would become the Primary")
		if role := east.replica().Role; role != "primary" {
			t.Fatalf("UNSAFE: a rehearsal has made east a %s", role)
		}
	}
	west.foresees(&v1.PauseReplicaRequest{Group: "g"}, "link with the Primary would pause")
	rehearsed(east.host, east.replicas.Pause, &v1.PauseReplicaRequest{Group: "g"}, "link to site west would pause")
	refusedAlike(east.host, east.replicas.Migrate, migrate, "can't take the role")
	refusedAlike(west.host, west.replicas.Migrate, migrate, "can't take the role")
	rehearsed(east.host, east.replicas.Resume, &v1.ResumeReplicaRequest{Group: "g"}, "would go on")
}
