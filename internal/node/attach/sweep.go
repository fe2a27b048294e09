//go:build linux

package attach

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
)

// Sweep gives back loop devices of volumes that nobody serves or will serve: no iod
// and no keeper runs in their run directory. They fail all I/O and do no harm but for their
// names. It returns what is still used, for people.
func Sweep(log *slog.Logger) (used []string) {
	return sweep(log, func(l blockdev.Loop) bool {
		return runDirOf(l) != "" && !keeper.Serves(runDirOf(l)) && !alive(l)
	})
}

// SweepDomain gives back loop devices of all hosts whose domain name this is. None of them runs any more.
func SweepDomain(log *slog.Logger, domain string) {
	sweep(log, func(l blockdev.Loop) bool {
		volumes := filepath.Base(filepath.Dir(filepath.Dir(l.Backing)))
		return strings.HasPrefix(volumes, Directory) && strings.HasSuffix(volumes, "."+domain)
	})
}

// runDirOf a volume's loop device: its file is RUNDIR/volumes-HOST/GROUP/VOLUME. Empty: it is none.
func runDirOf(l blockdev.Loop) string {
	volumes := filepath.Dir(filepath.Dir(l.Backing))
	if filepath.Base(volumes) != directory {
		return ""
	}
	return filepath.Dir(volumes)
}

func sweep(log *slog.Logger, leftover func(blockdev.Loop) bool) (used []string) {
	all, err := blockdev.Loops()
	if err != nil {
		log.Warn("the search for leftover loop devices has failed", "error", err)
	}
	for _, l := range all {
		if !leftover(l) {
			continue
		}
		users := blockdev.Users(l.Device)
		if err := l.Remove(true); err != nil {
			log.Warn("a leftover loop device can't be released", "device", l.Device, "volume", l.Backing, "error", err)
			continue
		}
		log.Info("a leftover loop device was released", "device", l.Device, "volume", l.Backing, "used", users)
		for _, u := range users {
			used = append(used, fmt.Sprintf("%s, once %s: %s", l.Device, l.Backing, u))
		}
	}
	return used
}

// alive: somebody has the session below a loop device. Its name proves nothing: the owner may have a run directory
// that this process can't see, even one with the same path.
func alive(l blockdev.Loop) bool {
	fs, err := l.FileSystem()
	if err != nil {
		return !errors.Is(err, unix.ENOTCONN) && !errors.Is(err, unix.ECONNABORTED)
	}
	return fuse.Connected(fs)
}
