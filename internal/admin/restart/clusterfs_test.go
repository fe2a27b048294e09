package restart

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

func TestWayBackUnderAMount(t *testing.T) {
	const older = "echo Hold a mount of a cluster file system"
	for _, c := range []struct {
		script, mountType string
		refused           bool
	}{
		{older, "fuseblk.holdfs", true},
		{older, "fuse.holdfs", false},
		{older, "fuseblk", false},
		{"exit 2", "fuseblk.holdfs", true},
		{`[ "$*" = "fs-keeper --help" ] && echo fuseblk.holdfs`, "fuseblk.holdfs", false},
	} {
		program := filepath.Join(t.TempDir(), "holdfast")
		if err := os.WriteFile(program, []byte("#!/bin/sh\n"+c.script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		err := checkMountTypes(t.Context(), program, []mounts.Mount{{Point: "/srv/home", FSType: c.mountType}})
		if (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
