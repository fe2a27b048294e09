package lab

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// loopDevice makes a file, and a loop device of it outside of all nodes.
func (s *site) loopDevice(file string) string {
	s.t.Helper()
	out, err := exec.Command("sh", "-ec", `truncate -s 64M "$0"; /sbin/losetup --find --show "$0"`, file).Output()
	s.must(err)
	device := strings.TrimSpace(string(out))
	s.t.Cleanup(func() { _ = exec.Command("/sbin/losetup", "--detach", device).Run() })
	return device
}

// Nodes share the kernel with the host and with other labs, but not their disks.
func TestLabSeesNoStrangeDisks(t *testing.T) {
	s := fsSite{site: newStorageSite(t, Options{Nodes: 2})}
	own := s.loopDevice(filepath.Join(s.Dir(), "own.disk"))
	strangeFile := s.Dir() + "-of-another-lab.disk"
	strange := s.loopDevice(strangeFile)
	sees := func(node, device string) bool {
		return strings.Contains(s.holdfast(node, "disk list -o json"), `"`+device+`"`)
	}

	s.holdfast("n1", "disk init "+own)
	s.holdfast("n1", "disk init "+strange)
	if !sees("n2", own) {
		t.Errorf("n2 does not find %s, whose file is in the lab's directory", own)
	}
	if sees("n2", strange) {
		t.Errorf("n2 has read %s, whose file is not in the lab's directory", strange)
	}
	if !sees("n1", strange) {
		t.Errorf("n1 has forgotten %s, which a command has named", strange)
	}

	// The number of that device goes to a stranger, here with a copy of the disk.
	const reuse = `cp "$0" "$0.copy"; /sbin/losetup --detach "$1"
		until /sbin/losetup "$1" "$0.copy"; do sleep 0.1; done`
	s.must(exec.CommandContext(s.ctx, "sh", "-ec", reuse, strangeFile, strange).Run())
	if sees("n1", strange) {
		t.Errorf("n1 has read %s, which has another file now", strange)
	}
}
