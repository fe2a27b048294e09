//go:build linux

package blockdev

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Whole returns the device that a partition is on, and any other device as it is. It never waits.
func Whole(device string) string {
	if dir := wholeDir(Number(device)); dir != "" {
		return "/dev/" + filepath.Base(dir)
	}
	return device
}

// wholeDir is the directory in sysfs of the device that a partition is on; empty: it is no partition.
func wholeDir(number uint64) string {
	dir := sysfsDir(number)
	if dir == "" {
		return ""
	}
	if _, err := os.Stat(filepath.Join(dir, "partition")); err != nil {
		return ""
	}
	return filepath.Dir(dir)
}

// withPartitions returns the directories in sysfs of a device and of its partitions.
func withPartitions(device string) []string {
	dir := sysfsDir(Number(device))
	if dir == "" {
		return nil
	}
	dirs := []string{dir}
	partitions, _ := filepath.Glob(dir + "/*/partition")
	for _, attribute := range partitions {
		dirs = append(dirs, filepath.Dir(attribute))
	}
	return dirs
}

// withWhole returns the number of a device, and of the one that it is a partition of.
func withWhole(number uint64) []uint64 {
	if dir := wholeDir(number); dir != "" {
		return []uint64{number, numberIn(dir)}
	}
	return []uint64{number}
}

// Size of the block device with a number, in bytes. It does not open the device.
func Size(number uint64) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/size", unix.Major(number), unix.Minor(number)))
	if err != nil {
		return 0, err
	}
	sectors, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return sectors * 512, err
}

// sysfsDir of a block device; empty: there is none.
func sysfsDir(number uint64) string {
	dir, _ := filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(number), unix.Minor(number)))
	return dir
}

// numberIn a device's directory in sysfs; 0: it has gone.
func numberIn(dir string) uint64 {
	text, _ := os.ReadFile(filepath.Join(dir, "dev"))
	var major, minor uint32
	_, _ = fmt.Sscanf(string(text), "%d:%d", &major, &minor)
	return unix.Mkdev(major, minor)
}
