//go:build linux

package attach

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/filesystem"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
)

// HelperCommand is the hidden subcommand of holdfast that is [Helper].
const HelperCommand = "device-helper"

// statusInUse of the helper: a device is not taken away from who uses it.
const statusInUse = 3

// ErrInUse: somebody uses the device.
var ErrInUse = errors.New("in use")

// rootFD is where the helper has the root of the volume's file system.
const rootFD = 3

// Helper does, in a process of its own, what can wait for the volume's server
// (rule A1). It writes the device's path to out, and returns its exit status.
//
//	add FILE BLOCKSIZE ro|rw [DIRTY]   a loop device on the file, unless there is one
//	add-all FILE BLOCKSIZE ... ...     the same for several, with roots from descriptor 3 on; it writes JSON lines
//	drain FILE ...                     see [DrainPredecessor]; roots as for add-all
//	touch FILE                         open and close it
//	resize DEVICE FILE                 after the volume has grown
//	remove DEVICE FILE check|force     the loop device, if it is still there
//	tune-nbd DEVICE
//	resize-nbd DEVICE BACKEND SIZE
//	remove-nbd DEVICE check|force
//	start-ublk DEVICE NAME PID         of its server
//	resize-ublk DEVICE NAME SIZE
//	remove-ublk DEVICE NAME check|force
//	unprotect DEVICE                   after somebody else has removed it
//	file-systems ...                   see [filesystem.Helper]
func Helper(args []string, out, errOut io.Writer) int {
	_ = keeper.Unprotect() // it can be done again
	if len(args) > 0 && args[0] == "add-all" {
		signal.Ignore(unix.SIGPIPE) // iod's death must not end it between two steps of a device
		addAll(args[1:], out)
		return 0
	}
	if len(args) > 0 && args[0] == "drain" {
		drainAll(args[1:], out)
		return 0
	}
	device, err := help(args, out)
	var use *blockdev.UseError
	switch {
	case errors.As(err, &use):
		fmt.Fprint(errOut, err)
		return statusInUse
	case err != nil:
		fmt.Fprint(errOut, err)
		return 1
	}
	fmt.Fprint(out, device)
	return 0
}

func help(args []string, out io.Writer) (string, error) {
	if len(args) < 2 {
		return "", errors.New("nothing to do")
	}
	arg := func(n int) string {
		if n < len(args) {
			return args[n]
		}
		return ""
	}
	force := args[len(args)-1] == "force"
	l := blockdev.Loop{Device: arg(1), Backing: arg(2)}
	switch op, name := arg(0), arg(1); op {
	case filesystem.HelperWord:
		return "", filesystem.Helper(args[1:], os.Stdin, out)
	case "release":
		return "", releaseAfter(os.Stdin, name)
	case "unprotect":
		return name, blockdev.Unprotect(name)
	case "add":
		return add(rootFD, args[1:])
	case "touch":
		f, err := fuse.OpenFile(rootFD, state(name), unix.O_RDONLY)
		if err != nil {
			return "", err
		}
		return "", f.Close()
	case "resize":
		return l.Device, l.Resize()
	case "remove":
		lock, err := lockFile(l.Backing)
		if err != nil {
			return "", err
		}
		defer lock.Close()
		if !l.Exists() {
			return "", nil
		}
		return l.Device, l.Remove(force)
	case "tune-nbd":
		return name, blockdev.TuneNBD(name)
	case "resize-nbd":
		size, err := strconv.ParseInt(arg(3), 10, 64)
		if err != nil {
			return "", err
		}
		// A resize waits for open requests while it holds a lock that a reconnection needs. This waits without it.
		_ = blockdev.TuneNBD(name)
		return name, blockdev.ResizeNBD(name, arg(2), size)
	case "remove-nbd":
		return name, blockdev.RemoveNBD(name, force)
	case "start-ublk", "resize-ublk", "remove-ublk":
		return name, helpUblk(op, name, arg(2), arg(3))
	}
	return "", fmt.Errorf("%q is not an operation on a device", arg(0))
}

// state of the session of a file, which is given by its absolute path.
func state(file string) fuse.State {
	return fuse.State{Path: strings.Split(strings.TrimPrefix(file, "/"), "/")}
}

// lockFile locks the file that really is at the path of the volume's.
func lockFile(path string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// helper prepares the process, and a buffer for its errors.
func (m *Manager) helper(args ...string) (*exec.Cmd, *bytes.Buffer) {
	cmd := exec.Command(m.o.Helper[0], slices.Concat(m.o.Helper[1:], args)...)
	errOut := &bytes.Buffer{}
	cmd.Stderr, cmd.SysProcAttr = errOut, &unix.SysProcAttr{Setsid: true}
	return cmd, errOut
}

// duplicate the descriptor of a volume's root, for a helper.
func duplicate(root int) (*os.File, error) {
	fd, err := unix.FcntlInt(uintptr(root), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "root"), nil
}

// help runs the helper. If ctx ends before it does, it goes on alone. Root is its descriptor 3, unless it is below 0.
func (m *Manager) help(ctx context.Context, root int, args ...string) (string, error) {
	cmd, errOut := m.helper(args...)
	var out bytes.Buffer
	cmd.Stdout = &out
	if root >= 0 {
		f, err := duplicate(root)
		if err != nil {
			return "", err
		}
		defer f.Close()
		cmd.ExtraFiles = []*os.File{f}
	}
	if err := cmd.Start(); err != nil {
		return "", fmt.Errorf("start the helper: %w", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case err := <-ended:
		said := strings.TrimSpace(errOut.String())
		var exit *exec.ExitError
		switch {
		case errors.As(err, &exit) && exit.ExitCode() == statusInUse:
			return "", fmt.Errorf("%w: %s", ErrInUse, said)
		case err != nil:
			return "", fmt.Errorf("%s (%w)", said, err)
		}
		return out.String(), nil
	case <-ctx.Done():
		return "", fmt.Errorf("process %d still waits: %w", cmd.Process.Pid, context.Cause(ctx))
	}
}

// patience with a helper: it waits for the kernel and for this process.
const patience = 30 * time.Second
