package disks

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// Options of a machine's devices.
type Options struct {
	// HostName stands in the host's own records.
	HostName string
	// Directory of these and of saved configurations. It is made with mode 0700.
	Directory string
	// Named files and devices are looked at beside all block devices of the machine.
	Named []string
	// OnlyNamed: do not look at the machine's block devices.
	OnlyNamed bool
	// OnlyBelow is a directory. Of the machine's block devices, scans then find only the loop devices of files below it,
	// and those given to [Devices.Reveal]. Empty: they find all.
	OnlyBelow string
	// Skip a block device: it is a volume, and who reads it may wait for the very daemon that serves it. Nil: none.
	Skip func(path string) bool
	// Notes of the writes to NBD servers.
	Notes *remote.Notes
}

// Devices implements [session.Devices]. Fibers of one loop call its methods, which block outside of that loop.
type Devices struct {
	Options
	Routes *Routes
	loop   *live.Loop
	// present are the devices that were there when Changed was last called.
	present []string
}

// Open the devices of this machine.
func Open(loop *live.Loop, o Options) (*Devices, error) {
	s := &Devices{Options: o, Routes: newRoutes(), loop: loop}
	return s, errors.Join(os.MkdirAll(o.records(), 0o700), os.MkdirAll(o.saved(), 0o700))
}

// NewID is random.
func NewID() (id ondisk.ID) {
	_, _ = rand.Read(id[:]) // never fails
	return id
}

// candidates may be disks.
func (s *Devices) candidates() []string {
	paths := slices.Clone(s.Named)
	if !s.OnlyNamed {
		s.loop.Outside(func() { paths = append(paths, s.blockDevices()...) })
	}
	return paths
}

// Survey brings Routes up to date, and returns a name for all that may be disks. Unless it is thorough it reads disks
// only when devices have come or gone.
func (s *Devices) Survey(thorough bool) []string {
	names := s.candidates()
	s.loop.Outside(func() { names = s.Routes.survey(names, thorough) })
	return names
}

// Paths implements [session.Devices].
func (s *Devices) Paths() []string {
	paths := s.Survey(true)
	s.loop.Outside(func() {
		records, _ := os.ReadDir(s.records()) // made by Open; without it there are none
		for _, e := range records {
			paths = append(paths, filepath.Join(s.records(), e.Name()))
		}
	})
	return paths
}

// Changed says whether devices have come or gone since the last call. No disk is asked, but the servers of some.
func (s *Devices) Changed() bool {
	var present []string
	paths := s.candidates()
	s.loop.Outside(func() {
		for _, path := range paths {
			var st unix.Stat_t
			if !remote.IsURI(path) {
				if unix.Stat(path, &st) == nil {
					present = append(present, fmt.Sprintf("%s %v", path, nodeOf(&st)))
				}
			} else if d, err := open(path, forReading); err == nil {
				d.Close()
				withheld := s.Notes.Check(context.Background(), path) != nil
				present = append(present, fmt.Sprint(path, withheld))
			}
		}
	})
	slices.Sort(present)
	changed := !slices.Equal(present, s.present)
	s.present = present
	return changed
}

// Look implements [session.Devices].
func (s *Devices) Look(path string) (d *session.Device) {
	s.loop.Outside(func() {
		if route, several := s.Routes.named(path); several {
			d = s.Routes.lookAt(path, route)
		} else if remote.IsURI(path) {
			d = lookAtServer(path, s.Notes)
		} else {
			d = lookAt(path)
		}
	})
	d.Own = d.Err == nil && filepath.Dir(path) == s.records()
	return d
}

func lookAt(path string) *session.Device {
	d, err := open(path, forReading)
	if err != nil {
		return &session.Device{Found: diskgroup.Found{Path: path}, Err: err}
	}
	defer d.Close()
	r := session.Read(path, d)
	if r.Err == nil {
		r.Fingerprint = fingerprintAs(path, r.GetFingerprint())
		r.Tier = deviceTier(path)
	}
	return r
}

// Open implements [session.Devices].
func (s *Devices) Open(path string) (_ session.Medium, err error) {
	var m session.Medium
	s.loop.Outside(func() {
		if route, several := s.Routes.named(path); several {
			m, err = s.Routes.open(route, forWriting)
			return
		}
		var d *device
		if d, err = openNoted(path, forWriting, s.Notes); err != nil {
			return
		}
		if err = d.lock(); err != nil {
			d.Close()
			return
		}
		m = s.Routes.adopt(d)
	})
	if err != nil {
		return nil, err
	}
	return ForFibers(s.loop, m), nil
}

// ForFibers wraps a medium that blocks, so that it only stops the fiber that uses it.
func ForFibers(loop *live.Loop, m session.Medium) session.Medium { return outside{m, loop} }

type outside struct {
	session.Medium
	loop *live.Loop
}

func (o outside) ReadAt(b []byte, at int64) (n int, err error) {
	o.loop.Outside(func() { n, err = o.Medium.ReadAt(b, at) })
	return n, err
}

func (o outside) WriteAt(b []byte, at int64) (n int, err error) {
	o.loop.Outside(func() { n, err = o.Medium.WriteAt(b, at) })
	return n, err
}

func (o outside) Size() (size int64) {
	o.loop.Outside(func() { size = o.Medium.Size() })
	return size
}

func (o outside) Close() { o.loop.Outside(o.Medium.Close) }

// Inspect all that can be read of a device, however damaged it is. Nothing is written.
func Inspect(ctx context.Context, path string) (*ondisk.Inspection, int64, error) {
	type result struct {
		v    *ondisk.Inspection
		size int64
		err  error
	}
	done := make(chan result, 1)
	go func() {
		d, err := open(path, forReading)
		if err != nil {
			done <- result{err: err}
			return
		}
		defer d.Close()
		done <- result{ondisk.Inspect(d, d.size), d.size, nil}
	}()
	select {
	case r := <-done:
		return r.v, r.size, r.err
	case <-ctx.Done():
		return nil, 0, fmt.Errorf("%s %w", path, session.ErrHangs)
	}
}
