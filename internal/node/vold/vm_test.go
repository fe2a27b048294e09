//go:build linux && vm

package vold

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/vmtest/scsi"
)

// TestVMSharedDisk: two nodes reach one disk by themselves. The one that has its group stands still while the other takes it, and
// wakes: the disk refuses its writes.
func TestVMSharedDisk(t *testing.T) {
	disk := scsi.Export(t, scsi.Backstore(t, "rd_mcp", 0, "rd_pages=32768"), "shared")
	m, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	own := map[string]string{"n1": scsi.Login(t, disk, 1), "n2": scsi.Login(t, disk, 2)}
	do(n1, n1.disks.Init, &v1.InitDiskRequest{Paths: []string{own["n1"]}})
	for name, h := range all { // tests look at no block devices but those that they are told of
		text, err := json.Marshal([]string{own[name]})
		if err == nil {
			err = os.WriteFile(filepath.Join(h.dir, "state/volumes/files.json"), text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		h.stopVold()
		h.startVold()
	}
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{own["n1"]}})
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 8 << 20})
	before := do(n1, n1.volumes.Attach, &v1.AttachVolumeRequest{Volume: "data/web"}).Device
	if _, err := direct(before, true, 1); err != nil {
		t.Fatal(err)
	}

	n1.pauseIod()
	defer n1.iod.Process.Signal(unix.SIGCONT)
	late := make(chan error, 1)
	go func() { _, err := direct(before, true, 3); late <- err }()
	m.members("n2")
	do(n2, n2.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	now := filepath.Join(n2.dir, "dev/data/web")
	n2.until("the volume is on n2", func() bool { _, err := os.Stat(now); return err == nil })
	if got, err := direct(now, false, 0); err != nil || got[0] != 1 {
		t.Fatalf("n2 reads %v, %v", got[:1], err)
	}
	if _, err := direct(now, true, 2); err != nil {
		t.Fatal(err)
	}
	_ = n1.iod.Process.Signal(unix.SIGCONT)
	select {
	case err := <-late:
		if err == nil {
			t.Error("a write of the node that has lost the disk was acknowledged")
		}
	case <-time.After(5 * time.Second): // it waits for ever, which is as good
	}
	if got, err := direct(now, false, 0); err != nil || got[0] != 2 {
		t.Errorf("n2 reads %v after the other node's late write, %v", got[:1], err)
	}
}
