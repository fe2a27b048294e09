package kit

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestCommandWaitsForTheFirstClusterd(t *testing.T) {
	dir := t.TempDir()
	waitsFor := func(name string) bool { return isStarting(filepath.Join(dir, name), unix.ENOENT) }
	if waitsFor("api.sock") {
		t.Error("it waits on a machine without guard")
	}
	if err := os.WriteFile(filepath.Join(dir, "guard.sock"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if !waitsFor("api.sock") || waitsFor("vold.sock") {
		t.Error("it must wait for clusterd, and for no other daemon")
	}
}
