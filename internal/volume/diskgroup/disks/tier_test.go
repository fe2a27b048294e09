package disks

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTierOfADevice(t *testing.T) {
	sysfs := t.TempDir()
	for path, content := range map[string]string{
		"sda/queue/rotational": "1\n", "nvme0n1/queue/rotational": "0\n", "nvme0n1/nvme0n1p1/partition": "1\n",
	} {
		path = filepath.Join(sysfs, path)
		if os.MkdirAll(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, []byte(content), 0o600) != nil {
			t.Fatal(path)
		}
	}
	tiers := map[string]string{"sda": "slow", "nvme0n1": "fast", "nvme0n1/nvme0n1p1": "fast", "unknown": ""}
	for device, want := range tiers {
		if got := tierIn(filepath.Join(sysfs, device)); got != want {
			t.Errorf("%s is %q, want %q", device, got, want)
		}
	}
}
