//go:build linux

package attach

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadKind(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kind")
	if driver, err := readKind(path); kinds[driver] != "auto" || err != nil {
		t.Errorf("without a file: %v, %v", driver, err)
	}
	for text, want := range map[string]string{
		"":                              "auto",
		"UBLK\n":                        "ublk",
		"kernel-nbd":                    "kernel-nbd",
		"\ufeff# why\r\n FUSE+Loop\r\n": "fuse+loop",
		"nbd\n":                         "write auto, fuse+loop, kernel-nbd or ublk",
		"auto kernel-nbd":               "write auto, fuse+loop, kernel-nbd or ublk",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		driver, err := readKind(path)
		if err == nil && kinds[driver] != want || err != nil && !strings.HasSuffix(err.Error(), want+" there") {
			t.Errorf("%q: %v, %v", text, driver, err)
		}
	}
}
