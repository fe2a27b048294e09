//go:build linux

package attach

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
)

// snapshotMark follows the name of a snapshot's file. The udev rules of the packages look for it.
const snapshotMark = "@snapshot"

// markSnapshot or unmark a file, before the kernel announces its device.
func markSnapshot(file string, is bool) error {
	if !is {
		_ = os.Remove(file + snapshotMark)
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return os.WriteFile(file+snapshotMark, nil, 0o600)
}

// showMarksToUdev gives their directories labels with which SELinux lets udev look into them.
func showMarksToUdev(runDir string) error {
	if !selinux.Enabled() {
		return nil
	}
	names := filepath.Join(runDir, directory)
	if err := os.MkdirAll(names, 0o700); err != nil {
		return err
	}
	err := errors.Join(selinux.CopyLabel("/run", runDir), selinux.CopyLabel("/run/udev", names))
	groups, _ := filepath.Glob(filepath.Join(names, "*")) // of an earlier release; later ones inherit the label
	for _, group := range groups {
		err = errors.Join(err, selinux.CopyLabel("/run/udev", group))
	}
	return err
}
