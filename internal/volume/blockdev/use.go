//go:build linux

package blockdev

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// UseError says who uses a device that was to go.
type UseError struct {
	Device string
	// Users for people: "mounted on /mnt", "process 123 (dd)".
	Users []string
}

func (e *UseError) Error() string {
	if len(e.Users) == 0 {
		return fmt.Sprintf("%s is in use, maybe by btrfs or in another mount namespace", e.Device)
	}
	return fmt.Sprintf("%s is in use: %s", e.Device, strings.Join(e.Users, ", "))
}

func inUse(device string) error { return &UseError{Device: device, Users: Users(device)} }

// ClaimUnused flushes a device that is to go, and keeps others from mounting it until the file is closed. If somebody
// uses the device, it fails with a [UseError].
func ClaimUnused(device string) (*os.File, error) {
	f, err := os.OpenFile(device, os.O_RDONLY|unix.O_EXCL, 0)
	if errors.Is(err, unix.EBUSY) {
		return nil, inUse(device)
	}
	if err != nil {
		return nil, err
	}
	if users := Users(device); len(users) > 0 {
		err = &UseError{Device: device, Users: users}
	} else {
		err = Flush(f)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// Users of a block device, as far as this process can see them.
func Users(device string) []string {
	return append(Holders(device), Openers()[Number(device)]...)
}

// Number of a block device; 0: there is none.
func Number(device string) uint64 {
	var stat unix.Stat_t
	if unix.Stat(device, &stat) != nil || stat.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0
	}
	return stat.Rdev
}

// Holders are what keeps a block device or one of its partitions in the kernel: mounts, devices on top of it, swap.
func Holders(device string) []string {
	var users []string
	all, _ := mounts.Read(mounts.Own)
	swaps := swapDevices()
	for _, dir := range withPartitions(device) {
		number := numberIn(dir)
		for _, m := range all {
			if m.Device() == number {
				users = append(users, "mounted on "+m.Point)
			}
		}
		holders, _ := filepath.Glob(dir + "/holders/*")
		for _, h := range holders {
			users = append(users, "part of /dev/"+filepath.Base(h))
		}
		if slices.Contains(swaps, "/dev/"+filepath.Base(dir)) {
			users = append(users, "swap")
		}
	}
	return users
}

// swapDevices returns the words of the kernel's table, among which are the paths.
func swapDevices() []string {
	table, _ := os.ReadFile("/proc/swaps")
	return strings.Fields(string(table))
}

// IsMounted says whether the kernel has a file system on a device, also where [Holders] sees none: the table of mounts
// lacks other namespaces, and gives btrfs a number of its own. An exclusive open would tell, too, but could make a
// user's mount fail.
func IsMounted(device string) bool {
	for _, dir := range withPartitions(device) {
		for _, pattern := range []string{"/sys/fs/ext4/", "/sys/fs/xfs/", "/sys/fs/btrfs/*/devices/"} {
			if found, _ := filepath.Glob(pattern + filepath.Base(dir)); len(found) > 0 {
				return true
			}
		}
	}
	return false
}

// Openers are the processes and loop devices that have block devices open, by number of the device. Who has a partition
// open counts for its device, too. All processes are looked at, which takes tens of milliseconds on a busy machine.
func Openers() map[uint64][]string {
	users := openers(func(string) bool { return true })
	for number, loops := range LoopsOnDevices() {
		for _, name := range loops {
			addUser(users, number, "loop device /dev/"+name)
		}
	}
	return users
}

// LoopsOnDevices returns the names of the loop devices whose file is a block device, by the number of that. The kernel
// does not list them as its holders, and they do not claim it.
func LoopsOnDevices() map[uint64][]string {
	loops := map[uint64][]string{}
	attributes, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	for _, attribute := range attributes {
		text, _ := os.ReadFile(attribute)
		file := strings.TrimSuffix(strings.TrimSpace(string(text)), " (deleted)")
		if filepath.Dir(file) == "/" { // the /dev that it was opened in is no longer mounted
			file = "/dev" + file
		}
		if !strings.HasPrefix(file, "/dev/") { // a stat of a file could wait for its server
			continue
		}
		if number := Number(file); number != 0 {
			loops[number] = append(loops[number], strings.Split(attribute, "/")[3])
		}
	}
	return loops
}

// CachingWriters are the processes whose writes to a device may wait in the page cache.
func CachingWriters(device string) []string {
	return openers(func(link string) bool {
		info, _ := os.ReadFile(strings.Replace(link, "/fd/", "/fdinfo/", 1))
		var position, flags int64
		_, _ = fmt.Sscanf(string(info), "pos: %d\nflags: %o", &position, &flags)
		return flags&unix.O_ACCMODE != unix.O_RDONLY && flags&(unix.O_DIRECT|unix.O_DSYNC) == 0
	})[Number(device)]
}

// openers whose descriptor counts, which is given by its link in /proc.
func openers(counts func(link string) bool) map[uint64][]string {
	users := map[uint64][]string{}
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, link := range links {
		// Only what is a device is looked at: a stat of a file could wait for its server.
		if to, err := os.Readlink(link); err != nil || !strings.HasPrefix(to, "/dev/") {
			continue
		}
		pid, rdev := strings.Split(link, "/")[2], Number(link)
		if rdev == 0 || pid == fmt.Sprint(os.Getpid()) || !counts(link) {
			continue
		}
		comm, _ := os.ReadFile("/proc/" + pid + "/comm")
		addUser(users, rdev, fmt.Sprintf("process %s (%s)", pid, strings.TrimSpace(string(comm))))
	}
	return users
}

// addUser to those of a device, and of the one that it is a partition of.
func addUser(users map[uint64][]string, device uint64, user string) {
	for _, number := range withWhole(device) {
		if !slices.Contains(users[number], user) {
			users[number] = append(users[number], user)
		}
	}
}
