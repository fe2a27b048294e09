//go:build linux

package blockdev

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", name, err, out)
	}
}

// TestPartitionInUse: who uses a partition uses its device.
func TestPartitionInUse(t *testing.T) {
	device := loopOn(t, 8<<20, LoopOptions{BlockSize: 512}).Device
	partition := device + "p1"
	run(t, "addpart", device, "1", "2048", "8192")
	defer run(t, "delpart", device, "1")
	run(t, "mkfs.ext4", "-q", partition)

	point := t.TempDir()
	run(t, "mount", partition, point)
	holders, mounted := Holders(device), IsMounted(device)
	run(t, "umount", point)
	if !slices.Equal(holders, []string{"mounted on " + point}) || !mounted {
		t.Errorf("held by %q, mounted: %v", holders, mounted)
	}

	file, err := os.OpenFile(partition, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	user := exec.Command("sleep", "60")
	user.Stdout = file
	if err := user.Start(); err != nil {
		t.Fatal(err)
	}
	defer user.Wait()
	defer user.Process.Kill()
	for _, users := range [][]string{Users(device), Users(partition), CachingWriters(device)} {
		if !strings.Contains(strings.Join(users, ", "), "(sleep)") {
			t.Errorf("used by %q", users)
		}
	}
}
