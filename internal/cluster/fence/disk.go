//go:build linux

package fence

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// errNoWay: the device was not reached over this way.
var errNoWay = errors.New("the path does not work")

// Disk is a block device as a [Reserver]. Where device mapper has several paths to it, each has to be registered, and
// the kernel refuses that for all while one of them is dead. So a Disk asks the paths themselves: it
// registers at those that work, and one of these does the rest. Who keeps a disk registers paths that come later with
// [Disk.Extend].
type Disk struct {
	path string
	ways []*route
}

var _ Reserver = (*Disk)(nil)

const sysBlock = "/sys/dev/block"

// OpenDisk opens a whole block device, no partition.
func OpenDisk(path string) (*Disk, error) {
	paths, err := pathsOf(sysBlock, path)
	if err != nil {
		return nil, fmt.Errorf("fence: %w", err)
	}
	return OpenPaths(path, paths)
}

// OpenPaths opens a disk whose paths the caller has found. path is only its name.
func OpenPaths(path string, paths []string) (*Disk, error) {
	d := &Disk{path: path}
	var errs []error
	for _, p := range paths {
		w, err := openRoute(p)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		d.ways = append(d.ways, w)
	}
	switch {
	case len(d.ways) > 0:
		return d, nil
	case len(errs) > 0:
		return nil, errors.Join(errs...)
	}
	return nil, fmt.Errorf("fence: %s: none of its paths works", path)
}

// pathsOf a device: those that work of a multipath device, else itself. sys is the kernel's list of block devices by
// number.
func pathsOf(sys, path string) ([]string, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	dir := filepath.Join(sys, fmt.Sprintf("%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev)))
	uuid, _ := os.ReadFile(filepath.Join(dir, "dm/uuid"))
	if st.Mode&unix.S_IFMT != unix.S_IFBLK || !strings.HasPrefix(string(uuid), "mpath-") {
		return []string{path}, nil
	}
	slaves, err := filepath.Glob(filepath.Join(dir, "slaves/*"))
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, s := range slaves {
		// One that is blocked would keep the caller for minutes.
		if state, err := os.ReadFile(filepath.Join(s, "device/state")); err == nil &&
			!slices.Contains([]string{"running", "live"}, strings.TrimSpace(string(state))) {
			continue
		}
		paths = append(paths, filepath.Join("/dev", filepath.Base(s)))
	}
	return paths, nil
}

func (d *Disk) Close() error {
	var errs []error
	for _, w := range d.ways {
		errs = append(errs, w.f.Close())
	}
	return errors.Join(errs...)
}

// each path that works has to do it, one at least.
func (d *Disk) each(do func(*route) error) error {
	var dead []error
	for _, w := range d.ways {
		if err := do(w); errors.Is(err, errNoWay) {
			dead = append(dead, err)
		} else if err != nil {
			return err
		}
	}
	if len(dead) < len(d.ways) {
		return nil
	}
	return errors.Join(dead...)
}

// one path that works does it.
func (d *Disk) one(do func(*route) error) error {
	var dead []error
	for _, w := range d.ways {
		err := do(w)
		if !errors.Is(err, errNoWay) {
			return err
		}
		dead = append(dead, err)
	}
	return errors.Join(dead...)
}

func (d *Disk) Register(own Key) error {
	return d.each(func(w *route) error {
		err := w.register(own)
		w.registered = err == nil
		return err
	})
}

func (d *Disk) Unregister(own Key) error {
	gone := false
	err := d.each(func(w *route) error {
		err := w.unregister(own)
		if err == nil {
			gone = true
		}
		if errors.Is(err, ErrReservationConflict) && len(d.ways) > 1 {
			return nil // this path was not registered, or is the same host to the disk as the one before
		}
		return err
	})
	if err == nil && !gone {
		err = fmt.Errorf("fence: %s: unregister key %v: %w", d.path, own, ErrReservationConflict)
	}
	return err
}

// Registered are the paths that [Disk.Register] and [Disk.Extend] have registered, by names that no later path has.
func (d *Disk) Registered() (names []string) {
	for _, w := range d.ways {
		if w.registered {
			names = append(names, w.name)
		}
	}
	return names
}

// MorePaths says whether a disk has a path that is not among these. It opens nothing.
func MorePaths(path string, than []string) bool {
	paths, err := pathsOf(sysBlock, path)
	return err == nil && slices.ContainsFunc(paths, func(p string) bool { return !slices.Contains(than, routeName(p)) })
}

// Extend the registration to paths that are not among those that were registered before. A node that was fenced must
// not come in by a new path: own is confirmed over an old one before and after that, and given up if it is gone.
func (d *Disk) Extend(own Key, before []string) error {
	for _, w := range d.ways {
		w.registered = slices.Contains(before, w.name)
	}
	confirm := func() error {
		return d.one(func(w *route) error {
			if !w.registered {
				return fmt.Errorf("fence: %s: not registered yet: %w", w.path, errNoWay)
			}
			return w.confirm(own)
		})
	}
	for _, w := range d.ways {
		if w.registered {
			continue
		}
		if err := confirm(); err != nil {
			return err
		}
		if err := w.register(own); errors.Is(err, errNoWay) {
			continue
		} else if err != nil {
			return err
		}
		if err := confirm(); err != nil {
			return errors.Join(err, w.unregister(own))
		}
		w.registered = true
	}
	return nil
}

func (d *Disk) Reserve(own Key) error {
	return d.one(func(w *route) error { return w.reserve(own) })
}

func (d *Disk) Release(own Key) error {
	return d.one(func(w *route) error { return w.release(own) })
}

func (d *Disk) Preempt(own, victim Key) error {
	return d.one(func(w *route) error { return w.preempt(iocPreempt, own, victim) })
}

func (d *Disk) PreemptAbort(own, victim Key) error {
	return d.one(func(w *route) error { return w.preempt(iocPreemptAbort, own, victim) })
}

func (d *Disk) Clear(own Key) error {
	return d.one(func(w *route) error { return w.clear(own) })
}

// ReadKeys asks the kernel, and where it has no such call the SCSI device itself.
func (d *Disk) ReadKeys() (k Keys, err error) {
	err = d.one(func(w *route) (err error) { k, err = w.readKeys(); return err })
	return k, err
}

// ReadReservation asks as ReadKeys does.
func (d *Disk) ReadReservation() (r Reservation, err error) {
	err = d.one(func(w *route) (err error) { r, err = w.readReservation(); return err })
	return r, err
}
