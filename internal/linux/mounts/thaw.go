package mounts

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// The requests of fsfreeze.
const (
	IoctlFreeze = 0xc0045877
	IoctlThaw   = 0xc0045878
)

// Thaw a file system that somebody has frozen, and say whether it was. The kernel would keep it after an unmount, with
// its device, and with no path through which to thaw it.
func Thaw(point string) (wasFrozen bool) {
	// On Linux 6.1, the thaw of a GFS2 that this node has not frozen destroys its superblock while it is mounted.
	if status, isGFS2 := gfs2Status(point); isGFS2 && !gfs2FrozenHere.Match(status) {
		return false
	}
	fd, err := unix.Open(point, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return false // the unmount says what is wrong
	}
	defer unix.Close(fd)
	return unix.IoctlSetInt(fd, IoctlThaw, 0) == nil
}

// Lines of a GFS2's status. Linux 6.1 does not tell which node has frozen it.
var (
	gfs2Frozen     = regexp.MustCompile(`(?m)^FS Frozen: +1$`)
	gfs2FrozenHere = regexp.MustCompile(`(?m)^FS Freeze Initiator: +1$`)
)

// StaysFrozen says whether a GFS2 is frozen, and [Thaw] can't end that.
func StaysFrozen(point string) bool {
	status, _ := gfs2Status(point)
	return gfs2Frozen.Match(status) && !gfs2FrozenHere.Match(status)
}

// gfs2Status returns what the kernel says of the newest mount at a point, if that is a GFS2.
func gfs2Status(point string) (status []byte, isGFS2 bool) {
	all, _ := Read(Own) // the unmount has just read it
	all = slices.DeleteFunc(all, func(m Mount) bool { return m.Point != point })
	if len(all) == 0 || all[len(all)-1].FSType != "gfs2" {
		return nil, false
	}
	device := fmt.Sprintf("%d:%d", all[len(all)-1].Major, all[len(all)-1].Minor)
	ids, _ := filepath.Glob("/sys/fs/gfs2/*/id") // the pattern is valid
	for _, path := range ids {
		if id, _ := os.ReadFile(path); strings.TrimSpace(string(id)) == device {
			status, _ = os.ReadFile(filepath.Join(filepath.Dir(path), "status")) // without it, nothing is thawed
		}
	}
	return status, true
}
