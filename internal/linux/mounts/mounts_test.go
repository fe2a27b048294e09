package mounts

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestRead(t *testing.T) {
	file := filepath.Join(t.TempDir(), "mountinfo")
	table := `36 35 98:7 /mnt1 /mnt\0402 rw,noatime master:1 - ext3 /dev/ro\134ot rw,errors=continue` + "\n" +
		"1 1 0:2 / /x rw - tmpfs  rw\n"
	if err := os.WriteFile(file, []byte(table), 0o600); err != nil {
		t.Fatal(err)
	}
	want := []Mount{
		{36, 35, 98, 7, "/mnt1", "/mnt 2", "rw,noatime", "ext3", `/dev/ro\ot`, "rw,errors=continue"},
		{1, 1, 0, 2, "/", "/x", "rw", "tmpfs", "", "rw"},
	}
	if got, err := Read(file); err != nil || !slices.Equal(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
}
