package contents

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestPathBelow(t *testing.T) {
	point := t.TempDir() + "/home"
	err := errors.Join(os.MkdirAll(point+"/a/b", 0o755), os.Mkdir(point+"2", 0o755),
		os.WriteFile(point+"/file", nil, 0o644), os.Symlink("a/b", point+"/in"), os.Symlink("..", point+"/out"))
	if err != nil {
		t.Fatal(err)
	}
	for _, directory := range []string{"/a/b", "/a//b/", "/in"} {
		if path, err := pathBelow(point, point+directory); path != "a/b" || err != nil {
			t.Errorf("%s: %q, %v", directory, path, err)
		}
	}
	for directory, words := range map[string]string{
		"a":             "full path",
		point + "/":     "whole file system",
		point + "2":     "not in this file system",
		point + "/out":  "not in this file system",
		point + "/none": "make it first",
		point + "/file": "is no directory",
	} {
		if _, err := pathBelow(point, directory); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("%s: %v, not %q", directory, err, words)
		}
	}
}
