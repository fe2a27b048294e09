package disks

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// fingerprint is what a device says of itself that a copy of its content would not say: the serial number
// or WWN of a disk, the inode of a file. "": it says nothing.
func fingerprint(path string) string {
	if all := fingerprints(path); len(all) > 0 {
		return all[0]
	}
	return ""
}

// fingerprints are the fingerprint of a device, followed by its aliases.
func fingerprints(path string) (all []string) {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return nil
	}
	if st.Mode&unix.S_IFMT != unix.S_IFBLK {
		if own := fileFingerprint(path); own != "" {
			return []string{own}
		}
		return nil
	}
	dir, err := filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev)))
	if err != nil {
		return nil
	}
	partition := attribute(dir, "partition")
	if partition != "" {
		dir = filepath.Dir(dir)
	}
	if file := attribute(dir, "loop/backing_file"); file != "" {
		for _, one := range fingerprints(file) {
			all = append(all, one+partitionSuffix(partition))
		}
		return all
	}
	own := serialOf(dir)
	if own == "" {
		return nil
	}
	return append([]string{own + partitionSuffix(partition)}, aliases(dir, partition, udevData)...)
}

// serialOf a disk, given by its directory in sysfs. "": it has none.
func serialOf(dir string) string {
	for _, name := range []string{"wwid", "device/wwid", "dm/uuid", "md/uuid", "serial", "device/serial"} {
		if s := attribute(dir, name); s != "" {
			return filepath.Base(name) + "=" + s
		}
	}
	return ""
}

func partitionSuffix(partition string) string {
	if partition == "" {
		return ""
	}
	return " partition=" + partition
}

// fileFingerprint: a copy of a file has another inode, or the same one from another time.
func fileFingerprint(path string) string {
	var x unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME, &x) != nil || x.Mask&unix.STATX_BTIME == 0 {
		return ""
	}
	return fmt.Sprintf("file=%d born=%d.%09d", x.Ino, x.Btime.Sec, x.Btime.Nsec)
}

func attribute(dir, name string) string {
	raw, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return ""
	}
	s := strings.Join(strings.Fields(strings.ToValidUTF8(string(raw), "?")), " ")
	return s[:min(len(s), 200)]
}

// blockDevices of this machine that may be disks: what has a size, and is not memory.
func (s *Devices) blockDevices() (paths []string) {
	list, _ := os.ReadDir("/sys/class/block") // none without sysfs
	for _, e := range list {
		dir := filepath.Join("/sys/class/block", e.Name())
		if size := attribute(dir, "size"); size == "" || size == "0" || strings.HasPrefix(e.Name(), "ram") || strings.HasPrefix(e.Name(), "zram") {
			continue
		}
		path := "/dev/" + strings.ReplaceAll(e.Name(), "!", "/")
		if !s.hides(path) && (s.Skip == nil || !s.Skip(path)) {
			paths = append(paths, path)
		}
	}
	return paths
}
