package disks

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// LabName is a link in the run directory of a lab's node, to the directory of the lab. Such a node shares the kernel's
// block devices with its host and with other labs. So it finds only the loop devices of files in that directory.
const LabName = "lab"

// LabOf returns the directory of a node's lab; empty: it is a real machine.
func LabOf(runDir string) (string, error) {
	dir, err := os.Readlink(filepath.Join(runDir, LabName))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return dir, err
}

// OwnFilesOf a lab's node is a directory. The loop devices of its files stand for that node's local disks, so scans
// find them only where a command has named them.
func OwnFilesOf(lab, node string) string { return filepath.Join(lab, ownName, node) }

const ownName = "own"

// LoopDevicesBelow lists the whole loop devices of files below a directory.
func LoopDevicesBelow(dir string) (devices []string) {
	all, _ := filepath.Glob("/sys/block/loop*") // the pattern is a good one
	for _, entry := range all {
		if device := "/dev/" + filepath.Base(entry); isLoopBelow(device, dir) {
			devices = append(devices, device)
		}
	}
	return devices
}

func isLoopBelow(device, dir string) bool {
	file := loopFile(device)
	// A deleted file may be that of an earlier lab in the same directory.
	return strings.HasPrefix(file, dir+"/") && !strings.HasSuffix(file, " (deleted)")
}

// hides says whether Options.OnlyBelow keeps a block device out of scans.
func (s *Devices) hides(device string) bool {
	if s.OnlyBelow == "" {
		return false
	}
	if isLoopBelow(device, s.OnlyBelow) && !isLoopBelow(device, filepath.Join(s.OnlyBelow, ownName)) {
		return false
	}
	_, err := os.Stat(s.revealed(device))
	return err != nil
}

// Reveal a block device to all later scans, if Options.OnlyBelow hides it. Other paths are left alone.
func (s *Devices) Reveal(device string) error {
	if _, isBlockDevice := describe(device); !isBlockDevice || !s.hides(device) {
		return nil
	}
	mark := s.revealed(device)
	if err := os.MkdirAll(filepath.Dir(mark), 0o700); err != nil {
		return err
	}
	return os.WriteFile(mark, nil, 0o600)
}

// revealed is the path of an empty file that says so of a device. A loop device is known by its file, since its number
// goes to whoever asks next.
func (s *Devices) revealed(device string) string {
	name := cmp.Or(loopFile(device), device)
	return filepath.Join(s.Directory, "revealed", fmt.Sprintf("%x", sha256.Sum256([]byte(name))))
}

// loopFile is the file below a loop device or a partition of one. Empty: it is neither.
func loopFile(device string) string {
	dir, err := filepath.EvalSymlinks(filepath.Join("/sys/class/block", filepath.Base(device)))
	if err != nil {
		return ""
	}
	if attribute(dir, "partition") != "" {
		dir = filepath.Dir(dir)
	}
	file, _ := os.ReadFile(filepath.Join(dir, "loop/backing_file")) // other devices have none
	return strings.TrimSuffix(string(file), "\n")
}
