//go:build linux

package vold

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// io has qemu read and write a volume, as any client does.
func (h *host) io(volume string, commands ...string) {
	h.t.Helper()
	address := ""
	for _, e := range h.volume(volume).Exports {
		if e.Kind == "nbd" {
			address = e.Address
		}
	}
	args := []string{"-f", "raw", "nbd+unix:///?socket=" + address}
	for _, c := range commands {
		args = append(args, "-c", c)
	}
	out, err := exec.CommandContext(h.t.Context(), "qemu-io", args...).CombinedOutput()
	if err != nil || strings.Contains(string(out), "failed") {
		h.t.Fatalf("qemu-io %q: %v\n%s", commands, err, out)
	}
}

// restart both daemons, as a machine does.
func (h *host) restart(meanwhile func()) {
	h.t.Helper()
	h.stopVold()
	if err := h.iod.Process.Kill(); err != nil {
		h.t.Fatal(err)
	}
	_ = h.iod.Wait()
	meanwhile()
	h.startIod()
	h.startVold()
}

func (h *host) move(from, to string) {
	h.t.Helper()
	if err := os.Rename(from, to); err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) socket(volume string) string { return filepath.Join(h.dir, "run", "nbd", volume) }

// TestFirstMirror of a volume that had neither mirrors nor checksums, and so no maps: what is on it stays.
func TestFirstMirror(t *testing.T) {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: h.files("a", "b")})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 8 << 20, NoChecksums: true, Rules: &v1.VolumeRules{Disks: []string{"data01"}}})
	h.io("v", "write -P 0x61 0 8M")
	do(h, h.volumes.AddMirror, &v1.AddMirrorRequest{Volume: "v", Disks: []string{"data02"}})
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.io("v", "read -P 0x61 0 8M")
	do(h, h.volumes.RemoveMirror, &v1.RemoveMirrorRequest{Volume: "v", Plex: 0})
	h.io("v", "read -P 0x61 0 8M")
}

// TestMissingDisk at a start costs what lies only there, and nothing else; and all that mends it can be done.
func TestMissingDisk(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b", "c")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: []string{"left=" + paths[0], "right=" + paths[1]}})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "mirrored", Size: 8 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	for _, disk := range []string{"left", "right"} {
		do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: disk, Size: 8 << 20, Rules: &v1.VolumeRules{Disks: []string{disk}}})
	}
	h.io("mirrored", "write -P 1 0 8M")
	h.io("right", "write -P 1 0 8M")
	h.restart(func() { h.move(paths[1], paths[1]+".away") })
	h.becomes("mirrored", v1.VolumeState_VOLUME_STATE_DEGRADED)
	h.becomes("left", v1.VolumeState_VOLUME_STATE_HEALTHY)
	refuses(h, "no such file", h.disks.Clear, &v1.ClearDiskRequest{Path: paths[1]}) // it would not return by itself
	refuses(h, "too few disks", h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "new", Size: 8 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	refuses(h, "too few disks", h.volumes.AddMirror, &v1.AddMirrorRequest{Volume: "left"})
	if v := do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "new"}).Volume; v.State != v1.VolumeState_VOLUME_STATE_HEALTHY {
		t.Errorf("a new volume lies on a disk that is missing: %v", v)
	}
	do(h, h.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "new"})
	if v := h.volume("right"); v.State != v1.VolumeState_VOLUME_STATE_FAILED || !strings.Contains(strings.Join(v.Conditions, "\n"), "disk right is missing") {
		t.Errorf("a volume whose disk is missing: %v", v)
	}
	h.io("mirrored", "read -P 1 0 8M", "write -P 2 0 1M")
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "mirrored", Plex: 1})
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "mirrored", Plex: 1, Online: true})
	refuses(h, "the disks of volume right are missing", h.volumes.Start, &v1.StartVolumeRequest{Volume: "right", Force: true})
	do(h, h.volumes.Stop, &v1.StopVolumeRequest{Volume: "right"})

	// It comes back, and misses only what was written since.
	h.move(paths[1]+".away", paths[1])
	h.becomes("mirrored", v1.VolumeState_VOLUME_STATE_HEALTHY)
	do(h, h.volumes.Start, &v1.StartVolumeRequest{Volume: "right"})
	h.io("right", "read -P 1 0 8M")
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "mirrored", Plex: 0})
	h.io("mirrored", "read -P 2 0 1M", "read -P 1 1M 7M")
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "mirrored", Plex: 0, Online: true})
	h.becomes("mirrored", v1.VolumeState_VOLUME_STATE_HEALTHY)

	// It never comes back.
	h.restart(func() { h.move(paths[1], paths[1]+".away") })
	h.becomes("mirrored", v1.VolumeState_VOLUME_STATE_DEGRADED)
	if lost := do(h, h.groups.ReplaceDisk, &v1.ReplaceDiskRequest{Group: "data", Disk: "right", Path: paths[2], Force: true}).Lost; len(lost) != 1 || lost[0] != "right" {
		t.Errorf("lost: %v", lost)
	}
	h.becomes("mirrored", v1.VolumeState_VOLUME_STATE_HEALTHY)
}

// TestTwoSides is R 1.16 as an administrator meets it: a group was used in two places apart, and one side is chosen by the name of a disk.
func TestTwoSides(t *testing.T) {
	a, b := newHost(t), newHost(t)
	paths := a.files("left", "right")
	away := filepath.Join(b.dir, "right")
	do(a, a.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: []string{"left=" + paths[0], "right=" + paths[1]}})
	do(a, a.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	b.move(paths[1], away)
	for h, q := range map[*host]*v1.ImportDiskGroupRequest{a: {Group: "data"}, b: {Group: "data", Force: true, Paths: []string{away}}} {
		do(h, h.groups.Import, q)
		do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: filepath.Base(h.dir), Size: 1 << 20})
		do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	}
	a.move(away, paths[1])
	refuses(a, "--side DISK", a.groups.Import, &v1.ImportDiskGroupRequest{Group: "data", Force: true, ClearLock: true})
	refuses(a, "no disk of group data", a.groups.Import, &v1.ImportDiskGroupRequest{Group: "data", Side: "middle"})
	do(a, a.groups.Import, &v1.ImportDiskGroupRequest{Group: "data", Side: "right"})
	if all := do(a, a.volumes.List, &v1.ListVolumesRequest{}).Volumes; len(all) != 1 || all[0].Name != filepath.Base(b.dir) {
		t.Errorf("the other side was taken: %v", all)
	}
}

// TestRemovedDisk is the other half of R 1.18: a disk that is taken out in order leaves its name, is free at once, and its volumes say
// what takes its place.
func TestRemovedDisk(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b", "c")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: []string{"left=" + paths[0], "right=" + paths[1]}})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 8 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	h.io("web", "write -P 1 0 8M")
	do(h, h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "data", Disk: "right", KeepName: true})
	h.becomes("web", v1.VolumeState_VOLUME_STATE_DEGRADED)
	if says := strings.Join(h.volume("web").Conditions, "\n"); !strings.Contains(says, "replace its disk: holdfast dg replace-disk data right PATH") {
		t.Error(says)
	}
	refuses(h, "its last complete copy", h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "data", Disk: "left", KeepName: true})
	h.io("web", "write -P 2 0 4M")
	do(h, h.disks.Clear, &v1.ClearDiskRequest{Path: paths[1]})
	unused := h.files("unused")[0]
	h.move(unused, unused+".elsewhere")
	do(h, h.disks.Clear, &v1.ClearDiskRequest{Path: unused})
	for _, d := range do(h, h.disks.List, &v1.ListDisksRequest{}).Disks {
		if d.Path == unused {
			t.Error("it is looked for, for ever:", d)
		}
	}
	do(h, h.groups.ReplaceDisk, &v1.ReplaceDiskRequest{Group: "data", Disk: "right", Path: paths[2]})
	h.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "web", Plex: 0})
	h.io("web", "read -P 2 0 4M", "read -P 1 4M 4M")
}

// take a group as another host does that clears our lock: this is what it writes first.
func (h *host) take(paths []string) {
	h.t.Helper()
	for _, path := range paths {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			h.t.Fatal(err)
		}
		defer f.Close()
		header, err := ondisk.ReadIdentity(f, 128<<20)
		if err != nil {
			h.t.Fatal(err)
		}
		header.DiskHeader = proto.CloneOf(header.DiskHeader)
		header.Sequence++
		l := header.Lock
		l.Epoch, l.Import, l.Host, l.HostName, l.State = l.Epoch+1, []byte("another import..")[:16], []byte("another host....")[:16], "other", recordpb.LockState_LOCK_STATE_HELD
		writes, err := header.Writes()
		if err != nil {
			h.t.Fatal(err)
		}
		for _, w := range writes {
			if _, err := f.WriteAt(w.Data, w.Address); err != nil {
				h.t.Fatal(err)
			}
		}
	}
}

// TestTaken: a group whose lock another host has cleared is left alone at once.
func TestTaken(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: paths})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 8 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	h.io("v", "write -P 1 0 8M")
	h.take(paths)
	h.until("the group is let go", func() bool {
		return len(do(h, h.volumes.List, &v1.ListVolumesRequest{}).Volumes) == 0
	})
	if _, err := os.Stat(h.socket("data/v")); err == nil {
		t.Error("the volume can still be reached")
	}
	groups := do(h, h.groups.List, &v1.ListDiskGroupsRequest{}).Groups
	if len(groups) != 1 || groups[0].Imported || groups[0].ImportedBy != "other" {
		t.Errorf("groups: %v", groups)
	}
	refuses(h, "--clear-lock", h.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
}

// TestTakenWithoutVold: a group is taken while vold is dead. Nothing of what is still written here reaches the other host's data.
func TestTakenWithoutVold(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: paths})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 8 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	h.io("v", "write -P 1 0 8M")
	h.stopVold()
	h.take(paths[:1]) // one says enough
	h.until("the data path lets go", func() bool {
		state, err := dialIod(nil, filepath.Join(h.dir, "run", iodSocket)).state(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return len(state.Volumes)+len(state.Disks) == 0
	})
	if _, err := os.Stat(h.socket("data/v")); err == nil {
		t.Error("the volume can still be reached")
	}
	h.take(paths[1:])
	h.startVold()
	if volumes := do(h, h.volumes.List, &v1.ListVolumesRequest{}).Volumes; len(volumes) > 0 {
		t.Errorf("the group is another host's, and there is %v", volumes)
	}
	refuses(h, "--clear-lock", h.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
}

// TestPartTaken: another host has imported, by force, the disk that was away. When that is back here nothing is written to it.
func TestPartTaken(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: paths})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 8 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	h.io("v", "write -P 1 0 8M")
	h.restart(func() { h.move(paths[1], paths[1]+".away") })
	h.becomes("v", v1.VolumeState_VOLUME_STATE_DEGRADED)
	h.io("v", "write -P 2 0 8M")
	h.take([]string{paths[1] + ".away"})
	h.take([]string{paths[1] + ".away"}) // it was imported several times
	before, err := os.ReadFile(paths[1] + ".away")
	if err != nil {
		t.Fatal(err)
	}
	h.move(paths[1]+".away", paths[1])
	h.until("somebody says that the disk is another host's", func() bool {
		return strings.Contains(strings.Join(do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "data"}).Group.Conditions, "\n"), "other")
	})
	h.io("v", "write -P 3 0 8M")
	if after, err := os.ReadFile(paths[1]); err != nil || !bytes.Equal(before, after) {
		t.Errorf("UNSAFE: the other host's disk was written to: %v", err)
	}
}

// TestRestoredDisks are on other devices than before. Where the originals are gone they can be used, and never lose what is on them.
func TestRestoredDisks(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: paths})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 8 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	h.io("v", "write -P 1 0 8M")
	h.unused("v")
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	for _, path := range paths {
		raw, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path+".copy", raw, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range paths {
		h.move(path+".copy", path)
	}
	refuses(h, "--adopt", h.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	refuses(h, "not a copy of another disk", h.disks.Identify, &v1.IdentifyDiskRequest{Path: paths[0]})
	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "data", Adopt: true})
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.io("v", "read -P 1 0 8M")
}

// TestNames: a block device keeps its volume, and no two groups have one name.
func TestNames(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "one", Disks: paths[:1]})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "one", Name: "v", Size: 8 << 20})
	h.io("v", "write -P 1 0 8M")
	h.unused("v")
	name := "w"
	do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: "v", NewName: &name})
	h.io("w", "read -P 1 0 8M")
	h.unused("w")
	if _, err := os.Stat(h.socket("one/v")); err == nil {
		t.Error("the volume is still there by its old name")
	}
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "one"})
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "two", Disks: paths[1:]})
	refuses(h, "--as", h.groups.Import, &v1.ImportDiskGroupRequest{Group: "one", NewName: "two"})
	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "one", NewName: "guest", Temporary: true})
	h.io("guest/w", "read -P 1 0 8M")
	comment := "changed under another name"
	do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: "guest/w", Comment: &comment})
	h.stopVold() // not the machine: the name stays
	h.startVold()
	if v := h.volume("guest/w"); v.Comment != comment {
		t.Errorf("after a restart of vold: %v", v)
	}
	refuses(h, "for this time only", h.groups.Rename, &v1.RenameDiskGroupRequest{Name: "guest", NewName: "three"})
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "guest"})
	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "one"})
	if v := h.volume("one/w"); v.Comment != comment {
		t.Errorf("under its own name: %v", v)
	}
}

// TestLateDisks: the group of a disk that comes after vold has started is imported then.
func TestLateDisks(t *testing.T) {
	h := newHost(t)
	paths := h.files("a")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: paths})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 8 << 20})
	h.restart(func() { h.move(paths[0], paths[0]+".away") })
	refuses(h, "there is no volume v", h.volumes.Show, &v1.ShowVolumeRequest{Volume: "v"})
	h.move(paths[0]+".away", paths[0])
	h.until("the group is imported", func() bool { return len(do(h, h.volumes.List, &v1.ListVolumesRequest{}).Volumes) == 1 })
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)

	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "data", NoStart: true})
	if v := h.volume("v"); v.State != v1.VolumeState_VOLUME_STATE_STOPPED || len(v.Exports) > 0 {
		t.Errorf("imported without a start: %v", v)
	}
	if _, err := os.Stat(h.socket("data/v")); err == nil {
		t.Error("it is presented")
	}
}

// TestForcedStart of a volume that has lost all copies of one column leaves the other columns alone.
func TestForcedStart(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b", "c", "d")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: paths})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 16 << 20, Rules: &v1.VolumeRules{Mirrors: 2, Columns: 2}})
	h.io("v", "write -P 1 0 16M")
	broken := h.volume("v").Plexes[0]
	var other string // plex of the same column
	for _, p := range h.volume("v").Plexes {
		if p.Volume == broken.Volume && p.Number != broken.Number {
			other = p.Disks[0]
		}
	}
	path := map[string]string{}
	for i, p := range paths {
		path[fmt.Sprintf("g%02d", i+1)] = p
	}
	// One copy of the column goes, later the other one: the first comes back alone, and lacks what was written between.
	h.restart(func() { h.move(path[broken.Disks[0]], path[broken.Disks[0]]+".away") })
	h.becomes("v", v1.VolumeState_VOLUME_STATE_DEGRADED)
	h.io("v", "write -P 2 0 16M")
	h.restart(func() {
		h.move(path[broken.Disks[0]]+".away", path[broken.Disks[0]])
		h.move(path[other], path[other]+".away")
	})
	h.until("vold has looked", func() bool { return h.volume("v").State == v1.VolumeState_VOLUME_STATE_FAILED })
	refuses(h, "--force", h.volumes.Start, &v1.StartVolumeRequest{Volume: "v"})
	do(h, h.volumes.Start, &v1.StartVolumeRequest{Volume: "v", Force: true})
	for _, p := range h.volume("v").Plexes {
		want := "active"
		if p.Disks[0] == other {
			want = "stale"
		}
		if p.State != want {
			t.Errorf("plex %d of %s on %v is %s, want %s", p.Number, p.Volume, p.Disks, p.State, want)
		}
	}
	h.io("v", "write -P 3 0 1M")
	h.move(path[other]+".away", path[other])
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.io("v", "read -P 3 0 1M")
}

// TestRefusedStop leaves all ways to a volume as they were.
func TestRefusedStop(t *testing.T) {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "voldtest", Disks: h.files("a")})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "voldtest", Name: "v", Size: 8 << 20})
	device := do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "v", ReadOnly: true}).Device
	name := "w"
	refuses(h, "holdfast volume detach", h.volumes.Set, &v1.SetVolumeRequest{Volume: "v", NewName: &name})
	open, err := os.Open(device)
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	refuses(h, "in use", h.volumes.Stop, &v1.StopVolumeRequest{Volume: "v"})
	refuses(h, "in use", h.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "v"})
	h.io("v", "read 0 4096")
	open.Close()
	h.stopVold()
	_ = h.iod.Process.Signal(unix.SIGTERM)
	_ = h.iod.Wait()
	h.startIod()
	h.startVold()
	h.until("it is attached again", func() bool { return len(h.volume("v").Exports) == 2 })
	for _, e := range h.volume("v").Exports {
		if e.Address == device && !e.ReadOnly {
			t.Error("the device has become writable")
		}
	}
	do(h, h.volumes.Detach, &v1.DetachVolumeRequest{Volume: "v"})
	if _, err := os.Stat(device); err == nil {
		t.Error("the device is still there")
	}
}

// TestOlderDisk: the device is the right one, and what is on it was put back from a backup. All of it is copied, not only what was
// written since it left.
func TestOlderDisk(t *testing.T) {
	for _, while := range []string{"it was away", "the machine was down"} {
		h := newHost(t)
		paths := h.files("a", "b")
		do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: paths})
		do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 32 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
		h.io("v", "write -P 1 0 32M")
		h.restart(func() {})
		h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
		backup, err := os.ReadFile(paths[1])
		if err != nil {
			t.Fatal(err)
		}
		h.io("v", "write -P 2 8M 8M")
		h.restart(func() {})
		h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
		h.io("v", "write -P 3 0 1M")
		restore := func(path string) {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if _, err := f.Write(backup); err != nil {
				t.Fatal(err)
			}
		}
		if while == "it was away" {
			h.restart(func() { h.move(paths[1], paths[1]+".away") })
			h.becomes("v", v1.VolumeState_VOLUME_STATE_DEGRADED)
			h.io("v", "write -P 4 1M 1M")
			restore(paths[1] + ".away") // vold may take the disk as soon as it is back
			h.move(paths[1]+".away", paths[1])
		} else {
			h.io("v", "write -P 4 1M 1M")
			h.restart(func() { restore(paths[1]) })
		}
		h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
		h.until("everything is copied", func() bool { return len(do(h, h.tasks.List, &v1.ListTasksRequest{}).Tasks) == 0 })
		do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 0})
		h.io("v", "read -P 3 0 1M", "read -P 4 1M 1M", "read -P 1 2M 6M", "read -P 2 8M 8M", "read -P 1 16M 16M")
	}
}
