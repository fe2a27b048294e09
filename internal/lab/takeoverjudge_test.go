package lab

import (
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

func TestKilledProcessStaysKilled(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sleep", "1000")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	pid := cmd.Process.Pid
	if isKilled(pid) {
		t.Error("a process that runs counts as killed")
	}
	// Like cgroup.kill, this signals the thread.
	if err := unix.Tgkill(pid, pid, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	if !isKilled(pid) {
		t.Error("it counts as running after the signal")
	}
	for unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
	}
	if !isKilled(pid) {
		t.Error("it counts as running once it has taken the signal")
	}
}
