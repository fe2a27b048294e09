package filesystem

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

// PrepareLimit is how long hooks and the writing of caches may take before a freeze.
const PrepareLimit = time.Minute

// Helper does what touches devices and file systems, in a process of its own (Z1).
//
//	freeze DIRECTORY       a job from in, until in ends; the journal is in the directory
//	recover JOURNAL        undo what a helper that was killed has done
//	replay DEVICE
//	protect DEVICE ro|rw
func Helper(args []string, in io.Reader, out io.Writer) error {
	switch {
	case len(args) == 2 && args[0] == "freeze":
		return serve(args[1], in, out)
	case len(args) == 2 && args[0] == "recover":
		return recoverFrom(args[1])
	case len(args) == 2 && args[0] == "replay":
		return replay(args[1])
	case len(args) == 3 && args[0] == "protect":
		return blockdev.Protect(args[1], args[2] == "ro")
	}
	return fmt.Errorf("%q is not an operation on file systems", args)
}

// A freezer carries out a job.
type freezer struct {
	job
	journal *journal
	// end ends the freeze: each goroutine that holds something lets go.
	end     context.CancelCauseFunc
	holders sync.WaitGroup

	mu     sync.Mutex
	faults []error // of thawing
}

var errReleased = errors.New("the caller has ended the freeze")

func serve(dir string, in io.Reader, out io.Writer) (err error) {
	f := &freezer{}
	if err := json.NewDecoder(in).Decode(&f.job); err != nil {
		return err
	}
	if f.journal, err = newJournal(dir); err != nil {
		return json.NewEncoder(out).Encode(report{Error: err.Error()})
	}
	defer f.journal.remove()
	// SIGPIPE comes when the caller has died. No signal that can be caught ends this process before it has thawed.
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT, unix.SIGHUP, unix.SIGPIPE)
	defer stop()
	ctx, f.end = context.WithCancelCause(ctx)
	go func() {
		_, _ = io.Copy(io.Discard, in)
		f.end(errReleased)
	}()
	err = f.begin(ctx)
	if err != nil {
		f.end(err)
	}
	_ = json.NewEncoder(out).Encode(reportOf(err))
	<-ctx.Done()
	f.holders.Wait()
	hooks := f.journal.thawApplications()
	last := reportOf(errors.Join(append(f.faults, hooks)...))
	last.Early = context.Cause(ctx) != errReleased
	_ = json.NewEncoder(out).Encode(last)
	return nil
}

func reportOf(err error) report {
	if err == nil {
		return report{}
	}
	return report{Error: strings.ReplaceAll(err.Error(), "\n", "; ")}
}

// limit ends the freeze after some time.
func (f *freezer) limit(d time.Duration) *time.Timer {
	return time.AfterFunc(d, func() { f.end(fmt.Errorf("it takes longer than %s", d)) })
}

// begin returns when all is still.
func (f *freezer) begin(ctx context.Context) error {
	s := newSurvey()
	if f.Claim {
		f.limit(f.Limit)
		return each(ctx, f, f.Volumes, s.claim)
	}
	preparing := f.limit(PrepareLimit)
	if err := f.journal.freezeApplications(ctx, f.Hooks, f.Volumes); err != nil {
		return err
	}
	var mounts []*mount
	for _, v := range f.Volumes {
		for _, name := range s.mountedOn(v.Device) {
			mounts = append(mounts, &mount{volume: v.Name, device: name})
		}
	}
	// Most of the cache is written while programs still run.
	if err := each(ctx, f, mounts, (*mount).sync); err != nil {
		return err
	}
	preparing.Stop()
	f.limit(f.Limit)
	if err := each(ctx, f, mounts, f.freeze); err != nil {
		return err
	}
	return each(ctx, f, f.Volumes, s.flushLoops)
}

// each holds all items at once, and returns when that is done or the freeze has ended. A step that waits for a disk
// can't be interrupted, and must not keep the others from letting go. hold returns what undoes it, or nil.
func each[T any](ctx context.Context, f *freezer, items []T, hold func(T) (undo func() error, _ error)) error {
	held := make(chan error, len(items))
	for _, item := range items {
		f.holders.Go(func() {
			undo, err := hold(item)
			held <- err
			if undo == nil {
				return
			}
			<-ctx.Done()
			err = undo()
			f.mu.Lock()
			defer f.mu.Unlock()
			f.faults = append(f.faults, err)
		})
	}
	for range items {
		select {
		case err := <-held:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// A mount is a file system whose data goes to a volume.
type mount struct {
	volume, device string
	// dir is one of its directories; nil: there is nothing to freeze.
	dir *os.File
}

func (m *mount) failed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the file system on %s: %w", m.volume, err)
}

func (m *mount) sync() (_ func() error, err error) {
	if m.dir, err = reach(m.device); m.dir != nil {
		err = unix.Syncfs(int(m.dir.Fd()))
	}
	return nil, m.failed(err)
}

func (f *freezer) freeze(m *mount) (func() error, error) {
	if m.dir == nil {
		return nil, nil
	}
	if err := f.journal.note(entry{Frozen: m.device}); err != nil {
		return nil, err
	}
	err := unix.IoctlSetInt(int(m.dir.Fd()), mounts.IoctlFreeze, 0)
	if err == nil {
		return func() error {
			return errors.Join(m.failed(thaw(m.dir)), f.journal.note(entry{Thawed: m.device}))
		}, nil
	}
	// Who has frozen it before will thaw it. A kind that can't be frozen has been synced.
	if errors.Is(err, unix.EBUSY) || errors.Is(err, unix.EOPNOTSUPP) {
		err = nil
	}
	return nil, errors.Join(m.failed(err), f.journal.note(entry{Thawed: m.device}))
}

func thaw(dir *os.File) error {
	err := unix.IoctlSetInt(int(dir.Fd()), mounts.IoctlThaw, 0)
	if errors.Is(err, unix.EINVAL) { // it is not frozen
		return nil
	}
	return err
}

// claim a volume's device, and write out what the kernel has cached for it.
func (s survey) claim(v Volume) (func() error, error) {
	name := nameOf(v.Device)
	if name == "" {
		return nil, nil
	}
	device, err := os.OpenFile(v.Device, os.O_RDONLY|unix.O_EXCL, 0)
	if errors.Is(err, unix.EBUSY) {
		return nil, fmt.Errorf("volume %s is %s", v.Name, s.holdersOf(v.Device))
	}
	if err != nil {
		return nil, fmt.Errorf("volume %s: %w", v.Name, err)
	}
	if len(s.loopsOn(v.Device)) > 0 { // they have caches of their own, and our claim does not keep them from mounts
		return device.Close, fmt.Errorf("volume %s is %s", v.Name, s.holdersOf(v.Device))
	}
	var paths []string
	for _, partition := range partitionsOf(name) {
		paths = append(paths, "/dev/"+partition)
	}
	for _, path := range append(paths, v.Device) {
		if writers := blockdev.CachingWriters(path); len(writers) > 0 {
			return device.Close, fmt.Errorf("volume %s is open for writing through the page cache, by %s",
				v.Name, strings.Join(writers, ", "))
		}
		if err := flush(path); err != nil {
			return device.Close, fmt.Errorf("volume %s: %w", v.Name, err)
		}
	}
	return device.Close, nil
}

// flush what the kernel has cached for a device. One without a node has had no writers.
func flush(path string) error {
	device, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer device.Close()
	return blockdev.Flush(device)
}

// flushLoops of a volume, the uppermost first. A loop device writes into the cache of the device below it, and not
// every file system flushes that when it is frozen.
func (s survey) flushLoops(v Volume) (func() error, error) {
	for _, name := range slices.Backward(s.loopsOn(v.Device)) {
		if err := flush("/dev/" + name); err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
	}
	return nil, nil
}
