package ring

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestZeroesFast(t *testing.T) {
	const (
		zeroes   = " queue/write_zeroes_max_bytes=4096"
		discards = " queue/discard_max_bytes=4096"
		saysNo   = " queue/write_zeroes_unmap_max_hw_bytes=0 queue/write_zeroes_unmap_max_bytes=0"
		saysYes  = " queue/write_zeroes_unmap_max_hw_bytes=4096 queue/write_zeroes_unmap_max_bytes=4096"
		mode     = " device/scsi_disk/0:0:0:0/zeroing_mode="
		thinLeg  = " slaves/vda/queue/write_zeroes_max_bytes=4096 slaves/vda/queue/discard_max_bytes=4096"
		thickLeg = " slaves/vdb/queue/write_zeroes_max_bytes=4096"
	)
	for _, c := range []struct {
		device, attributes string
		fast               bool
	}{
		{"sda", discards + " queue/write_zeroes_max_bytes=0", false},
		{"sda", zeroes + discards + mode + "writesame", false},
		{"sda", zeroes + mode + "writesame_16_unmap", true},
		{"sda/sda1", zeroes + mode + "writesame_16_unmap sda1/partition=1", true},
		{"sda", zeroes + saysYes + mode + "writesame_16_unmap queue/write_zeroes_unmap_max_bytes=0", false},
		{"nvme0n1", zeroes + discards, true},
		{"nvme0n1", zeroes + discards + saysYes, true},
		{"nvme0n1", zeroes + discards + saysNo, false},
		{"loop0", zeroes + discards + saysNo, true},
		{"vda", zeroes + discards + saysNo, true},
		{"vda", zeroes, false},
		{"dm-0", zeroes + saysNo + thinLeg, true},
		{"md0", zeroes + discards + thinLeg + thickLeg, false},
	} {
		sysfs := t.TempDir()
		disk, _, _ := strings.Cut(c.device, "/")
		for pair := range strings.FieldsSeq(c.attributes) {
			name, value, _ := strings.Cut(pair, "=")
			path := filepath.Join(sysfs, disk, name)
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(value+"\n"), 0o600))
			if err != nil {
				t.Fatal(err)
			}
		}
		if fast := zeroesFast(filepath.Join(sysfs, c.device)); fast != c.fast {
			t.Errorf("%s with%s: %v", c.device, c.attributes, fast)
		}
	}
}
