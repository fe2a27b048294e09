//go:build linux

package keeper

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// Options of [Run].
type Options struct {
	// StateDir survives reboots, RunDir does not.
	StateDir, RunDir string
	// Iod and Vold are their command lines. Empty: this program's own.
	Iod, Vold []string
	// Drain, unless nil, readies an iod that runs an older program for its end. After an error that iod serves on.
	Drain func(context.Context) error
	// Release, unless nil, undoes Drain if an older iod goes on all the same.
	Release func() error
	// Log, nil: slog.Default.
	Log *slog.Logger
}

// Run is the keeper. When ctx is done it ends vold, then iod, then itself (K4), unless the cause is [supervise.ErrSuccessor].
func Run(ctx context.Context, o Options) error {
	if o.Log == nil {
		o.Log = slog.Default()
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("volumed: the own program: %w", err)
	}
	command := func(given []string, name string) []string {
		if len(given) > 0 {
			return given
		}
		return []string{self, name, "--state-dir", o.StateDir, "--run-dir", o.RunDir}
	}
	if err := os.MkdirAll(o.RunDir, 0o700); err != nil {
		return fmt.Errorf("volumed: run directory: %w", err)
	}
	lock, err := supervise.Lock(filepath.Join(o.RunDir, LockName)) // K1
	if err != nil {
		return fmt.Errorf("volumed: %w", err)
	}
	defer lock.Close()
	s, err := listen(o.RunDir, o.Log)
	if err != nil {
		return fmt.Errorf("volumed: %w", err)
	}
	renew := mayRenew(ctx, o, command(o.Iod, "iod")[0])
	daemon := func(name, lock string, given []string) *supervise.Supervisor {
		return supervise.New(supervise.Daemon{
			Name: name, Argv: command(given, name), Lock: filepath.Join(o.RunDir, lock), Eager: true, Renew: renew,
			NotRenewed: func() { release(o) }, EndSignal: unix.SIGINT, Log: o.Log,
		})
	}
	iod, vold := daemon("iod", IodLockName, o.Iod), daemon("vold", VoldLockName, o.Vold)
	iod.Start()
	vold.Start()
	<-ctx.Done()
	if errors.Is(context.Cause(ctx), supervise.ErrSuccessor) {
		iod.Leave()
		vold.Leave()
		s.leave()
		return nil
	}
	vold.End(-1, 0)
	iod.End(-1, 0)
	if n := s.close(); n > 0 {
		o.Log.Warn("block devices were still there and fail now", "count", n)
	}
	return nil
}
