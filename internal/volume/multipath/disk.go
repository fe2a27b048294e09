package multipath

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

const (
	// MaxPaths of one disk are used.
	MaxPaths = 32
	// NoPathPatience is how long requests wait for any path, as while an array changes controllers.
	NoPathPatience = 30 * time.Second
	// HealthTime and PathAge damp a path that flaps: W6.
	HealthTime = time.Minute
	PathAge    = 5 * time.Minute

	checkEvery = 500 * time.Millisecond
	hangAfter  = time.Second
	// A failed path is opened again after a pause that doubles up to retryMost.
	retryMost  = 8 * time.Second
	stampEvery = 5 * time.Second
)

// A Device is one open path. It answers [block.ErrGone] if the way has failed, or if it gives a request back (B7).
type Device interface {
	block.Device
	// ShareCache tells it that writes reach its disk on other paths, too: its flushes must cover those.
	ShareCache()
	// PresentSize may differ from that of Info, which it had when it was opened.
	PresentSize() int64
	// Gone reports that the device has left the machine.
	Gone() bool
	Revoke()
	// Close calls done when nothing is on its way any more, requests that it has given back included.
	Close(done func())
}

// Config of a disk.
type Config struct {
	Loop block.Loop
	ID   ondisk.ID
	// Name is for people.
	Name string
	// Stamp that the disk is known to have had.
	Stamp uint64
	// Stamped, unless nil, is told each newer stamp that the disk has for certain.
	Stamped func(uint64)
	// CopySeen, unless nil, is told the stamp of each older copy that a path leads to.
	CopySeen func(uint64)
	// Open and lock a device. done is called within the loop, after Open has returned.
	Open func(device string, done func(Device, error))
}

// Settings may change while the disk is in use.
type Settings struct {
	Paths  []Path
	Policy Policy
	// Volatile: the disk has a write cache that it loses with its power.
	Volatile bool
}

// A Path is a device that may lead to the disk.
type Path struct {
	Device string
	// Rank: the lowest that works is used.
	Rank     uint32
	Disabled bool
}

// A Disk is reached over one or more paths. It belongs to its loop.
type Disk struct {
	c        Config
	info     block.Info
	policy   Policy
	volatile bool
	wanted   []Path
	paths    []*path
	// single: it has never had a second path (W7).
	single bool
	turn   uint64
	timer  block.Timer
	// lastUp is when a path was up last.
	lastUp time.Duration
	// ready is set until the first path is up, closed while the caller waits for Close.
	ready  func(error)
	closed func()
	// ended is the answer to all requests once the disk is gone, revoked or closed.
	ended error

	flying, waiting, free []*transfer
	strays                []stray
	// written counts the writes that need a flush; flushed is how many of them have had one.
	written, flushed uint64
	counters         block.Counters
	stamps           stamps
}

// New makes a disk of the devices that the caller has opened and locked; the other paths are tried later. The disk
// can be used once ready has been called without an error, which may happen before New returns.
func New(c Config, s Settings, open map[string]Device, ready func(error)) *Disk {
	d := &Disk{c: c, ready: ready, single: true, lastUp: c.Loop.Now()}
	d.stamps.newest, d.stamps.highest, d.timer.Fire = c.Stamp, c.Stamp, d.tick
	for _, want := range s.Paths {
		if device := open[want.Device]; device != nil {
			d.paths = append(d.paths, &path{Path: want, device: device, phase: checking})
		}
	}
	if len(d.paths) == 1 && len(s.Paths) == 1 && !s.Paths[0].Disabled && c.Stamp == 0 {
		d.admit(d.paths[0])
	}
	d.Set(s)
	return d
}

// Set the paths and the policy. Paths that are no longer named are closed.
func (d *Disk) Set(s Settings) {
	if d.Gone() {
		return // its successor needs the locks
	}
	d.policy, d.volatile = s.Policy, s.Volatile
	if slices.Equal(d.wanted, s.Paths) {
		return
	}
	d.wanted = slices.Clone(s.Paths)
	for _, want := range s.Paths {
		p := d.find(want.Device)
		if p == nil {
			p = &path{}
			d.paths = append(d.paths, p)
		}
		if p.Path != want {
			p.Path, p.retryAt = want, 0
		}
	}
	if d.single && len(d.paths) == 1 && d.paths[0].phase == up && !d.paths[0].Disabled {
		return
	}
	d.single = false
	slices.SortFunc(d.paths, func(p, q *path) int { return cmp.Compare(p.Device, q.Device) })
	for _, p := range d.paths {
		p.removed = !slices.Contains(s.Paths, p.Path)
		if p.device != nil {
			p.device.ShareCache()
		}
	}
	for _, p := range d.paths {
		if p.removed {
			d.fail(p, errors.New("the device was removed"))
		} else if p.Disabled && p.phase == up {
			p.phase, p.needs = checking, 0
			d.stamps.due = true
		}
	}
	d.tick()
}

// Retry a path now, and forgive its failures.
func (d *Disk) Retry(device string) {
	if p := d.find(device); p != nil && !d.single {
		p.retryAt, p.pause, p.flaps, p.returned = 0, 0, false, false
		d.tick()
	}
}

func (d *Disk) find(device string) *path {
	if i := slices.IndexFunc(d.paths, func(p *path) bool { return p.Device == device }); i >= 0 {
		return d.paths[i]
	}
	return nil
}

// Info implements [block.Device].
func (d *Disk) Info() block.Info { return d.info }

// PresentSize is the least that a path which is up has now.
func (d *Disk) PresentSize() int64 {
	var sizes []int64
	for _, p := range d.paths {
		if p.phase == up {
			sizes = append(sizes, p.device.PresentSize())
		}
	}
	if len(sizes) == 0 {
		return d.info.Size
	}
	return slices.Min(sizes)
}

// Measure the disk again: Info has the new size if it has grown.
func (d *Disk) Measure() { d.info.Size = max(d.info.Size, d.PresentSize()) }

// Path is the disk's name.
func (d *Disk) Path() string { return d.c.Name }

// Counters of the users' requests, each counted once.
func (d *Disk) Counters() block.Counters { return d.counters }

// Stamp that every path to the disk must show.
func (d *Disk) Stamp() uint64 { return d.stamps.newest }

// Gone reports that the disk has to be opened anew.
func (d *Disk) Gone() bool {
	return d.ended != nil || d.single && d.ready == nil && d.paths[0].device.Gone()
}

// Revoke the disk: nothing more reaches it.
func (d *Disk) Revoke() {
	for _, p := range d.paths {
		if p.device != nil {
			p.device.Revoke()
		}
	}
	d.end(errors.New("another host has it"))
}

// Close the disk. done is called when nothing is on its way on any path.
func (d *Disk) Close(done func()) {
	d.closed = done
	d.finishClosing()
}

func (d *Disk) finishClosing() {
	if d.closed == nil || d.counters.InFlight > 0 {
		return
	}
	d.end(errors.New("it is closed"))
	if done := d.closed; done != nil && !slices.ContainsFunc(d.paths, (*path).held) {
		d.closed = nil
		done()
	}
}

// end the disk for good.
func (d *Disk) end(why error) {
	if d.ended != nil {
		return
	}
	d.ended = errtag.Of(why).Errorf("%w: %s: %v", block.ErrGone, d.c.Name, why)
	d.c.Loop.Stop(&d.timer)
	for _, p := range d.paths {
		d.fail(p, why)
	}
	d.resume()
	d.report(d.ended)
}

func (d *Disk) report(err error) {
	if ready := d.ready; ready != nil {
		d.ready = nil
		ready(err)
	}
}
