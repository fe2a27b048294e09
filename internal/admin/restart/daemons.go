package restart

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/systemctl"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

const arbiterSocket = "/var/lib/holdfast-arbiter/arbiter.sock"

var (
	volumeDaemons = []string{"volumed", "iod", "vold"}
	allDaemons    = slices.Concat([]string{"guard", "clusterd"}, volumeDaemons, []string{"arbiter"})
)

// daemonProcess returns the number of a daemon's process, or 0.
func daemonProcess(daemon string) int {
	if daemon == "arbiter" {
		return listener(arbiterSocket)
	}
	return supervise.Holder(filepath.Join(runDir, daemon+".lock"))
}

// listener returns the number of the process that serves a unix socket, or 0.
func listener(path string) int {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	if unix.Connect(fd, &unix.SockaddrUnix{Name: path}) != nil {
		return 0
	}
	peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0
	}
	return int(peer.Pid)
}

func mainProcess(ctx context.Context, unit string) int {
	pid, _ := strconv.Atoi(systemctl.Show(ctx, unit, "MainPID"))
	return pid
}

func daemonProgram(daemon string) string {
	return fmt.Sprintf("/proc/%d/exe", daemonProcess(daemon))
}

// outdated returns those of the daemons that run another program than the installed one.
func outdated(program string, daemons ...string) (old []string) {
	installed, _ := os.Stat(program)
	for _, d := range daemons {
		if runs, err := os.Stat(daemonProgram(d)); err == nil && !os.SameFile(runs, installed) {
			old = append(old, d)
		}
	}
	return old
}
