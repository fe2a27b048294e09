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
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return ""
	}
	if st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return fileFingerprint(path)
	}
	dir, err := filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(uint64(st.Rdev)), unix.Minor(uint64(st.Rdev))))
	if err != nil {
		return ""
	}
	part := attribute(dir, "partition")
	if part != "" {
		part, dir = " partition="+part, filepath.Dir(dir)
	}
	if file := attribute(dir, "loop/backing_file"); file != "" {
		if f := fingerprint(file); f != "" {
			return f + part
		}
		return ""
	}
	for _, name := range []string{"wwid", "device/wwid", "dm/uuid", "md/uuid", "serial", "device/serial"} {
		if s := attribute(dir, name); s != "" {
			return filepath.Base(name) + "=" + s + part
		}
	}
	return ""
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
