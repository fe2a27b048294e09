//go:build linux

package blockdev

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// WithCache calls use with a second device that reaches a first through the page cache. Many small reads in order then
// become few large ones, and repeated writes become one. Flushes pass. The second device goes with its last user, and
// until then nobody can mount the first.
func WithCache(device string, use func(cached string) error) error {
	file, err := os.OpenFile(device, os.O_RDWR|os.O_EXCL, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	fd := int(file.Fd())
	blockSize, err := unix.IoctlGetInt(fd, unix.BLKSSZGET)
	if err == nil {
		err = unix.IoctlSetInt(fd, unix.BLKFLSBUF, 0) // another node may have written since this one has read
	}
	if err == nil {
		// Linux syncs the device below under a lock that all loop devices need. One that stalls must do so here.
		err = file.Sync()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", device, err)
	}
	config := unix.LoopConfig{Fd: uint32(fd), Size: uint32(blockSize)}
	config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR
	loop, err := configureLoop(&config)
	if err != nil {
		return err
	}
	defer loop.Close()
	limitDirty(loop.Name(), 0)
	return errors.Join(use(loop.Name()), file.Sync())
}
