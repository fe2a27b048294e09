package disks

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// hides says whether Options.OnlyBelow keeps a block device out of scans.
func (s *Devices) hides(device string) bool {
	if s.OnlyBelow == "" {
		return false
	}
	file := loopFile(device)
	// A deleted file may be that of an earlier lab in the same directory.
	if strings.HasPrefix(file, s.OnlyBelow+"/") && !strings.HasSuffix(file, " (deleted)") {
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
