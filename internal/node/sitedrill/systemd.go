//go:build linux

package sitedrill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Units run under a systemd of the sandbox's own, which must be process 1. So must the process that ends with clusterd
// (D5). Hence systemd and the agents get a further PID namespace, below that process.

const (
	// booted is a pipe that gets a line once the system bus runs.
	booted    = "/run/holdfast-drill-booted"
	bootLimit = 2 * time.Minute
)

// nextStage is this program again, with the plan.
func nextStage(stage string, plan *os.File) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", Command, stage)
	cmd.ExtraFiles, cmd.Stderr = []*os.File{plan}, os.Stderr
	return cmd
}

// runBelowSystemd passes the agents' report on. It does not wait for systemd, which ends with the sandbox.
func runBelowSystemd(plan *os.File) error {
	cmd := nextStage(stageBoot, plan)
	cmd.SysProcAttr = &unix.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS}
	report, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	if n, err := io.Copy(os.Stdout, report); n == 0 || err != nil {
		return cmp.Or(err, errors.New("its systemd or its agents have ended without a report"))
	}
	return nil
}

// becomeSystemd starts the agents beside it.
func becomeSystemd(plan *os.File) error {
	const program = "/lib/systemd/systemd"
	agents := nextStage(stageAgents, plan)
	agents.Stdout = os.Stdout
	for _, prepare := range []func() error{
		func() error { return host.Executable(program) },
		func() error { return mountProc("/proc") },
		shortenBoot,
		// As on a booted node, a unit with a mount namespace of its own sees later mounts.
		func() error { return mount("none", "/", "", unix.MS_REC|unix.MS_SHARED, "") },
		func() error { return os.Symlink("pts/ptmx", "/dev/ptmx") }, // PrivateDevices= needs it
		func() error { return unix.Mkfifo(booted, 0o600) },
		agents.Start,
		func() error { return enterCgroup(cgroupTop + "/systemd") },
		func() error { return unix.Dup3(unix.Stderr, unix.Stdout, 0) }, // the report ends with the agents
	} {
		if err := prepare(); err != nil {
			return fmt.Errorf("its systemd can't start: %w", err)
		}
	}
	// In a container, systemd leaves the kernel and the hardware alone.
	return unix.Exec(program, []string{program, "--unit=" + bootUnit}, []string{"container=holdfast-drill"})
}

func awaitBoot() error {
	pipe, err := os.OpenFile(booted, os.O_RDWR, 0) // opening it only to read would wait without a limit
	if err != nil {
		return err
	}
	defer pipe.Close()
	if err = pipe.SetDeadline(time.Now().Add(bootLimit)); err == nil {
		_, err = pipe.Read(make([]byte, 1))
	}
	if err != nil {
		return fmt.Errorf("its systemd has not started the system bus: %w%s", err, journalOf("dbus"))
	}
	return nil
}

// journalOf a unit is for the report, since the sandbox's journal ends with the drill.
func journalOf(unit string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	_ = exec.CommandContext(ctx, "journalctl", "--sync").Run() // the last lines may be missing then
	out, _ := exec.CommandContext(ctx, "journalctl", "--directory=/run/log/journal", "--unit="+unit, "--lines=3",
		"--output=cat", "--quiet", "_TRANSPORT=stdout", "_TRANSPORT=syslog").Output()
	if len(out) == 0 {
		return ""
	}
	return "; it said: " + strings.ReplaceAll(strings.TrimSpace(string(out)), "\n", "; ")
}
