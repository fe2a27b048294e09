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
	if status, isGFS2 := gfs2Status(point); isGFS2 && !frozenHere(status) {
		return false
	}
	fd, err := unix.Open(point, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return false // the unmount says what is wrong
	}
	defer unix.Close(fd)
	return unix.IoctlSetInt(fd, IoctlThaw, 0) == nil
}

var (
	gfs2Initiator = regexp.MustCompile(`(?m)^FS Freeze Initiator: +([01])$`)
	gfs2Frozen    = regexp.MustCompile(`(?m)^FS Frozen: +1$`)
)

// frozenHere reads from a GFS2's status whether this node has frozen it.
func frozenHere(status []byte) bool {
	if initiator := gfs2Initiator.FindSubmatch(status); initiator != nil {
		return string(initiator[1]) == "1"
	}
	return gfs2Frozen.Match(status) // Linux 6.1 has only this line, and sets it only on that node
}

// gfs2Status returns what the kernel says of the newest mount at a point, if that is a GFS2.
func gfs2Status(point string) (status []byte, isGFS2 bool) {
	all, _ := Read(Own) // the unmount has just read it
	all = slices.DeleteFunc(all, func(m Mount) bool { return m.Point != point })
	if len(all) == 0 || all[len(all)-1].FSType != "gfs2" {
		return nil, false
	}
	newest := all[len(all)-1]
	if dir := GFS2Directory(fmt.Sprintf("%d:%d", newest.Major, newest.Minor)); dir != "" {
		status, _ = os.ReadFile(filepath.Join(dir, "status")) // without it, nothing is thawed
	}
	return status, true
}

// GFS2Directory is the directory in sysfs of the GFS2 that is mounted from a device, given as MAJOR:MINOR, or "".
func GFS2Directory(device string) string {
	ids, _ := filepath.Glob("/sys/fs/gfs2/*/id") // the pattern is valid
	for _, path := range ids {
		id, _ := os.ReadFile(path) // it may just have been unmounted
		if strings.TrimSpace(string(id)) == device {
			return filepath.Dir(path)
		}
	}
	return ""
}
