//go:build linux

package dlmd

import (
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// Call mounts or unmounts for the agent, and returns the errno:
//
//	mount DEVICE POINT FLAGS OPTIONS
//	unmount POINT
func Call(args []string) int {
	var err error = unix.EINVAL
	switch {
	case len(args) == 5 && args[0] == "mount":
		if flags, bad := strconv.ParseUint(args[3], 10, 32); bad == nil {
			err = unix.Mount(args[1], args[2], gfs2.Type, uintptr(flags), args[4])
		}
	case len(args) == 2 && args[0] == "unmount":
		mounts.Thaw(args[1])
		err = unix.Unmount(args[1], unix.UMOUNT_NOFOLLOW)
	}
	errno, _ := err.(unix.Errno) // these calls have no other errors
	return int(errno)
}
