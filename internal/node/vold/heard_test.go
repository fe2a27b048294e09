//go:build linux

package vold

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// TestHeardBeforeImport is V5: a copy fails while vold is dead, and the next vold hears of it before it has the group.
// The write that waits for a decision gets it when the group is here, though the disk is fine again by then.
// R 7.05: who connects reads the state anew.
func TestHeardBeforeImport(t *testing.T) {
	m, all := nodes(t, "n1")
	h := all["n1"]
	s := newShaky(h)
	path := filepath.Join(s.mount, "disk")
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{path}, CreateSize: 128 << 20})
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true,
		Disks: []string{"shaky=" + path, "sound=" + filepath.Join(h.dir, "disk")}})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 8 << 20,
		Rules: &v1.VolumeRules{Mirrors: 2}})
	h.io("v", "write -P 1 0 8M", "flush")
	h.stopVold()
	s.leave()
	written := make(chan error, 1)
	go func() {
		out, err := exec.CommandContext(t.Context(), "qemu-io", "-f", "raw", "nbd+unix:///?socket="+h.socket("data/v"),
			"-c", "write -P 2 0 1M", "-c", "flush").CombinedOutput()
		t.Logf("%s", out)
		written <- err
	}()
	h.until("the write waits for vold", func() bool { return len(h.waiting()) > 0 })
	s.back()
	asked := func(away bool) int {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.away = away
		m.runs++
		m.tell()
		return m.asked
	}
	before := asked(true)
	h.startVold()
	h.until("vold has looked for its cluster several times", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.asked > before+4
	})
	asked(false)
	select {
	case err := <-written:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(iodPatience):
		t.Fatalf("the write waits for ever: %v", h.waiting())
	}
	h.io("v", "read -P 2 0 1M", "read -P 1 1M 7M")
}

// waiting is what iod has reported and waits for.
func (h *host) waiting() []*iodpb.Event {
	h.t.Helper()
	events, err := dialIod(nil, filepath.Join(h.dir, "run", iodSocket)).waiting(h.t.Context())
	if err != nil {
		h.t.Fatal(err)
	}
	return events
}
