package filesystem

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

func majorMinor(number uint64) string {
	return fmt.Sprintf("%d:%d", unix.Major(number), unix.Minor(number))
}

func deviceSize(number uint64) (int64, error) {
	text, err := os.ReadFile("/sys/dev/block/" + majorMinor(number) + "/size")
	if err != nil {
		return 0, err
	}
	sectors, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return sectors * 512, err
}

// mountOf a device, a writable one if there is any; "": none.
func mountOf(number uint64) (point string, readOnly bool, err error) {
	text, err := os.ReadFile("/proc/self/mountinfo")
	for line := range strings.Lines(string(text)) {
		fields := strings.Split(line, " ")
		dash := slices.Index(fields, "-")
		if dash < 6 || len(fields) < dash+4 {
			continue
		}
		id, at, options := fields[0], blockdev.Unescape(fields[4]), fields[5]
		kind, source := fields[dash+1], blockdev.Unescape(fields[dash+2])
		// btrfs reports a device number of its own.
		ours := fields[2] == majorMinor(number) || kind == "btrfs" && blockdev.Number(source) == number
		if ours && (point == "" || readOnly) && leadsTo(at, id) {
			point, readOnly = at, strings.HasPrefix(options, "ro") || strings.HasPrefix(fields[dash+3], "ro")
		}
	}
	return point, readOnly, err
}

// leadsTo reports whether a directory still leads to a mount. The tools would resize whatever was mounted over it.
func leadsTo(dir, mount string) bool {
	var x unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, dir, unix.AT_STATX_DONT_SYNC, unix.STATX_MNT_ID|unix.STATX_TYPE, &x)
	return err == nil && x.Mode&unix.S_IFMT == unix.S_IFDIR && fmt.Sprint(x.Mnt_id) == mount
}
