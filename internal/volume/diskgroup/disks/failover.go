package disks

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// A failover reads and writes the records of a disk over one path at a time, and checks that path before each request.
// It leaves a read that hangs. It waits for a write that hangs, which might otherwise overwrite a later one.
type failover struct {
	routes *Routes
	disk   ondisk.ID
	flags  int
	// current is nil after a failure.
	current *device
	size    int64
	block   int
	// sizes of the paths that showed the disk at the last choice, by device.
	sizes map[string]int64
	// stamp is the highest that it has seen.
	stamp uint64
}

func (r *Routes) open(x Route, flags int) (*failover, error) {
	f := &failover{routes: r, disk: x.Disk, flags: flags}
	if err := f.choose(r.Enabled(x.Ports)); err != nil {
		return nil, err
	}
	f.size, f.block = f.current.size, f.current.block
	return f, nil
}

// adopt a device that is its disk's only path so far.
func (r *Routes) adopt(d *device) session.Medium {
	if p, _ := describe(d.path); p.hardware == "" {
		return d
	}
	s := d.sight()
	if s.err != nil {
		return d
	}
	r.Call(s.header.Disk, d.path)
	return &failover{routes: r, disk: s.header.Disk, flags: forWriting, current: d, size: d.size, block: d.block}
}

// lookAt a disk over the best of its paths.
func (r *Routes) lookAt(name string, x Route) *session.Device {
	f, err := r.open(x, forReading)
	if err != nil {
		return &session.Device{Found: diskgroup.Found{Path: name}, Err: err}
	}
	defer f.Close()
	device := f.current.path
	d := session.Read(name, f)
	if d.Err == nil {
		d.Fingerprint = fingerprintAs(device, d.GetFingerprint())
		d.Sizes = f.sizes
	}
	return d
}

// choose the device that shows the newest disk. While none does and some hang it waits, as for a disk with one path.
func (f *failover) choose(devices []string) error {
	for ; ; time.Sleep(pathPatience / 4) {
		var faults []string
		var tags errtag.Set
		hangs := false
		var shrunk error
		sights := f.routes.look(devices)
		f.sizes = sizesOf(f.disk, sights)
		for _, s := range sights {
			err := s.fault(f.disk, f.stamp)
			if err == nil {
				f.stamp = s.age.Stamp
				err = f.take(s.device)
			}
			if err == nil || errors.Is(err, ErrLocked) {
				return err
			}
			faults, hangs = append(faults, err.Error()), hangs || errors.Is(s.err, session.ErrHangs)
			tags |= errtag.Of(err)
			if errors.Is(err, ondisk.ErrTruncated) {
				shrunk = err
			}
		}
		if !hangs && shrunk != nil {
			return shrunk
		}
		if !hangs {
			return tags.Errorf("no path works (%s)", cmp.Or(strings.Join(faults, "; "), "all are disabled"))
		}
	}
}

func sizesOf(disk ondisk.ID, sights []sight) map[string]int64 {
	sizes := map[string]int64{}
	for _, s := range sights {
		if s.shows(disk) {
			sizes[s.device] = s.size
		}
	}
	return sizes
}

func (f *failover) take(device string) (err error) {
	if f.current, err = open(device, f.flags); err == nil && f.flags == forWriting {
		if err = f.current.lock(); err != nil {
			f.Close()
		}
	}
	return err
}

// do something on each path in turn, until it succeeds.
func (f *failover) do(x Route, work func() error) (err error) {
	left := f.routes.Enabled(x.Ports)
	for {
		if f.current == nil || !slices.Contains(left, f.current.path) {
			f.Close()
			if none := f.choose(left); none != nil {
				return cmp.Or(err, none)
			}
		}
		device := f.current.path
		if err = f.verify(); err == nil {
			err = work()
		}
		if err == nil {
			return nil
		}
		if !errors.Is(err, session.ErrHangs) { // the whole disk may only be slow
			left = slices.DeleteFunc(left, func(d string) bool { return d == device })
		}
	}
}

// briefly reads from the current device, and leaves that if it hangs.
func (f *failover) briefly(read func(*device)) bool {
	d := f.current
	if !f.routes.within(d.path, func() { read(d) }, d.Close) {
		f.current = nil
	}
	return f.current != nil
}

func (f *failover) verify() error {
	var s sight
	if !f.briefly(func(d *device) { s = d.sight() }) {
		return session.ErrHangs
	}
	err := s.fault(f.disk, f.stamp)
	if err == nil {
		f.stamp = s.age.Stamp
	}
	return err
}

// readAtOnce bytes take much less than pathPatience.
const readAtOnce = 256 << 10

func (f *failover) ReadAt(b []byte, at int64) (done int, err error) {
	x, several := f.routes.Of(f.disk)
	if !several && f.current != nil {
		return f.current.ReadAt(b, at)
	}
	err = f.do(x, func() error {
		for done < len(b) {
			var err error
			own, from := ondisk.Aligned(min(len(b)-done, readAtOnce)), at+int64(done) // a late answer must not reach b
			if !f.briefly(func(d *device) { _, err = d.ReadAt(own, from) }) {
				return session.ErrHangs
			}
			if err != nil {
				return err
			}
			done += copy(b[done:], own)
		}
		return nil
	})
	return done, err
}

func (f *failover) WriteAt(b []byte, at int64) (done int, err error) {
	x, several := f.routes.Of(f.disk)
	if !several && f.current != nil {
		return f.current.WriteAt(b, at)
	}
	err = f.do(x, func() (err error) {
		done, err = f.current.WriteAt(b, at)
		return err
	})
	return done, err
}

func (f *failover) Size() int64 {
	if _, several := f.routes.Of(f.disk); !several && f.current != nil {
		return f.current.Size()
	}
	return f.size // each path is checked before it is used
}

func (f *failover) BlockSize() int { return f.block }

func (f *failover) Close() {
	if f.current != nil {
		f.current.Close()
		f.current = nil
	}
}
