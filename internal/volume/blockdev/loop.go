//go:build linux

package blockdev

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// mark tells our loop devices from those of others: their size is limited to this many
// bytes, which is no limit. It reads "holdfast" in ASCII.
const mark = 0x686f6c6466617374

// LoopOptions of a new loop device.
type LoopOptions struct {
	// BlockSize is the smallest unit of I/O, 512 or 4096 bytes.
	BlockSize int
	ReadOnly  bool
	// Dirty is the most bytes that may wait in the page cache for this device. 0: the machine's own limit.
	Dirty int
}

// AddLoop makes a loop device of a file, with direct I/O, and returns its path. The device keeps the file open.
func AddLoop(file *os.File, options LoopOptions) (device string, err error) {
	config := unix.LoopConfig{Fd: uint32(file.Fd()), Size: uint32(options.BlockSize)}
	config.Info.Flags = unix.LO_FLAGS_DIRECT_IO
	config.Info.Sizelimit = mark
	if options.ReadOnly {
		config.Info.Flags |= unix.LO_FLAGS_READ_ONLY
	}
	// The name is for tools that don't read sysfs: its end says more than its beginning.
	name := file.Name()
	copy(config.Info.File_name[:len(config.Info.File_name)-1], name[max(0, len(name)-len(config.Info.File_name)+1):])
	loop, err := configureLoop(&config)
	if err != nil {
		return "", err
	}
	defer loop.Close()
	limitDirty(loop.Name(), options.Dirty)
	completeAtSubmitter(loop.Name())
	return loop.Name(), nil
}

// configureLoop takes a free loop device, and returns it open.
func configureLoop(config *unix.LoopConfig) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("%w (is the kernel's module loop there?)", err)
	}
	defer control.Close()
	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("find a free loop device: %w", err)
		}
		path := fmt.Sprintf("/dev/loop%d", number)
		device, err := openLoop(path, number)
		if err != nil {
			return nil, err
		}
		err = unix.IoctlLoopConfigure(int(device.Fd()), config)
		if err == nil && config.Info.Flags&unix.LO_FLAGS_READ_ONLY == 0 {
			if err = errors.Join(passFlushes(path), setReadOnly(device, false)); err != nil {
				_ = unix.IoctlSetInt(int(device.Fd()), unix.LOOP_CLR_FD, 0)
			}
		}
		if err == nil {
			return device, nil
		}
		device.Close()
		if !errors.Is(err, unix.EBUSY) { // else somebody else was faster
			return nil, fmt.Errorf("%s: configure: %w", path, err)
		}
	}
}

// passFlushes has the kernel give the device's server all flushes. It forgets them if somebody has once said that the device has no cache: that is
// remembered for the number, whoever uses it next, and nothing that is synced would be durable.
func passFlushes(device string) error {
	cache := "/sys/block/" + strings.TrimPrefix(device, "/dev/") + "/queue/write_cache"
	const on = "write back"
	if now, err := os.ReadFile(cache); err == nil && strings.TrimSpace(string(now)) == on {
		return nil
	}
	if err := os.WriteFile(cache, []byte(on), 0); err != nil {
		return fmt.Errorf("%s would not pass flushes on: %w", device, err)
	}
	return nil
}

// limitDirty slows writers down at so many bytes; 0 lifts the limit, which the kernel remembers for the device's
// number. Linux before 6.2 has no such limit.
func limitDirty(device string, bytes int) {
	set := func(name string, value int) {
		_ = os.WriteFile(filepath.Join("/sys/block", filepath.Base(device), "bdi", name), fmt.Append(nil, value), 0)
	}
	set("strict_limit", min(bytes, 1))
	if set("max_ratio", 100); bytes > 0 {
		set("max_bytes", bytes)
	}
}

// completeAtSubmitter has requests end on the processor that has sent them. Otherwise each answer wakes a kernel thread
// on the server's own processor first. The device works without that, a little more slowly.
func completeAtSubmitter(device string) {
	_ = os.WriteFile(filepath.Join("/sys/block", filepath.Base(device), "queue/rq_affinity"), []byte("2"), 0)
}

// IsVolume says whether [AddLoop] has made a device. It never waits.
func IsVolume(device string) bool {
	limit, err := os.ReadFile(filepath.Join("/sys/block", filepath.Base(device), "loop/sizelimit"))
	return err == nil && strings.TrimSpace(string(limit)) == strconv.Itoa(mark)
}

// openLoop waits for the node of a device that the kernel has just made, and makes it where nobody else does.
func openLoop(path string, number int) (*os.File, error) {
	const patience = time.Second
	for begin := time.Now(); ; time.Sleep(time.Millisecond) {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if !errors.Is(err, os.ErrNotExist) {
			return f, err
		}
		if time.Since(begin) > patience {
			if err := unix.Mknod(path, unix.S_IFBLK|0o600, int(unix.Mkdev(7, uint32(number)))); err != nil && !errors.Is(err, unix.EEXIST) {
				return nil, fmt.Errorf("make the node %s: %w", path, err)
			}
		}
	}
}

// A Loop is a loop device that [AddLoop] has made.
type Loop struct {
	Device  string // path
	Backing string // path of its file, as the kernel shows it
}

// Loops of this machine that [AddLoop] has made, sorted by device. Nothing is asked of their files, so it never waits.
func Loops() ([]Loop, error) {
	disks, err := os.ReadDir("/sys/block") // a pattern would list the directory of each device, at thrice the cost
	if err != nil {
		return nil, err
	}
	var all []Loop
	for _, disk := range disks {
		if !strings.HasPrefix(disk.Name(), "loop") {
			continue
		}
		backing, err := os.ReadFile("/sys/block/" + disk.Name() + "/loop/backing_file")
		device := "/dev/" + disk.Name()
		if err != nil || !IsVolume(device) {
			continue // somebody else's, or given back meanwhile
		}
		all = append(all, Loop{Device: device, Backing: strings.TrimSuffix(strings.TrimSuffix(string(backing), "\n"), " (deleted)")})
	}
	slices.SortFunc(all, func(a, b Loop) int {
		if len(a.Device) != len(b.Device) {
			return len(a.Device) - len(b.Device)
		}
		return strings.Compare(a.Device, b.Device)
	})
	return all, nil
}

// Exists says whether the device still has this backing file.
func (l Loop) Exists() bool {
	all, err := Loops()
	return err == nil && slices.Contains(all, l)
}

// FileSystem is the device number of the file system that the backing file is on.
func (l Loop) FileSystem() (uint64, error) {
	f, err := os.Open(l.Device)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := unix.IoctlLoopGetStatus64(int(f.Fd()))
	if err != nil {
		return 0, err
	}
	return info.Device, nil
}

// Resize takes over the size of the file.
func (l Loop) Resize() error {
	f, err := os.OpenFile(l.Device, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.IoctlSetInt(int(f.Fd()), unix.LOOP_SET_CAPACITY, 0); err != nil {
		return fmt.Errorf("%s: take over the new size: %w", l.Device, err)
	}
	return nil
}

// Remove gives a loop device back. If somebody uses it, it fails with a
// [UseError] and changes nothing; with force, the device goes when the last one has closed it.
//
// udev and whoever looks for disks open a device for a moment, above all when it was just written: they are waited for.
func (l Loop) Remove(force bool) error {
	for tries := 10; ; tries-- {
		err := l.remove(force)
		var use *UseError
		if !errors.As(err, &use) {
			return err
		}
		if tries == 0 || len(Holders(l.Device)) > 0 {
			return inUse(l.Device) // only now: to look through all processes takes seconds on a busy machine
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (l Loop) remove(force bool) error {
	flags := os.O_RDONLY | unix.O_EXCL
	if force {
		flags = os.O_RDONLY
	}
	f, err := os.OpenFile(l.Device, flags, 0)
	switch {
	case errors.Is(err, unix.EBUSY):
		return &UseError{Device: l.Device}
	case errors.Is(err, unix.ENXIO):
		return nil // it is about to go
	case err != nil:
		return err
	}
	defer f.Close()
	// Somebody else may have it by now.
	if !l.Exists() {
		return nil
	}
	fd := int(f.Fd())
	if !force {
		if err := Flush(f); err != nil {
			return err
		}
	}
	if err := unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0); err != nil {
		return fmt.Errorf("%s: give back: %w", l.Device, err)
	}
	if force {
		reset(f)
		return nil
	}
	// With other openers the kernel has only marked the device, to go with the last of them. Take that back.
	info, err := unix.IoctlLoopGetStatus64(fd)
	if err != nil {
		reset(f)
		return nil
	}
	info.Flags &^= unix.LO_FLAGS_AUTOCLEAR
	if err := unix.IoctlLoopSetStatus64(fd, info); err != nil {
		return nil
	}
	return &UseError{Device: l.Device}
}

// reset what the kernel remembers for the number of a device that goes.
func reset(device *os.File) {
	limitDirty(device.Name(), 0)
	_ = setReadOnly(device, false)
}

// Empty returns a block device without any block. It goes with its last user.
func Empty() (*os.File, error) {
	memory, err := unix.MemfdCreate("empty", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	defer unix.Close(memory)
	config := unix.LoopConfig{Fd: uint32(memory)}
	config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR
	return configureLoop(&config)
}
