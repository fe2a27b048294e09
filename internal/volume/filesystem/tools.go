package filesystem

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/distro"
)

// packages that have the tools.
var packages = map[string]string{
	"blkid": "util-linux", "dumpe2fs": "e2fsprogs", "e2fsck": "e2fsprogs", "resize2fs": "e2fsprogs",
	"xfs_growfs": "xfsprogs", "btrfs": "btrfs-progs",
}

const (
	// maxOutput of a tool is read, and maxQuoted of its end goes into an error.
	maxOutput = 1 << 20
	maxQuoted = 400
)

// run a tool. Its output goes to a file: a pipe would kill it when the caller dies (Z2).
func (f *FileSystem) run(tool string, args ...string) (string, error) {
	fd, err := unix.MemfdCreate(tool, unix.MFD_CLOEXEC)
	if err != nil {
		return "", err
	}
	output := os.NewFile(uintptr(fd), tool)
	defer output.Close()
	cmd := exec.Command(tool, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = output, output, []*os.File{f.lock}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	failure := cmd.Run()
	if errors.Is(failure, exec.ErrNotFound) {
		return "", fmt.Errorf("%s is missing: install the package %s", tool, distro.Package(packages[tool]))
	}
	text, err := io.ReadAll(io.NewSectionReader(output, 0, maxOutput))
	if failure != nil {
		err = fmt.Errorf("%s: %w: %s", tool, failure, quote(text))
	}
	return string(text), err
}

// quote the end of a program's output in one line.
func quote(text []byte) string {
	end := strings.ToValidUTF8(string(text[max(0, len(text)-maxQuoted):]), "?")
	return strings.Join(strings.Fields(end), " ")
}

// output of a program. If ctx ends first, it goes on alone: not even a kill ends one that waits for a device.
func output(ctx context.Context, cmd *exec.Cmd) (string, error) {
	var text []byte
	ended := make(chan error, 1)
	go func() {
		var err error
		text, err = cmd.CombinedOutput()
		ended <- err
	}()
	select {
	case err := <-ended:
		if err != nil {
			return "", fmt.Errorf("%s (%w)", quote(text), err)
		}
		return string(text), nil
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// status with which a tool has failed; 0: none.
func status(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return 0
}

// numbers runs a tool, and returns the two positive numbers that a pattern finds in its output.
func (f *FileSystem) numbers(pattern, tool string, args ...string) (n [2]int64, err error) {
	out, err := f.run(tool, args...)
	if err != nil {
		return n, err
	}
	found := regexp.MustCompile(pattern).FindStringSubmatch(out)
	for i := range n {
		if found != nil {
			n[i], err = strconv.ParseInt(found[i+1], 10, 64)
		}
		if n[i] == 0 || err != nil {
			return n, fmt.Errorf("%s does not report the size of the file system: resize it by hand", tool)
		}
	}
	return n, nil
}
