package agenttest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Runs runs a program that must succeed, and returns its output.
func Runs(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", argv, err, out)
	}
	return strings.TrimSpace(string(out))
}

func ReadPid(name string) int {
	b, err := os.ReadFile(name)
	if err != nil {
		return 0
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		return 0
	}
	return n
}

func Alive(pid int) bool {
	st, err := host.ReadStat(pid)
	return err == nil && !st.Zombie
}

func WriteProgram(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

// Alone runs the calling test beside others, in a network of its own that has only a loopback card. In there it
// returns a rig and a directory that all users can enter; outside, nil.
func Alone(t *testing.T, families ...host.Family) (*Rig, string) {
	t.Helper()
	if t.Parallel(); !InNetwork(t) {
		return nil, ""
	}
	if err := netlink.LinkSetUp(Must(netlink.LinkByName("lo"))); err != nil {
		t.Fatal(err)
	}
	dir := Must(os.MkdirTemp("", "agent"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return NewRig(t, "cgroups", families...), dir
}

// WriteIn writes a file in which DIR stands for its directory.
func WriteIn(t *testing.T, dir, name, content string) string {
	t.Helper()
	file := filepath.Join(dir, name)
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(content, "DIR", dir)), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

// RunAs runs a program that must succeed.
func RunAs(t *testing.T, user string, argv ...string) string {
	t.Helper()
	out, err := CommandAs(t, user, argv...).CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", argv, err, out)
	}
	return strings.TrimSpace(string(out))
}

func CommandAs(t *testing.T, user string, argv ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), Must(host.Installed(argv[0])), argv[1:]...)
	cmd.Dir, cmd.Env = "/", []string{host.DefaultPath, "LANG=C.UTF-8"}
	if user != "root" {
		owner, _, err := host.Credential(user)
		if err != nil {
			t.Fatal(err)
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: owner}
	}
	return cmd
}
