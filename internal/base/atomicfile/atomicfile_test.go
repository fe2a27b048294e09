package atomicfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
)

// holdsOnly checks that path has this content and that no other file is in its directory.
func holdsOnly(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("the file holds %q (%v), want %q", got, err, want)
	}
	if all, err := os.ReadDir(filepath.Dir(path)); err != nil || len(all) != 1 {
		t.Errorf("the directory holds %v (%v)", all, err)
	}
}

func TestWriteReplacesContentAndMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	for _, mode := range []os.FileMode{0o666, 0o600} {
		if err := Write(path, []byte(mode.String()), mode); err != nil {
			t.Fatal(err)
		}
		holdsOnly(t, path, mode.String())
		if info, err := os.Stat(path); err != nil || info.Mode() != mode {
			t.Errorf("got %v (%v), want mode %v", info, err, mode)
		}
	}
}

func TestFailedSyncKeepsTheOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if err := Write(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := replace(path, []byte("new"), 0o600, func(*os.File) error { return syscall.EIO })
	if !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want EIO", err)
	}
	holdsOnly(t, path, "old")
}

func TestConcurrentWritersNeverShowAPart(t *testing.T) {
	const size = 32 << 10
	path := filepath.Join(t.TempDir(), "state")
	var writers sync.WaitGroup
	for fill := range byte(4) {
		writers.Go(func() {
			for range 25 {
				if err := WriteVolatile(path, bytes.Repeat([]byte{fill}, size), 0o600); err != nil {
					t.Error(err)
				}
				if got, err := os.ReadFile(path); len(got) != size || bytes.Count(got, got[:1]) != size {
					t.Errorf("read %d bytes that no single writer wrote (%v)", len(got), err)
				}
			}
		})
	}
	writers.Wait()
}
