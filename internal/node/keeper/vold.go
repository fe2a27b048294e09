//go:build linux

package keeper

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/systemctl"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// Vold returns the number of the process of vold; 0: it does not run.
func Vold(runDir string) int { return supervise.Holder(filepath.Join(runDir, VoldLockName)) }

// Runs says whether holdfast volumed does, which starts vold again when that ends.
func Runs(runDir string) bool { return Process(runDir) != 0 }

// Process returns the number of holdfast volumed; 0: it does not run.
func Process(runDir string) int { return supervise.Holder(filepath.Join(runDir, LockName)) }

// Orphans says whether iod or vold goes on without holdfast volumed. That was killed, or its successor is about to
// begin.
func Orphans(runDir string) bool {
	return !Runs(runDir) && (Vold(runDir) != 0 || supervise.Holder(filepath.Join(runDir, IodLockName)) != 0)
}

// Begin starts holdfast volumed unless it runs. It outlives this process.
func Begin(stateDir, runDir string) error {
	if Runs(runDir) {
		return nil
	}
	// holdfast.service names the unit, so that systemd stops the volumes after the groups that use them.
	if unit := os.Getenv("HOLDFAST_VOLUMES_UNIT"); unit != "" {
		return systemctl.Run(context.Background(), "start", "--no-block", unit)
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("start volumed: %w", err)
	}
	cmd := exec.Command(self, "volumed", "--state-dir", stateDir, "--run-dir", runDir)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start volumed: %w", err)
	}
	go func() { _ = cmd.Wait() }()
	return nil
}

// Serves says whether an iod or a keeper runs in a run directory.
func Serves(runDir string) bool {
	for _, name := range []string{LockName, IodLockName} {
		if _, runs := supervise.Running(filepath.Join(runDir, name)); runs {
			return true
		}
	}
	return false
}

// ServesApart is [Serves] for a directory that may be the caller's own by another name, or none at all.
func ServesApart(runDir, own string) bool {
	theirs, err := os.Stat(runDir)
	ours, _ := os.Stat(own)
	return err == nil && !os.SameFile(theirs, ours) && Serves(runDir)
}
