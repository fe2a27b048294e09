package filesystem

import (
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

func majorMinor(number uint64) string {
	return fmt.Sprintf("%d:%d", unix.Major(number), unix.Minor(number))
}

// mountOf a device, a writable one if there is any; "": none.
func mountOf(number uint64) (point string, readOnly bool, err error) {
	all, err := mounts.Read(mounts.Own)
	for _, m := range all {
		// btrfs reports a device number of its own.
		ours := m.Device() == number || m.FSType == "btrfs" && blockdev.Number(m.Source) == number
		if ours && (point == "" || readOnly) && leadsTo(m.Point, m.ID) {
			point = m.Point
			readOnly = strings.HasPrefix(m.Options, "ro") || strings.HasPrefix(m.Super, "ro")
		}
	}
	return point, readOnly, err
}

// leadsTo reports whether a directory still leads to a mount. The tools would resize whatever was mounted over it.
func leadsTo(dir string, mount int) bool {
	var x unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, dir, unix.AT_STATX_DONT_SYNC, unix.STATX_MNT_ID|unix.STATX_TYPE, &x)
	return err == nil && x.Mode&unix.S_IFMT == unix.S_IFDIR && x.Mnt_id == uint64(mount)
}
