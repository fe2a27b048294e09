package clustercmd

import (
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// guardEndLimit bounds the wait for guard's exit, which follows clusterd's within moments.
const guardEndLimit = 10 * time.Second

// awaitGuardsEnd waits until this node's service has ended. Before that, systemctl start would do nothing, and the node
// would stay down. Callers on other machines, or without access to guard's lock, do not wait.
func awaitGuardsEnd(api string) {
	if strings.HasPrefix(api, "https://") {
		return
	}
	runDir := filepath.Dir(strings.TrimPrefix(api, "unix:"))
	pidfd, _ := supervise.Running(filepath.Join(runDir, guardclient.GuardLockName))
	if pidfd < 0 {
		return
	}
	defer unix.Close(pidfd)
	ended := []unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}
	for deadline := time.Now().Add(guardEndLimit); time.Now().Before(deadline); {
		if _, err := unix.Poll(ended, int(time.Until(deadline).Milliseconds())+1); err != unix.EINTR {
			return
		}
	}
}
