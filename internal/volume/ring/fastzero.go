package ring

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// zeroesFast says whether a block device zeroes a range without writing each block of it. dir is the device's
// directory in sysfs. That it takes a command for zeroes is not enough: a hard disk does, and then writes for minutes.
func zeroesFast(dir string) bool {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return false
	}
	if attribute(dir, "partition") != "" {
		dir = filepath.Dir(dir)
	}
	has := func(limit string) bool {
		value := attribute(dir, "queue/"+limit)
		return value != "" && value != "0"
	}
	// Linux 6.17 and later tell whether zeroing unmaps, but only of SCSI and NVMe. Of others they always say no.
	const unmaps = "write_zeroes_unmap_max_hw_bytes"
	kernelTells := attribute(dir, "queue/"+unmaps) != ""
	below, _ := filepath.Glob(dir + "/slaves/*")
	scsi, _ := filepath.Glob(dir + "/device/scsi_disk/*")
	switch {
	case !has("write_zeroes_max_bytes"):
		return false
	case has(unmaps):
		return has("write_zeroes_unmap_max_bytes") // an administrator who knows better sets this to 0
	case len(below) > 0:
		return !slices.ContainsFunc(below, func(dir string) bool { return !zeroesFast(dir) })
	case len(scsi) > 0:
		return strings.HasSuffix(attribute(scsi[0], "zeroing_mode"), "_unmap")
	case kernelTells && strings.HasPrefix(filepath.Base(dir), "nvme"):
		return false
	}
	// Loop devices, virtio and the like: one that can give space back zeroes that way, too.
	return has("discard_max_bytes")
}

// attribute in a directory of sysfs; empty: there is none.
func attribute(dir, name string) string {
	text, _ := os.ReadFile(filepath.Join(dir, name))
	return strings.TrimSpace(string(text))
}
