package disks

import (
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
)

// deviceTier is what the kernel says of a block device: slow if it rotates, and else fast. A file has none.
func deviceTier(path string) string {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return ""
	}
	dir, err := filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev)))
	if err != nil {
		return ""
	}
	return tierIn(dir)
}

// tierIn the directory that sysfs has for a disk or a partition.
func tierIn(dir string) string {
	if attribute(dir, "partition") != "" {
		dir = filepath.Dir(dir)
	}
	return map[string]string{"0": layout.Fast, "1": layout.Slow}[attribute(dir, "queue/rotational")]
}
