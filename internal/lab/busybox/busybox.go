// Package busybox makes the smallest root file system that has a shell and a web server, for demos and tests.
package busybox

import (
	"debug/elf"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Install fills a directory from this machine's busybox. It has the users root and www (33).
func Install(root string) error {
	program, err := exec.LookPath("busybox")
	if err != nil || !static(program) {
		return errors.New("this needs a static busybox: apt-get install busybox-static")
	}
	applets, err := exec.Command(program, "--list").Output()
	if err != nil {
		return err
	}
	bin, etc := filepath.Join(root, "bin"), filepath.Join(root, "etc")
	err = errors.Join(
		os.MkdirAll(bin, 0o755), os.MkdirAll(etc, 0o755), os.Chmod(root, 0o755),
		// A file that this process has written may be "busy" in a child that another goroutine has forked.
		exec.Command("cp", program, bin).Run(),
		os.WriteFile(etc+"/passwd", []byte("root:x:0:0::/:/bin/sh\nwww:x:33:33::/www:/bin/sh\n"), 0o644),
		os.WriteFile(etc+"/group", []byte("root:x:0:\nwww:x:33:\n"), 0o644))
	for name := range strings.FieldsSeq(string(applets)) {
		if err == nil && name != "busybox" {
			err = os.Symlink("/bin/busybox", filepath.Join(bin, name))
		}
	}
	return err
}

func static(program string) bool {
	f, err := elf.Open(program)
	if err != nil {
		return false
	}
	defer f.Close()
	return f.Section(".interp") == nil
}
