package bootimage

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The archive is one that others can read.
func TestArchive(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "a.cpio.gz")
	a, err := NewArchive(name)
	if err != nil {
		t.Fatal(err)
	}
	a.Bytes("init", []byte("abc"), 0o755)
	a.Bytes("modules/deep/x.ko", make([]byte, 5), 0o644)
	a.Link("usr/bin/env", "/bin/busybox")
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	// A second reader of the same form: the kernel's own is tried by make test-vm.
	raw, err := exec.Command("gzip", "-dc", name).Output()
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for at := 0; ; {
		if string(raw[at:at+6]) != "070701" {
			t.Fatalf("no header at %d", at)
		}
		size, length := hex(t, raw[at+54:]), hex(t, raw[at+94:])
		entry := string(raw[at+110 : at+110+length-1])
		if entry == "TRAILER!!!" {
			break
		}
		names = append(names, entry)
		at = (at+110+length+3)&^3 + (size+3)&^3
	}
	if got, want := strings.Join(names,
		" "), "init modules modules/deep modules/deep/x.ko usr usr/bin usr/bin/env"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	a, err = NewArchive(filepath.Join(dir, "b"))
	if err != nil {
		t.Fatal(err)
	}
	a.File("x", filepath.Join(dir, "nowhere"), 0o644)
	if err := a.Close(); err == nil {
		t.Error("a file that is not there is no error")
	}
}

func hex(t *testing.T, b []byte) (n int) {
	t.Helper()
	for _, c := range b[:8] {
		n = n<<4 | strings.IndexByte("0123456789abcdef", c)
	}
	return n
}

func TestModuleName(t *testing.T) {
	for path, want := range map[string]string{"a/crc-t10dif.ko": "crc_t10dif", "sd_mod.ko.xz": "sd_mod",
		"kernel/x/y-z.ko.zst": "y_z"} {
		if got := ModuleName(path); got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
}
