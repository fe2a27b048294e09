package filesystem

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

// A survey knows what is built and mounted on block devices. It looks once, and never waits for a device.
type survey struct {
	// loops and mounts by the number of the device under them.
	loops  func() map[uint64][]string
	mounts func() map[uint64][]place
}

// A place is where a process sees a mount.
type place struct {
	// process is its directory in /proc.
	process, point string
	readOnly       bool
}

func newSurvey() survey {
	return survey{loops: sync.OnceValue(blockdev.LoopsOnDevices), mounts: sync.OnceValue(allMounts)}
}

// allMounts of all mount namespaces that have a process.
func allMounts() map[uint64][]place {
	byDevice := map[uint64][]place{}
	seen := map[string]bool{}
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		namespace, err := os.Readlink(process + "/ns/mnt")
		root, _ := os.Readlink(process + "/root") // a process sees only the mounts below it
		if err != nil || seen[namespace+root] {
			continue
		}
		table, err := mounts.Read(process + "/mountinfo")
		seen[namespace+root] = err == nil
		for _, m := range table {
			at := place{process, m.Point, strings.HasPrefix(m.Super, "ro")}
			byDevice[m.Device()] = append(byDevice[m.Device()], at)
		}
	}
	return byDevice
}

// numberOf a device with a name in the kernel; 0: there is none.
func numberOf(name string) uint64 {
	text, _ := os.ReadFile(filepath.Join(sysBlock, name, "dev"))
	var major, minor uint32
	_, _ = fmt.Sscanf(string(text), "%d:%d", &major, &minor)
	return unix.Mkdev(major, minor)
}

func partitionsOf(name string) []string {
	partitions, _ := filepath.Glob(filepath.Join(sysBlock, name, name+"p*"))
	for i, path := range partitions {
		partitions[i] = filepath.Base(path)
	}
	return partitions
}

// stack returns the names of a device, of its partitions, and of all that is built on these, such as encryption and
// loop devices. Each stands before those above it.
func (s survey) stack(name string) []string {
	if name == "" {
		return nil
	}
	holders, _ := filepath.Glob(filepath.Join(sysBlock, name, "holders", "*"))
	all := []string{name}
	for _, above := range slices.Concat(partitionsOf(name), holders, s.loops()[numberOf(name)]) {
		all = append(all, s.stack(filepath.Base(above))...)
	}
	return all
}

// mountedOn returns the names of the devices with mounted file systems whose data goes to a device.
func (s survey) mountedOn(device string) []string {
	return slices.DeleteFunc(s.stack(nameOf(device)), func(name string) bool {
		return mountedType(name) == "" && len(s.mounts()[numberOf(name)]) == 0
	})
}

// loopsOn returns the names of the loop devices whose data goes to a device.
func (s survey) loopsOn(device string) (loops []string) {
	for _, name := range s.stack(nameOf(device)) {
		loops = append(loops, s.loops()[numberOf(name)]...)
	}
	return loops
}

// reachElsewhere returns a directory of a file system through a process that sees it; nil: there is nothing to freeze.
func (s survey) reachElsewhere(name string) (*os.File, error) {
	number := numberOf(name)
	places := s.mounts()[number]
	if len(places) == 0 || places[0].readOnly {
		return nil, nil
	}
	for _, at := range places {
		dir, err := os.OpenFile(at.process+"/root"+at.point, os.O_RDONLY|unix.O_DIRECTORY, 0)
		if err != nil {
			continue
		}
		var stat unix.Stat_t
		if unix.Fstat(int(dir.Fd()), &stat) == nil && stat.Dev == number {
			return dir, nil
		}
		dir.Close()
	}
	return nil, errors.New("its mount on " + places[0].point + " is hidden")
}

// holdersOf a device that can't be claimed, in words.
func (s survey) holdersOf(device string) string {
	holders := blockdev.Holders(device)
	for _, name := range s.mountedOn(device) {
		if where := s.whereMounted(name); !slices.Contains(holders, where) {
			holders = append(holders, where)
		}
	}
	for _, name := range s.loopsOn(device) {
		holders = append(holders, "used by loop device /dev/"+name)
	}
	if len(holders) > 0 {
		return strings.Join(holders, ", ")
	}
	return strings.Join(append([]string{"held by a program"}, blockdev.Users(device)...), ": ")
}

func (s survey) whereMounted(name string) string {
	if point, _, _ := mountOf(numberOf(name)); point != "" {
		return "mounted on " + point
	}
	if places := s.mounts()[numberOf(name)]; len(places) > 0 {
		return fmt.Sprintf("mounted on %s for process %s", places[0].point, filepath.Base(places[0].process))
	}
	return "mounted in another namespace (grep -l " + name + " /proc/*/mountinfo)"
}
