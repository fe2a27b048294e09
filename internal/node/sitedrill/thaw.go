//go:build linux

package sitedrill

import (
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// fiThaw is the ioctl FITHAW.
const fiThaw = 0xc0045878

// thawSnapshots is the sandbox's last act. A file system that a backup hook has left frozen would keep its writers
// and its snapshot for good (D5).
func thawSnapshots() {
	// Units and containers have mounts of their own. The pattern is a good one, and any process may end meanwhile.
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		all, _ := mounts.Read(process + "/mountinfo")
		for _, m := range all {
			if strings.HasPrefix(m.Source, volumeDir) {
				thaw(process + "/root" + m.Point)
			}
		}
	}
}

func thaw(point string) {
	dir, err := os.OpenFile(point, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return
	}
	defer dir.Close()
	_ = unix.IoctlSetInt(int(dir.Fd()), fiThaw, 0) // it fails unless the file system is frozen
}
