package disks

import (
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestForeignEnds: what other tools have left at the end of a disk is found, and gone once a person has agreed to lose
// it: at the next start of the machine nobody takes the disk for his own. wipefs is the judge.
func TestForeignEnds(t *testing.T) {
	const size = 64 << 20
	ends, err := filepath.Glob("../../../linux/disksig/testdata/*.gz")
	if err != nil || len(ends) < 7 {
		t.Fatal(ends, err)
	}
	for _, end := range ends {
		t.Run(strings.TrimSuffix(filepath.Base(end), ".gz"), func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "disk")
			if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)); err != nil {
				t.Fatal(err)
			}
			f, err := os.Open(end)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			z, err := gzip.NewReader(f)
			if err != nil {
				t.Fatal(err)
			}
			tail, err := io.ReadAll(z)
			if err != nil {
				t.Fatal(err)
			}
			disk, err := os.OpenFile(path, os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer disk.Close()
			if _, err := disk.WriteAt(tail, int64(size-len(tail))); err != nil {
				t.Fatal(err)
			}
			// By LVM's second metadata alone nothing is taken, so wipefs does not name it.
			if seen := command(t, "wipefs", path); seen == "" && !strings.Contains(end, "lvm") {
				t.Fatal("wipefs finds nothing: the test has no point")
			}
			if _, err := Init(path, InitOptions{}); !errors.Is(err, ErrHasData) {
				t.Errorf("it was taken for an empty disk: %v", err)
			}
			if _, err := Init(path, InitOptions{Force: true}); err != nil {
				t.Fatal(err)
			}
			if seen := command(t, "wipefs", path); seen != "" {
				t.Errorf("others still find:\n%s", seen)
			}
			if _, err := disk.ReadAt(tail, int64(size-len(tail))); err != nil {
				t.Fatal(err)
			}
			if strings.Trim(string(tail), "\x00") != "" {
				t.Error("something of it is left")
			}
		})
	}
}
