package multipath

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// wrongDisk is the fault of a path that works, and leads elsewhere.
type wrongDisk struct{ error }

func (w wrongDisk) ErrorTags() errtag.Set { return errtag.Of(w.error) }

// ErrOlder is the fault of a path that shows an older stamp than the disk has had.
var ErrOlder error = wrongDisk{errtag.OlderCopy.Errorf("it leads to an older copy of the disk")}

// An Age tells a disk from older copies of it.
type Age struct {
	// Stamp of the disk, and Sequence of its header.
	Stamp, Sequence uint64
}

// Compare is positive if a is the newer one.
func (a Age) Compare(b Age) int {
	return cmp.Or(cmp.Compare(a.Stamp, b.Stamp), cmp.Compare(a.Sequence, b.Sequence))
}

// A probe reads or writes one page of the private region over one path.
type probe struct {
	block.Request
	d    *Disk
	path *path
	sent time.Duration
	done func(page []byte, err error)
}

// probe writes page, or reads if that is nil.
func (d *Disk) probe(p *path, at int64, page []byte, done func(page []byte, err error)) {
	r := &probe{d: d, path: p, sent: d.c.Loop.Now(), done: done}
	r.Op, r.Offset, r.Length, r.Owner, r.Until = block.Read, at, ondisk.PageSize, r, &p.until
	if r.Data = d.c.Loop.Alloc(ondisk.PageSize); page != nil {
		r.Op, r.Flags = block.Write, block.FUA
		copy(r.Data, page)
	}
	d.submit(p, &r.Request)
}

// Completed implements [block.Owner].
func (r *probe) Completed(*block.Request) {
	d, p := r.d, r.path
	d.answered(p, &r.Request, r.sent)
	if p.phase == failed {
		r.Err = block.ErrGone
	}
	r.done(r.Data, r.Err)
	d.c.Loop.Free(r.Data)
	d.release(p)
	d.resume()
}

// check that a path works and leads to the disk.
func (d *Disk) check(p *path) {
	if p.inCheck || p.phase == failed || p.Disabled {
		return
	}
	p.inCheck, p.suspect = true, false
	p.checks++
	began, newest, strayed := d.c.Loop.Now(), d.stamps.newest, len(d.stamps.strays) > 0
	end := func(err error) {
		if p.inCheck = false; err != nil {
			d.fail(p, err)
		} else {
			p.passed, p.passedAt = p.checks, began
		}
		if d.elect(); p.suspect {
			d.check(p)
		}
		d.stamp()
	}
	d.readHeader(p, 0, func(h *ondisk.Header, err error) {
		if err != nil || p.phase == up {
			end(err)
			return
		}
		d.probe(p, ondisk.StampAddress, nil, func(page []byte, err error) {
			if p.seen = (Age{Sequence: h.GetSequence()}); err == nil {
				p.seen.Stamp = ondisk.DecodeStamp(page, d.c.ID)
			} else if newest == 0 && errors.Is(err, block.ErrIO) {
				err = nil // a bad sector there must not cost the disk
			}
			if err == nil {
				err = d.judge(p, newest, strayed)
			}
			end(err)
		})
	})
}

// readHeader takes the second copy if the first is damaged, or is being written.
func (d *Disk) readHeader(p *path, twin int, done func(*ondisk.Header, error)) {
	d.probe(p, ondisk.HeaderAddress(twin), nil, func(page []byte, err error) {
		var h *ondisk.Header
		if err == nil {
			if h, err = ondisk.DecodeHeader(page, twin); err != nil {
				err = wrongDisk{fmt.Errorf("its header %w", err)}
			}
		}
		switch {
		case err != nil && twin == 0 && !errors.Is(err, block.ErrGone):
			d.readHeader(p, 1, done)
		case err == nil && h.Disk != d.c.ID:
			done(nil, wrongDisk{fmt.Errorf("it leads to disk %v", h.Disk)})
		case err == nil && p.device.PresentSize() < h.GetSize():
			done(nil, &ondisk.TruncatedError{Header: h, Size: p.device.PresentSize(), Needed: h.GetSize()})
		default:
			done(h, err)
		}
	})
}

// judge a path by the stamp that it has shown, when the disk had newest: W2.
func (d *Disk) judge(p *path, newest uint64, strayed bool) error {
	d.stamps.highest = max(d.stamps.highest, p.seen.Stamp)
	switch {
	case p.phase != checking || p.Disabled:
	case p.seen.Stamp < newest && strayed:
		return errors.New("its stamp can't be checked while another path hangs")
	case p.seen.Stamp < newest:
		if d.c.CopySeen != nil {
			d.c.CopySeen(p.seen.Stamp)
		}
		return ErrOlder
	case p.needs == 0:
		p.needs = d.stamps.highest + 1
	case newest >= p.needs:
		d.admit(p)
	}
	return nil
}

// elect the newest candidate when no path is up to vouch for one. Those that have not answered get a moment.
func (d *Disk) elect() {
	if d.ended != nil || d.choose(nil) != nil {
		return
	}
	var best *path
	pending := false
	for _, p := range d.paths {
		switch {
		case !p.candidate():
			pending = pending || !p.Disabled && p.phase == checking
		case p.seen.Stamp >= d.stamps.newest && (best == nil || p.seen.Compare(best.seen) > 0):
			best = p
		}
	}
	switch {
	case best != nil && (!pending || d.c.Loop.Now()-d.lastUp >= hangAfter):
		d.learn(best.seen.Stamp)
		d.admit(best)
	case best == nil && !pending && d.ready != nil:
		d.end(d.noPath())
	}
}

// stamps are numbers that rise on the disk, and stand still on its copies.
type stamps struct {
	// newest is on the disk for certain. highest was seen on any path, or sent.
	newest, highest uint64
	at              time.Duration
	// due: a path has left. outdated: users have written since the last one.
	due, outdated, writing bool
	// failed: the last one was not written. refused: because another node has reserved the disk.
	failed, refused bool
	// strays are failed paths that may still write an earlier one.
	strays []*path
}

// learn that the disk has a stamp.
func (d *Disk) learn(stamp uint64) {
	d.stamps.newest = stamp
	if d.c.Stamped != nil {
		d.c.Stamped(stamp)
	}
}

// stamp the disk, if there is a reason.
func (d *Disk) stamp() {
	s, p, now := &d.stamps, d.choose(nil), d.c.Loop.Now()
	asked := slices.ContainsFunc(d.paths, func(o *path) bool { return o.candidate() && o.needs > s.newest })
	switch {
	case p == nil || d.ended != nil || s.writing || s.refused || s.failed && now-s.at < checkEvery:
		return
	case !asked && !s.due && !s.failed && (!s.outdated || now-s.at < stampEvery):
		return
	}
	s.writing, s.due, s.outdated, s.at = true, false, false, now
	end := func(err error) {
		gone := errors.Is(err, block.ErrGone)
		s.writing, s.failed, s.refused = false, err != nil && !gone, errors.Is(err, block.ErrFenced)
		if gone {
			s.due = true
			d.fail(p, err)
		}
		d.stamp()
	}
	// The header comes first, so that nothing is written to another disk. Another node may have raised the stamp.
	d.readHeader(p, 0, func(_ *ondisk.Header, err error) {
		if err != nil {
			d.fail(p, err)
			end(block.ErrGone)
			return
		}
		d.probe(p, ondisk.StampAddress, nil, func(page []byte, err error) {
			if errors.Is(err, block.ErrGone) {
				end(err)
				return
			}
			s.highest = max(s.highest, ondisk.DecodeStamp(page, d.c.ID)) + 1
			d.writeStamp(p, s.highest, end)
		})
	})
}

func (d *Disk) writeStamp(p *path, stamp uint64, done func(error)) {
	d.probe(p, ondisk.StampAddress, ondisk.EncodeStamp(d.c.ID, stamp), func(_ []byte, err error) {
		if errors.Is(err, block.ErrGone) {
			d.stamps.strays = append(d.stamps.strays, p)
		}
		if err == nil {
			d.learn(stamp)
			for _, o := range d.paths {
				if o.candidate() {
					o.suspect = true
					d.check(o)
				}
			}
		}
		done(err)
	})
}

// closedWithStamp repairs the stamp after a path was closed that may have put an earlier one back.
func (d *Disk) closedWithStamp(p *path) {
	if i := slices.Index(d.stamps.strays, p); i >= 0 {
		d.stamps.strays, d.stamps.due = slices.Delete(d.stamps.strays, i, i+1), true
		d.stamp()
	}
}
