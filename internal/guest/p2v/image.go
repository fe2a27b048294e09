package p2v

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/holdfast-ha/holdfast/internal/linux/distro"
)

// imageInfo is what qemu-img says of an image.
type imageInfo struct {
	Format    string
	Size      int64  `json:"virtual-size"`
	Backing   string `json:"backing-filename"`
	Encrypted bool
	Specific  struct {
		Data struct {
			File    string `json:"data-file"`
			Extents []struct{ Filename string }
		}
	} `json:"format-specific"`
}

func (s *Source) examineImage(ctx context.Context) error {
	out, err := output(exec.CommandContext(ctx, "qemu-img", "info", "--output=json", "--force-share", s.path))
	if errors.Is(err, exec.ErrNotFound) {
		return errors.New("images need qemu-img; install " + distro.Package("qemu-utils"))
	}
	var info imageInfo
	if err := cmp.Or(err, json.Unmarshal([]byte(out), &info)); err != nil {
		return err
	}
	// An image can name any file of this node as a part of itself, which its guest could then read.
	other := cmp.Or(info.Backing, info.Specific.Data.File)
	for _, e := range info.Specific.Data.Extents {
		beside := filepath.Dir(e.Filename) == filepath.Dir(s.path) && filepath.Ext(e.Filename) == ".vmdk"
		if e.Filename != s.path && !beside {
			other = e.Filename
		}
	}
	switch {
	case other != "":
		return fmt.Errorf("it refers to %q; if that is right, merge both with qemu-img convert", other)
	case info.Format == raw:
		if _, err := s.Machine.Run(ctx, `blkid -p "$1"`, s.path); err != nil {
			return errors.New("it is not a disk image: it has no known format, partition table or file system")
		}
		return nil
	case info.Encrypted || !slices.Contains([]string{"qcow2", "vmdk", "vhdx", "vpc", "vdi"}, info.Format):
		return fmt.Errorf("it is encrypted or of a rare format (%s); make it raw with qemu-img convert", info.Format)
	}
	s.format, s.Size = info.Format, info.Size
	const leaksOnly, hasNoCheck = 3, 63
	_, err = output(exec.CommandContext(ctx, "qemu-img", "check", "-f", s.format, s.path))
	if status := exitStatus(err); err != nil && status != leaksOnly && status != hasNoCheck {
		return fmt.Errorf("it is damaged or in use: %w", err)
	}
	return nil
}

// exitStatus of a program that has failed; -1: it has none.
func exitStatus(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return -1
}

// convert copies a whole image, unless the target is like it.
func (d *Disk) convert(ctx context.Context, progress func(int64)) (int64, error) {
	run := func(args ...string) error {
		cmd, said := exec.CommandContext(ctx, "qemu-img", args...), &bytes.Buffer{}
		cmd.Stdout, cmd.Stderr = percentWriter(func(p float64) { progress(int64(p / 100 * float64(d.Size))) }), said
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		return explained(cmd.Run(), said)
	}
	const differ = 1
	if err := run("compare", "-p", "-f", d.format, "-F", raw, d.path, d.Target.Name()); exitStatus(err) != differ {
		return 0, err
	}
	return d.Size, run("convert", "-p", "-n", "-f", d.format, "-O", raw, d.path, d.Target.Name())
}

// percentWriter reads the progress of qemu-img: "(12.34/100%)".
type percentWriter func(float64)

func (w percentWriter) Write(b []byte) (int, error) {
	var percent float64
	if _, err := fmt.Sscanf(string(b[bytes.LastIndexByte(b, '(')+1:]), "%f/100", &percent); err == nil {
		w(percent)
	}
	return len(b), nil
}
