package identity

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

// Occupied says whether a directory holds more than a new file system does.
func Occupied(dir string) bool {
	list, _ := os.ReadDir(dir) // if it can't be read, writing there says why
	return slices.ContainsFunc(list, func(e os.DirEntry) bool { return e.Name() != "lost+found" })
}

// fillDir is writeDir for a state directory that can't be replaced, such as a mount point.
// The identity comes last: no daemon starts from what a crash leaves.
func fillDir(dir string, files map[string][]byte, check func(dir string) error) error {
	if err := os.Chmod(dir, 0o700); err != nil {
		return err
	}
	staged := filepath.Join(dir, "joining")
	if err := writeDir(staged, files, check); err != nil {
		return err
	}
	list, err := os.ReadDir(staged)
	if err != nil {
		return err
	}
	for _, entry := range list {
		name := entry.Name()
		if name == FileIdentity {
			continue
		}
		if err := atomicfile.Rename(filepath.Join(staged, name), filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	if err := atomicfile.Rename(filepath.Join(staged, FileIdentity), filepath.Join(dir, FileIdentity)); err != nil {
		return err
	}
	return os.Remove(staged)
}
