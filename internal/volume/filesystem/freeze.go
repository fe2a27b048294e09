package filesystem

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// HelperWord is the first argument of [Helper]'s command line.
const HelperWord = "file-systems"

// A Host has the block devices of volumes.
type Host struct {
	// Helper is the command line of a program that calls [Helper] with the further arguments.
	Helper []string
	// RunDir keeps what has to be undone after a crash. Hooks is the directory of the applications' programs.
	RunDir, Hooks string
}

// A Volume and its block device, which is empty if this machine has none.
type Volume struct{ Name, Device string }

// An Order says what is to be kept still.
type Order struct {
	Volumes []Volume
	// Claim the devices instead of freezing what is on them: that fails if a file system or a program could have
	// writes in memory, and keeps file systems from being mounted. Hooks do not run.
	Claim bool
	// Limit ends the freeze or claim, whatever becomes of the caller.
	Limit time.Duration
}

// Unreplayed are the volumes that hold a mounted XFS. It leaves its log to be replayed, even when it is frozen.
func (o Order) Unreplayed() (names []string) {
	for _, v := range o.Volumes {
		if name := nameOf(v.Device); name != "" && mountedType(name) == "xfs" {
			names = append(names, v.Name)
		}
	}
	return names
}

// Replay the log of the XFS on a snapshot's device.
func (h Host) Replay(ctx context.Context, device string) error { return h.help(ctx, "replay", device) }

// job is what the helper gets.
type job struct {
	Order
	// Hooks are the programs, in their order.
	Hooks []string
}

// report is a line of the helper's output. It writes one when all is still, and one when all goes on again.
type report struct {
	Error string
	// Early: the freeze has ended before the caller asked for that.
	Early bool
}

// ErrEarly reports that a freeze has not lasted until [Frozen.Thaw].
var ErrEarly = errors.New("the freeze has ended too early")

// A ThawFault says what has failed as a freeze ended. Something may still be frozen.
type ThawFault string

func (f ThawFault) Error() string { return string(f) }

// Frozen are the file systems and applications of an order.
type Frozen struct {
	// release is the helper's input, which it takes for the order to thaw when it is closed.
	release io.Closer
	reports chan report
}

// Freeze carries an order out. If it fails, nothing stays frozen. The result is nil if there was nothing to do.
func (h Host) Freeze(ctx context.Context, o Order) (*Frozen, error) {
	j := job{Order: o}
	if !o.Claim {
		err := refuseGFS2(o.Volumes)
		if err != nil {
			return nil, err
		}
		if j.Hooks, err = hooksIn(h.Hooks); err != nil {
			return nil, err
		}
	}
	s := newSurvey()
	concerned := func(v Volume) bool {
		return o.Claim && nameOf(v.Device) != "" || len(s.mountedOn(v.Device))+len(s.loopsOn(v.Device)) > 0
	}
	if len(j.Hooks) == 0 && !slices.ContainsFunc(o.Volumes, concerned) {
		return nil, nil
	}
	f, err := h.start(j)
	if err != nil {
		return nil, err
	}
	r, err := f.hear(ctx)
	if err == nil && r.Error != "" {
		err = errors.New(r.Error)
	}
	if err != nil {
		if fault, ok := errors.AsType[ThawFault](f.Thaw(ctx)); ok {
			err = fmt.Errorf("%w; the thaw has failed, too: %w", err, fault)
		}
		return nil, err
	}
	return f, nil
}

// Thaw ends the freeze, and waits for that as long as ctx lasts. The error is [ErrEarly], a [ThawFault], or both.
func (f *Frozen) Thaw(ctx context.Context) error {
	if f == nil {
		return nil
	}
	_ = f.release.Close()
	r, err := f.hear(ctx)
	for err == nil { // until the helper has let go of everything
		_, err = f.hear(ctx)
		if errors.Is(err, errHelperEnded) {
			return r.err()
		}
	}
	return fmt.Errorf("%w: %w", ErrEarly, err)
}

func (r report) err() error {
	var faults []error
	if r.Early {
		faults = append(faults, ErrEarly)
	}
	if r.Error != "" {
		faults = append(faults, ThawFault(r.Error))
	}
	return errors.Join(faults...)
}

var errHelperEnded = errors.New("its process has ended")

func (f *Frozen) hear(ctx context.Context) (report, error) {
	select {
	case r, ok := <-f.reports:
		if !ok {
			return r, errHelperEnded
		}
		return r, nil
	case <-ctx.Done():
		return report{}, fmt.Errorf("a hook or a file system takes too long: %w", context.Cause(ctx))
	}
}

func (h Host) command(args ...string) *exec.Cmd {
	cmd := exec.Command(h.Helper[0], slices.Concat(h.Helper[1:], []string{HelperWord}, args)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

func (h Host) journals() string { return filepath.Join(h.RunDir, "frozen") }

// start a helper. If it is killed, another one undoes what it has done: Z4.
func (h Host) start(j job) (*Frozen, error) {
	cmd := h.command("freeze", h.journals())
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	f := &Frozen{release: in, reports: make(chan report, 2)}
	go func() {
		defer close(f.reports)
		_ = json.NewEncoder(in).Encode(j) // a helper that does not get it ends
		lines := json.NewDecoder(out)
		for {
			var r report
			if lines.Decode(&r) != nil {
				break
			}
			f.reports <- r
		}
		if cmd.Wait() != nil {
			_ = h.Recover()
		}
	}()
	return f, nil
}

// Recover thaws what helpers that were killed have left frozen. It may wait for their volumes.
func (h Host) Recover() error {
	journals, _ := filepath.Glob(filepath.Join(h.journals(), "*"))
	var faults []error
	for _, path := range journals {
		if !orphaned(path) {
			continue
		}
		if out, err := h.command("recover", path).CombinedOutput(); err != nil {
			faults = append(faults, fmt.Errorf("%s (%w)", out, err))
		}
	}
	return errors.Join(faults...)
}

// orphaned: no helper has the lock of a journal.
func orphaned(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	defer unix.Flock(int(f.Fd()), unix.LOCK_UN) // a process that is being started may share the descriptor
	return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil
}
