package sitedrill_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/node/sitedrill"
)

const (
	nodeVariable = "HOLDFAST_TEST_DRILL_NODE"
	// nodeFiles is a file system that only the tests see.
	nodeFiles = "/var/tmp"
)

// TestMain gives the tests a node of their own, with its network, mounts and processes. What gets out of a broken
// sandbox arrives there, and ends with the tests.
func TestMain(m *testing.M) {
	switch {
	case len(os.Args) > 1 && os.Args[1] == sitedrill.Command:
		exit(sitedrill.Main(os.Args[2:]))
	case len(os.Args) == 4 && os.Args[1] == nvram.KeeperCommand:
		exit(nvram.Keep(context.Background(), os.Args[2], os.Args[3]))
	case os.Geteuid() != 0:
	case os.Getenv(nodeVariable) == "":
		exit(runOnOwnNode())
	case os.Getpid() == 1:
		if err := errors.Join(unix.Mount("proc", "/proc", "proc", 0, ""),
			unix.Mount("tmpfs", nodeFiles, "tmpfs", 0, ""),
			exec.Command("ip", "link", "set", "lo", "up").Run()); err != nil {
			exit(err)
		}
	}
	m.Run()
}

func runOnOwnNode() error {
	runtime.LockOSThread() // the signal below comes at the end of the thread
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), nodeVariable+"=1"), os.Stdout, os.Stderr
	cmd.SysProcAttr = &unix.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWPID, Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL,
	}
	return cmd.Run()
}

// exit avoids the second that the race detector waits in os.Exit.
func exit(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		unix.Exit(1)
	}
	unix.Exit(0)
}
