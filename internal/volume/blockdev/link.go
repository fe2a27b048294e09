//go:build linux

package blockdev

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Link makes path a symbolic link to a device, in place of a link that was there.
func Link(path, device string) error {
	if s, err := os.Lstat(path); err == nil && s.Mode()&os.ModeSymlink == 0 {
		return fmt.Errorf("%s exists and is not a link: remove it, or choose another name", path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	next := path + ".new"
	if err := os.Remove(next); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := os.Symlink(device, next); err != nil {
		return err
	}
	return os.Rename(next, path)
}

// Unlink removes a link if it leads to device, and its directory if that is empty then.
func Unlink(path, device string) error {
	if to, err := os.Readlink(path); err != nil || to != device {
		return nil
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	_ = os.Remove(filepath.Dir(path)) // fails while it holds something else
	return nil
}

// Backing is the file of a loop device, or the name that an nbd device was given; "": it has none.
func Backing(device string) string {
	for _, attribute := range []string{"loop/backing_file", "backend"} {
		if text, err := os.ReadFile(filepath.Join("/sys/block", filepath.Base(device), attribute)); err == nil {
			return strings.TrimSuffix(string(text), "\n")
		}
	}
	return ""
}
