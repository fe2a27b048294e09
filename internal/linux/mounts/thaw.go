package mounts

import "golang.org/x/sys/unix"

// The requests of fsfreeze.
const (
	IoctlFreeze = 0xc0045877
	IoctlThaw   = 0xc0045878
)

// Thaw a file system that somebody has frozen, and say whether it was. The kernel would keep it after an unmount, with
// its device, and with no path through which to thaw it.
func Thaw(point string) (wasFrozen bool) {
	fd, err := unix.Open(point, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return false // the unmount says what is wrong
	}
	defer unix.Close(fd)
	return unix.IoctlSetInt(fd, IoctlThaw, 0) == nil
}
