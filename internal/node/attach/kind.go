//go:build linux

package attach

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/linux/kernel"
	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// KindFile lets the administrator choose the kind of this machine's new devices.
const KindFile = "/etc/holdfast/device-kind"

// kinds are the names that people see and write.
var kinds = map[keeperpb.Driver]string{
	keeperpb.Driver_DRIVER_UNSPECIFIED: "auto",
	keeperpb.Driver_DRIVER_FUSE:        "fuse+loop",
	keeperpb.Driver_DRIVER_NBD:         "kernel-nbd",
	keeperpb.Driver_DRIVER_UBLK:        "ublk",
}

// driver to use, and why.
func (m *Manager) driver(ctx context.Context, loop *ring.Loop) (keeperpb.Driver, string, error) {
	if m.o.Driver != keeperpb.Driver_DRIVER_UNSPECIFIED {
		return m.o.Driver, "it was asked for", nil
	}
	chosen, err := readKind(KindFile)
	if err == nil && chosen == keeperpb.Driver_DRIVER_NBD {
		err = loadNBD(ctx)
	}
	if err == nil && chosen == keeperpb.Driver_DRIVER_UBLK {
		if why := loadUblk(ctx, loop); why != nil {
			err = fmt.Errorf("%s asks for ublk, but %w: write auto there", KindFile, why)
		}
	}
	if err != nil || chosen != keeperpb.Driver_DRIVER_UNSPECIFIED {
		return chosen, KindFile + " says so", err
	}
	// These kernels have SELinux judge nbd's socket by the program that does the I/O, and end it for a confined one.
	if selinux.Enabled() && !kernel.IsBefore(6, 10) && kernel.IsBefore(6, 18) {
		return keeperpb.Driver_DRIVER_FUSE, "SELinux may break nbd on this kernel", nil
	}
	if err := blockdev.HasNBD(); err != nil {
		return keeperpb.Driver_DRIVER_FUSE, err.Error(), nil
	}
	// A container has no nbd, and so does not get here: a ublk device would outlive it, and wait for ever.
	if !selinux.Enabled() && !kernel.IsBefore(6, 16) && loadUblk(ctx, loop) == nil {
		return keeperpb.Driver_DRIVER_UBLK, "this kernel has the ublk driver", nil
	}
	return keeperpb.Driver_DRIVER_NBD, "this kernel has the nbd driver", nil
}

// readKind takes the one word of a file, apart from comments. Without a word, or a file, it is "auto".
func readKind(path string) (keeperpb.Driver, error) {
	const auto = keeperpb.Driver_DRIVER_UNSPECIFIED
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return auto, err
	}
	var words []string
	for line := range strings.Lines(strings.TrimPrefix(string(text), "\ufeff")) {
		line, _, _ = strings.Cut(line, "#")
		words = append(words, strings.Fields(line)...)
	}
	said := strings.Join(words, " ")
	for driver, kind := range kinds {
		if strings.EqualFold(said, kind) {
			return driver, nil
		}
	}
	if said != "" {
		return auto, fmt.Errorf("%s says %.40q: write auto, fuse+loop, kernel-nbd or ublk there", path, said)
	}
	return auto, nil
}

// loadNBD loads the module, which Linux before 6.6 does not do by itself.
func loadNBD(ctx context.Context) error {
	if blockdev.HasNBD() == nil {
		return nil
	}
	_ = exec.CommandContext(ctx, "modprobe", "nbd").Run() // only the result matters
	if err := blockdev.HasNBD(); err != nil {
		return fmt.Errorf("%s asks for kernel-nbd, but %w: write auto there", KindFile, err)
	}
	return nil
}
