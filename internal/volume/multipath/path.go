package multipath

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

type phase uint8

const (
	failed phase = iota
	checking
	up
)

// A path is a [Path] with what is known of it.
type path struct {
	Path
	phase   phase
	removed bool
	// device is nil while it is closed. moving: it is being opened or closed.
	device Device
	moving bool
	// busy counts the requests at the device, ours included. It has been silent since heard.
	busy  int
	heard time.Duration
	// until is the time limit of our own requests.
	until time.Duration
	// doubt covers the writes that it has given back while it was the only one.
	doubt span

	// checks counts those that have begun. passed is the number of the last good one, which began at passedAt.
	checks, passed   uint64
	passedAt         time.Duration
	inCheck, suspect bool
	// seen by its last check while it was not up. It needs that stamp to prove itself; 0: it has not answered yet.
	seen  Age
	needs uint64

	upAt, retryAt, pause time.Duration
	// returned: it came up after a failure. flaps: W6.
	returned, flaps bool
	reason          error

	turn     uint64
	latency  time.Duration
	counters block.Counters
	failures int64
}

// longAgo is a time limit that has passed.
const longAgo = time.Nanosecond

func (p *path) held() bool { return p.device != nil || p.moving }

// candidate: it shows the disk, and waits for its proof.
func (p *path) candidate() bool { return p.phase == checking && !p.Disabled && p.needs != 0 }

func (d *Disk) submit(p *path, r *block.Request) {
	if p.busy++; p.busy == 1 {
		p.heard = d.c.Loop.Now()
	}
	p.device.Submit(r)
}

func (d *Disk) answered(p *path, r *block.Request, sent time.Duration) {
	p.busy--
	p.heard = d.c.Loop.Now()
	if r.Err == nil && (r.Op == block.Read || r.Op == block.Write) {
		p.latency += (p.heard - sent - p.latency) / 8
	}
}

// tick does all that depends on time.
func (d *Disk) tick() {
	if d.ended != nil {
		return
	}
	now := d.c.Loop.Now()
	d.c.Loop.Set(&d.timer, now+checkEvery)
	d.paths = slices.DeleteFunc(d.paths, func(p *path) bool { return p.removed && !p.held() })
	urgent := d.choose(nil) == nil
	if !urgent {
		d.lastUp = now
	}
	for _, p := range d.paths {
		switch {
		case p.phase != failed && d.hangs(p):
			d.fail(p, errors.New("it does not answer, and another path does"))
		case p.phase != failed:
			p.flaps = p.flaps && (p.phase != up || now-p.upAt < PathAge)
			d.check(p)
		case !p.held() && !p.Disabled && d.ended == nil && (urgent || now >= p.retryAt):
			d.open(p)
		}
	}
	d.elect()
	d.stamp()
	if d.choose(nil) == nil && now-d.lastUp >= NoPathPatience {
		d.end(d.noPath())
	}
	d.resume()
}

// hangs: W5. The other path has passed a check that began well after this one fell silent.
func (d *Disk) hangs(p *path) bool {
	return p.busy > 0 && slices.ContainsFunc(d.paths, func(o *path) bool {
		return o != p && (o.phase == up || o.candidate()) && o.passedAt >= p.heard+hangAfter-checkEvery
	}) && d.c.Loop.Now()-p.heard >= hangAfter
}

func (d *Disk) noPath() error {
	var reasons []string
	for _, p := range d.paths {
		if p.Disabled || p.reason == nil {
			reasons = append(reasons, fmt.Sprintf("%s: %s", p.Device, d.stateOf(p)))
		} else {
			reasons = append(reasons, fmt.Sprintf("%s: %v", p.Device, p.reason))
		}
	}
	return fmt.Errorf("no path works (%s)", strings.Join(reasons, "; "))
}

func (d *Disk) open(p *path) {
	p.moving = true
	d.c.Open(p.Device, func(device Device, err error) {
		p.moving = false
		switch {
		case err != nil:
			d.postpone(p, err)
			d.elect()
			d.finishClosing()
		case d.ended != nil || p.removed:
			p.device = device
			d.release(p)
		default:
			device.ShareCache()
			p.device, p.phase, p.needs, p.until = device, checking, 0, 0
			d.check(p)
		}
	})
}

func (d *Disk) postpone(p *path, why error) {
	p.reason, p.pause = why, min(max(2*p.pause, checkEvery), retryMost)
	p.retryAt = d.c.Loop.Now() + p.pause
}

func (d *Disk) admit(p *path) {
	p.phase, p.upAt, p.pause = up, d.c.Loop.Now(), 0
	for _, o := range d.paths {
		if o != p && o.doubt != (span{}) {
			d.fail(o, errors.New("it has left writes unanswered"))
		}
	}
	if d.ready != nil {
		d.info = p.device.Info()
		d.report(nil)
	}
	d.resume()
}

// fail a path: its requests are called back, and it is closed.
func (d *Disk) fail(p *path, why error) {
	if p.phase == failed {
		return
	}
	if now := d.c.Loop.Now(); p.phase == up {
		p.failures++
		if !errors.Is(why, block.ErrFenced) { // a new path is refused until it is registered
			p.flaps, p.returned = p.flaps || p.returned && now-p.upAt < HealthTime, true
		}
		d.lastUp, d.stamps.due = now, true
	}
	p.phase, p.until = failed, longAgo
	d.postpone(p, why)
	if p.doubt != (span{}) {
		d.strays, p.doubt = append(d.strays, stray{span: p.doubt, path: p}), span{}
	}
	for _, t := range d.flying {
		if t.path == p {
			t.until, t.Until = longAgo, &t.until
		}
	}
	d.release(p)
	if d.volatile && d.flushed < d.written &&
		!slices.ContainsFunc(d.paths, func(o *path) bool { return o.phase == up || o.candidate() }) {
		d.end(fmt.Errorf("it may have lost unflushed writes: %v", d.noPath())) // W4
	}
	d.stamp()
}

// release the device of a failed path once it has given everything back.
func (d *Disk) release(p *path) {
	if p.phase != failed || p.device == nil || p.busy > 0 {
		return
	}
	device := p.device
	p.device, p.moving = nil, true
	device.Close(func() {
		p.moving = false
		d.strays = slices.DeleteFunc(d.strays, func(s stray) bool { return s.path == p })
		d.closedWithStamp(p)
		d.resume()
		d.finishClosing()
	})
}
