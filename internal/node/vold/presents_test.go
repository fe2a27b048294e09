package vold

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

// TestScansSkipPartitionsOfVolumes: reading one waits for iod, and a disk on it is a guest's.
func TestScansSkipPartitionsOfVolumes(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	file, err := os.Create(filepath.Join(t.TempDir(), "volume"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := file.Truncate(2 << 20); err != nil {
		t.Fatal(err)
	}
	device, err := blockdev.AddLoop(file, blockdev.LoopOptions{BlockSize: 512})
	if err != nil {
		t.Fatal(err)
	}
	defer blockdev.Loop{Device: device, Backing: file.Name()}.Remove(true)
	if out, err := exec.Command("addpart", device, "1", "2048", "2048").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	defer exec.Command("delpart", device, "1").Run()
	var v vold
	v.Devices = t.TempDir()
	if !v.presents(device + "p1") {
		t.Error("a scan would read it")
	}
}
