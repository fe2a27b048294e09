//go:build linux

package attach

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
)

// TestSweepFromElsewhere: a device stays while its owner lives, also for who can't see the owner's run directory.
func TestSweepFromElsewhere(t *testing.T) {
	n := startNode(t, 16, "")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv(roleVariable, "neighbour")
	sweep := func() { run(t, "unshare", "--mount", "sh", "-ec", `mount -t tmpfs none "$1"; exec "$0"`, self, n.dir) }
	sweep()
	if !n.loop().Exists() {
		t.Fatal("the device of a living iod was given back")
	}
	fileSystem, err := n.loop().FileSystem()
	if err != nil {
		t.Fatal(err)
	}
	_ = n.keeper.Process.Kill()
	_ = n.keeper.Wait()
	pidfd, _ := supervise.Running(filepath.Join(n.dir, keeper.IodLockName))
	defer unix.Close(pidfd)
	if err := unix.Kill(n.iod, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	for ended := 0; ended <= 0; {
		ended, _ = unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, -1)
	}
	// The kernel closes the files of iod's io_uring some milliseconds after the process has ended.
	for deadline := time.Now().Add(30 * time.Second); fuse.Connected(fileSystem); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			testkit.TimedOut(t, "the FUSE connection of a dead iod does not end")
		}
	}
	sweep()
	awaitGone(t, n.loop())
}
