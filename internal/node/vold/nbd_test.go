//go:build linux

package vold

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// nbdServer is QEMU's, with a disk that is a file.
type nbdServer struct {
	h      *host
	args   []string
	socket string
	cmd    *exec.Cmd
}

func (s *nbdServer) start() {
	s.h.t.Helper()
	_ = os.Remove(s.socket) // left by a killed one
	s.cmd = exec.Command("qemu-nbd", s.args...)
	s.cmd.Stderr = s.h.t.Output()
	if err := s.cmd.Start(); err != nil {
		s.h.t.Fatal(err)
	}
	s.h.until("the server answers", func() bool {
		c, err := net.Dial("unix", s.socket)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
}

func (s *nbdServer) kill() {
	if s.cmd == nil {
		return
	}
	_ = s.cmd.Process.Kill()
	_ = s.cmd.Wait()
}

// TestNBDDisks are disks like others. While their server is away for a moment requests wait; if it is away for longer they fail, and the disk returns
// by itself.
func TestNBDDisks(t *testing.T) {
	s := &nbdServer{}
	t.Cleanup(s.kill) // after the host
	h := newHost(t)
	file := filepath.Join(h.dir, "served")
	f, err := os.Create(file)
	if err := errors.Join(err, f.Truncate(128<<20), f.Close()); err != nil {
		t.Fatal(err)
	}
	s.h, s.socket = h, filepath.Join(h.dir, "server")
	s.args = []string{"--persistent", "--shared=0", "--format=raw", "--socket=" + s.socket, "--export-name=disk", file}
	s.start()
	uri := "nbd+unix:///disk?socket=" + s.socket
	refuses(h, "begin with /, and the address", h.disks.Init, &v1.InitDiskRequest{Paths: []string{"http://host/disk"}})
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{uri}})
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: []string{"net=" + uri, "own=" + h.files("a")[0]}})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "plain", Size: 32 << 20, Rules: &v1.VolumeRules{Disks: []string{"net"}}})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "mirror", Size: 32 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	h.io("mirror", "write -P 1 0 32M", "flush")

	// For a moment.
	for range 2 {
		writer := exec.CommandContext(t.Context(), "fio", "--name=verify", "--ioengine=nbd", "--uri=nbd+unix:///?socket="+h.socket("g/plain"), "--rw=randwrite", "--bs=4k", "--size=8M", "--iodepth=16", "--fsync=64",
			"--verify=crc32c", "--verify_state_save=0", "--verify_fatal=1")
		writer.Dir = h.dir
		before := h.writes()
		if err := writer.Start(); err != nil {
			t.Fatal(err)
		}
		h.until("it writes", func() bool { return h.writes() > before+100 })
		s.kill()
		s.start()
		if err := writer.Wait(); err != nil {
			t.Errorf("a writer has noticed that the server was killed: %v", err)
		}
	}

	// For longer.
	h.io("plain", "write -P 3 0 32M", "flush")
	s.kill()
	h.io("mirror", "write -P 2 0 1M", "flush")
	h.becomes("mirror", v1.VolumeState_VOLUME_STATE_DEGRADED)
	h.becomes("plain", v1.VolumeState_VOLUME_STATE_FAILED)
	s.start()
	h.becomes("mirror", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.becomes("plain", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.io("plain", "read -P 3 0 32M")

	// And over a restart of the machine.
	h.restart(func() {})
	h.becomes("plain", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.io("plain", "read -P 3 0 32M")
	for _, p := range h.volume("mirror").Plexes {
		if p.Disks[0] == "own" {
			do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "mirror", Plex: p.Number})
		}
	}
	h.io("mirror", "read -P 2 0 1M", "read -P 1 1M 31M")
}

// writes that the data path has done for its users.
func (h *host) writes() (n int64) {
	if state, err := dialIod(nil, filepath.Join(h.dir, "run", iodSocket)).state(h.t.Context()); err == nil {
		for _, v := range state.Volumes {
			n += v.Counters.GetWrites()
		}
	}
	return n
}

// While a server may still have a write of a lost connection, its disk is not used, and everything says why.
func TestDiskWaitsForAnOldConnection(t *testing.T) {
	s := &nbdServer{}
	t.Cleanup(s.kill)
	h := newHost(t)
	file := filepath.Join(h.dir, "served")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, 64<<20)); err != nil {
		t.Fatal(err)
	}
	s.h, s.socket = h, filepath.Join(h.dir, "server")
	s.args = []string{"--persistent", "--shared=0", "--format=raw", "--socket=" + s.socket, file}
	s.start()
	uri := "nbd+unix:///?socket=" + s.socket
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{uri}})
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: []string{uri}})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 4 << 20})

	// An empty note tells nothing of its connection.
	var notes []string
	h.until("only iod has a note", func() bool {
		notes, _ = filepath.Glob(filepath.Join(h.dir, "state", "volumes", "connections", "[^.]*"))
		notes = slices.DeleteFunc(notes, func(path string) bool {
			content, _ := os.ReadFile(path)
			return strings.Contains(string(content), `"spare"`)
		})
		return len(notes) == 1
	})
	h.restart(func() {
		if err := os.WriteFile(notes[0], nil, 0o600); err != nil {
			t.Fatal(err)
		}
	})
	const advice = "holdfast disk unblock"
	refuses(h, advice, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "g"})
	groups := do(h, h.groups.List, &v1.ListDiskGroupsRequest{}).Groups
	if len(groups) != 1 || groups[0].Name != "g" || !strings.Contains(fmt.Sprint(groups[0].Conditions), advice) {
		t.Errorf("groups: %v", groups)
	}
	if n, err := remote.NewNotes(filepath.Join(h.dir, "state"), "test").Unblock(uri); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	h.until("the group is imported", func() bool {
		return len(do(h, h.groups.List, &v1.ListDiskGroupsRequest{Imported: true}).Groups) == 1
	})
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
}
