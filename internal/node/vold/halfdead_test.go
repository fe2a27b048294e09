//go:build linux

package vold

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// mirrorOn makes volume g/v with a copy on a shaky disk, called so, and one on a sound disk.
func mirrorOn(h *host) (*shaky, string) {
	s := newShaky(h)
	path := filepath.Join(s.mount, "disk")
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{path}, CreateSize: 128 << 20})
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: append(h.files("sound"), "shaky="+path)})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{
		Group: "g", Name: "v", Size: 8 << 20, Rules: &v1.VolumeRules{Mirrors: 2},
	})
	h.io("v", "write -P 1 0 8M", "flush")
	return s, path
}

func (h *host) failing() (names []string) {
	for _, d := range do(h, h.disks.List, &v1.ListDisksRequest{}).Disks {
		if d.Failing {
			names = append(names, d.Name)
		}
	}
	return names
}

// TestDiskRefusesWrites: the other copy serves, at an import and under load, and the disk is blamed in the end.
func TestDiskRefusesWrites(t *testing.T) {
	for _, when := range []string{"import", "load"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			h := newHost(t)
			s, path := mirrorOn(h)
			if refuse := func() { s.run("chattr", "+i", path) }; when == "import" {
				h.restart(refuse)
				h.becomes("v", v1.VolumeState_VOLUME_STATE_DEGRADED)
			} else {
				refuse()
			}
			h.io("v", "write -P 2 0 1M", "flush", "read -P 2 0 1M", "read -P 1 1M 7M")
			h.until("the disk is failing", func() bool { return slices.Equal(h.failing(), []string{"shaky"}) })
			if v := h.volume("v"); !strings.Contains(fmt.Sprint(v.Conditions), "holdfast dg replace-disk g shaky") {
				t.Errorf("no remedy: %v", v)
			}
		})
	}
}

// TestShortCutBlamesNobody: the disk is back before vold reads that its copy has failed.
func TestShortCutBlamesNobody(t *testing.T) {
	h := newHost(t)
	s, _ := mirrorOn(h)
	h.stopVold()
	s.leave()
	write := exec.CommandContext(t.Context(), "qemu-io", "-f", "raw", "nbd+unix:///?socket="+h.socket("g/v"),
		"-c", "write -P 2 0 1M", "-c", "flush")
	if err := write.Start(); err != nil {
		t.Fatal(err)
	}
	h.until("the write waits for vold", func() bool { return len(h.waiting()) > 0 })
	s.back()
	h.startVold()
	if err := write.Wait(); err != nil {
		t.Fatal(err)
	}
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	if names := h.failing(); names != nil {
		t.Errorf("failing: %v", names)
	}
}

// TestAdoptedOldCopy is not healthy before it has everything, and shows its task.
func TestAdoptedOldCopy(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: paths})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{
		Group: "g", Name: "v", Size: 64 << 20, Rules: &v1.VolumeRules{Mirrors: 2},
	})
	h.io("v", "write -P 1 0 64M", "flush")
	h.unused("v")
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "g"})
	if out, err := exec.Command("cp", paths[1], paths[1]+".old").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "g"})
	h.io("v", "write -P 2 0 64M", "flush")
	h.unused("v")
	do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: "v", CopyRate: proto.Int64(1 << 20)})
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "g"})
	h.move(paths[1]+".old", paths[1])
	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "g", Adopt: true})
	if v := h.volume("v"); v.State == v1.VolumeState_VOLUME_STATE_HEALTHY {
		t.Errorf("after the import: %v", v)
	}
	// The old plex starts as active, is taken out for what it lacks, and only then returns to be filled.
	h.until("the old plex is being filled", func() bool {
		v := h.volume("v")
		return v.State == v1.VolumeState_VOLUME_STATE_SYNCING && v.Plexes[1].State != "active"
	})
	if tasks := do(h, h.tasks.List, &v1.ListTasksRequest{}).Tasks; len(tasks) == 0 {
		t.Error("no task shows the copy")
	}
	refuses(h, "the last complete copy", h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 0})
	do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: "v", CopyRate: proto.Int64(0)})
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 0})
	h.io("v", "read -P 2 0 64M")
}

// TestScrubAfterScrub: one that is asked for when the last has ended, and is still in the records, reads all again.
func TestScrubAfterScrub(t *testing.T) {
	h := newHost(t)
	mirrorOn(h)
	read := func() int64 {
		state, err := dialIod(nil, filepath.Join(h.dir, "run", iodSocket)).state(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return state.Disks[0].Counters.ReadBytes
	}
	idle := func() bool { return len(do(h, h.tasks.List, &v1.ListTasksRequest{}).Tasks) == 0 }
	h.until("the new mirror is recovered", idle) // a scrub leaves regions in recovery to the copier
	for i := range 3 {
		before := read()
		do(h, h.volumes.Scrub, &v1.ScrubVolumeRequest{Volume: "v"})
		h.until("the scrub has ended", idle)
		if n := read() - before; n < 8<<20 {
			t.Errorf("scrub %d has read %d bytes", i, n)
		}
	}
}
