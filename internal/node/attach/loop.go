//go:build linux

package attach

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// The descriptors that the keeper has of a FUSE device, in order. Not every device has a journal.
const (
	sessionFile = iota
	rootFile
	journalFile
)

func (d *Device) files() []int {
	files := []int{sessionFile: int(d.mounted.Device), rootFile: d.mounted.Root}
	if d.journal != nil {
		files = append(files, d.journal.File())
	}
	return files
}

func (d *Device) addLoop(ctx context.Context, device block.Device) (err error) {
	if d.mounted, err = fuse.Mount(); err != nil {
		return err
	}
	resends := false
	err = d.serveFUSE(device, func(s *fuse.Session) {
		// The kernel flushes the file as it makes the loop device. If a copy has just failed, the volume's flush waits
		// for vold, which waits for this device.
		s.Unused = true
		_ = s.Serve() // the kernel's greeting waits already; an error is repeated
		resends = s.Resendable() && !d.manager.o.Journal
	})
	if err != nil {
		return errors.Join(err, d.mounted.Close())
	}
	if !resends {
		err = d.beginJournal()
	}
	if err == nil {
		err = d.keep()
	}
	if err == nil {
		err = d.configureLoop(ctx, device)
	}
	if err == nil {
		err = d.keep()
	}
	if err != nil {
		return errors.Join(err, d.drop())
	}
	return d.loop.Call(func() { d.session.Unused = false })
}

// beginJournal for a session that nobody uses yet.
func (d *Device) beginJournal() error {
	journal, err := fuse.NewJournal(d.mounted.Device)
	if err != nil {
		return err
	}
	return d.loop.Call(func() {
		d.journal = journal
		d.session.Record(journal)
	})
}

// resumeFUSE goes on with the session of a former iod, and with what that has left unanswered.
func (d *Device) resumeFUSE(files []int, device block.Device) (err error) {
	if len(files) <= rootFile {
		return fmt.Errorf("attach: %s has %d descriptors", d.kept.File, len(files))
	}
	d.mounted = fuse.Mounted{Device: fuse.Descriptor(files[sessionFile]), Root: files[rootFile]}
	orphans := false
	if len(files) > journalFile {
		d.journal, err = fuse.OpenJournal(d.mounted.Device, files[journalFile])
	} else if err = fuse.Resend(d.mounted.Device); errors.Is(err, fuse.ErrNoResend) {
		orphans = true // of a release without journals, unless it was drained
		if d.journal, err = fuse.NewJournal(d.mounted.Device); err == nil {
			err = d.keep()
		}
	}
	if err != nil {
		return err
	}
	err = d.serveFUSE(device, func(s *fuse.Session) {
		if d.journal != nil {
			s.Record(d.journal)
		}
		if orphans {
			s.FailOrphans()
		}
	})
	if err != nil {
		return err
	}
	if orphans {
		d.touch()
	}
	if err := d.release(); err != nil {
		d.fault.Store(new(err.Error()))
	}
	return nil
}

// serveFUSE with a new session, which prepare gets within the loop. From then on the session's end closes its
// descriptor and its journal.
func (d *Device) serveFUSE(device block.Device, prepare func(*fuse.Session)) error {
	pool := d.manager.poolOf(d.loop)
	return d.loop.Call(func() {
		d.session = fuse.New(d.loop, pool, d.mounted.Device, device, state(d.kept.File))
		d.session.Ended = func() {
			d.fault.Store(new("its FUSE connection has ended"))
			_ = unix.Close(int(d.mounted.Device))
			if d.journal != nil {
				_ = d.journal.Close()
			}
		}
		d.session.Released = func() { go d.released() }
		serve.File(d.loop, d.mounted.Device, d.session)
		prepare(d.session)
	})
}

// poolOf a loop. Its memory is reserved when the first device needs it.
func (m *Manager) poolOf(loop *ring.Loop) *fuse.Pool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pools[loop] == nil {
		limit := max(m.o.Memory, 4*fuse.MaxWrite)
		m.pools[loop] = &fuse.Pool{Limit: limit}
		_ = loop.Do(func() { loop.Reserve(limit + fuse.MaxWrite) }) // a loop that has ended fails the next call, too
	}
	return m.pools[loop]
}

// dirtyLimit is the most bytes that may wait in the page cache for a loop device (A5); 0: the machine's own limit.
//
// That one ignores control groups of version 1. When such a group is full of pages that are being written, each of its
// processes that needs a page waits for them. Go needs one now and then, for a thread or a stack, whatever is locked.
func dirtyLimit() int {
	available := supervise.AvailableMemory()
	if available >= supervise.InstalledMemory() {
		return 0
	}
	return available / 16
}

func (d *Device) configureLoop(ctx context.Context, device block.Device) (err error) {
	mode := "rw"
	if d.kept.ReadOnly || device.Info().ReadOnly {
		mode = "ro"
	}
	d.kept.Device, err = d.manager.addLoop(ctx, d.mounted.Root, d.kept.File, fmt.Sprint(device.Info().BlockSize),
		mode, fmt.Sprint(dirtyLimit()))
	return err
}
