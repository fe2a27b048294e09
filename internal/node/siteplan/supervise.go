package siteplan

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// SuperviseCommand is the hidden one that runs [Supervise].
const SuperviseCommand = "site-plan-script"

// lifelineFD is a pipe from clusterd. Its end is the order to kill.
const lifelineFD = 3

// killedStatus is what a shell reports after SIGKILL.
const killedStatus = 128 + int(unix.SIGKILL)

// Supervise runs a script, and returns its exit status. When the lifeline ends first, it kills all that the script has
// started. A process group would not do: su, sudo and timeout leave it.
func Supervise(script string) int {
	unix.CloseOnExec(lifelineFD)
	shell := exec.Command("/bin/sh", "-c", script)
	shell.Stdout, shell.Stderr = os.Stdout, os.Stderr
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // its "kill 0" must spare this process
	err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	if err == nil {
		err = shell.Start()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	ended, cut := make(chan struct{}), make(chan struct{})
	go func() {
		_ = shell.Wait() // the status says it
		close(ended)
	}()
	go func() {
		_, _ = io.Copy(io.Discard, os.NewFile(lifelineFD, "lifeline"))
		close(cut)
	}()
	select {
	case <-cut:
		killDescendants()
		return killedStatus
	case <-ended:
	}
	if status := shell.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		return 128 + int(status.Signal())
	}
	return shell.ProcessState.ExitCode()
}

// killDescendants kills its children until it has none. Their own children become this process's when they die.
func killDescendants() {
	for {
		all, _ := procfs.AllProcs() // the next round tries again
		for _, p := range all {
			if stat, err := p.Stat(); err == nil && stat.PPID == os.Getpid() {
				_ = unix.Kill(p.PID, unix.SIGKILL)
			}
		}
		reaped, err := unix.Wait4(-1, nil, unix.WNOHANG, nil)
		for reaped > 0 {
			reaped, err = unix.Wait4(-1, nil, unix.WNOHANG, nil)
		}
		if errors.Is(err, unix.ECHILD) {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}
