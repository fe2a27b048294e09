//go:build linux

package clusterd

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// A daemon that goes on with the program of before an upgrade is named; what has ended is not.
func TestOldProgramsAreNamed(t *testing.T) {
	run := t.TempDir()
	lock, err := supervise.Lock(filepath.Join(run, "vold.lock")) // this test is a vold
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	// Left by one that has ended.
	if err := os.WriteFile(filepath.Join(run, "iod.lock"), []byte("1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if old := oldPrograms(run, self); len(old) != 0 {
		t.Errorf("%v", old)
	}
	if old := oldPrograms(run, "/bin/sh"); !slices.Equal(old, []string{"vold"}) {
		t.Errorf("%v", old)
	}
}
