package snapshot

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const (
	// pending is the value of a region in the plan that is not copied yet.
	pending = 1
	// copiers work on one step of a fill.
	copiers = 4
)

// fill copies the regions of its plan from another volume. Until then users read there, and their writes wait (S9).
type fill struct {
	source *source
	// id names the fill whose plan is durable. Users are held while the table wants another one.
	id uint64
	// plan has the value pending for each region that is not copied yet.
	plan regions
	// left counts the regions that have not durably left the plan.
	left int64
	// copied counts the bytes that the steps have set out to copy, which the rate limits.
	copied int64
	// cursor is the region at which the background copy goes on.
	cursor int64
	// waiting has the writes of users that wait for their regions to be copied (S9).
	waiting []*op
	// err is the outcome of the last step.
	err error
	// failed names the fill to which err belongs.
	failed uint64
}

// planned reports whether the plan is that of the table's fill, if there is one.
func (f *fill) planned() bool {
	wanted := f.source.wanted.Fill
	return wanted == nil || wanted.Id == f.id
}

func (f *fill) active() bool { return f.left > 0 && f.source.wanted.Fill.GetId() == f.id }

func (f *fill) failure() error {
	if f.failed != f.source.wanted.Fill.GetId() {
		return nil
	}
	return f.err
}

func (f *fill) load() error {
	h := &f.source.header
	if h.Fill == 0 || h.Fill != f.source.wanted.Fill.GetId() {
		return nil
	}
	// Neither guess is safe for a damaged plan: one loses the restore, the other what users have written since.
	if err := f.plan.read(f.plan.count(h.FillLength), pending); err != nil {
		return err
	}
	f.id, f.left = h.Fill, f.count()
	return nil
}

func (f *fill) count() (n int64) {
	for _, value := range f.plan.values {
		n += int64(value & pending)
	}
	return n
}

// work for as long as the source lives.
func (f *fill) work() {
	s := f.source
	urgent := func() bool { return s.closing() || !f.planned() || len(f.waiting) > 0 }
	for next := time.Duration(0); ; {
		s.Until(func() bool { return urgent() || f.active() && !s.wanted.Fill.Paused && !s.log.unthrottled })
		if wanted := s.wanted; next > s.Loop.Now() && wanted.Fill.GetRate() > 0 {
			s.Within(next-s.Loop.Now(), func() bool { return urgent() || wanted != s.wanted })
		}
		wanted := s.wanted.Fill
		begun := s.Loop.Now()
		copied := f.copied
		var err error
		switch {
		case s.closing():
			f.release(len(f.waiting), cmp.Or(s.closed, block.ErrGone))
			return
		case !f.planned():
			f.release(len(f.waiting), nil)
			err = f.makePlan(wanted)
		case !f.active():
			f.release(len(f.waiting), nil)
		case len(f.waiting) > 0:
			n := len(f.waiting)
			err = f.copy(wanted.From, f.demanded())
			f.release(n, err)
		case !wanted.Paused:
			err = f.copy(wanted.From, f.upcoming(wanted.From, wanted.Rate))
			if wanted.Rate > 0 {
				next = begun + time.Duration(float64(f.copied-copied)/float64(wanted.Rate)*1e9)
			}
		}
		if (err == nil) != (f.err == nil) || err == nil && f.left == 0 {
			s.needsReconcile = true
			s.Changed(s.volume.id)
		}
		f.err, f.failed = err, wanted.GetId()
		s.admit()
		if err != nil {
			s.Within(retry, func() bool { return s.closing() || len(f.waiting) > 0 })
		}
	}
}

// release the first n writes that wait.
func (f *fill) release(n int, err error) {
	for _, o := range f.waiting[:n] {
		if err != nil && f.appendPlanned(nil, o.user) != nil {
			o.end(err)
		} else {
			o.begin()
		}
	}
	f.waiting = slices.Delete(f.waiting, 0, n)
}

// makePlan while users are held. A crash before the header names it has it made again.
func (f *fill) makePlan(wanted *tablepb.Fill) error {
	s, h := f.source, &f.source.header
	s.awaitBypassed()
	s.Until(func() bool { return s.active == 0 })
	f.id = 0
	f.left = 0
	f.cursor = 0
	for _, m := range s.moments {
		m.Spared = false
	}
	if h.Fill != wanted.Id { // else only the header is still to be written
		// An earlier write that went home unsaved would change what a restore has yet to read.
		if err := s.drainLog(); err != nil {
			return err
		}
		length, err := f.measure(wanted.From)
		if err != nil {
			return err
		}
		f.plan.reset(length)
		f.plan.extend(length)
		if err := cmp.Or(f.differences(wanted, length), s.cover(s.volume.length())); err != nil {
			return err
		}
		s.eachMendable(wanted.From, length, func(from, to int64) { f.plan.raise(from, to, pending) })
		for r := range int64(len(f.plan.values)) {
			if f.plan.get(r) == pending && s.tracking {
				s.changes.raise(r<<f.plan.shift, (r+1)<<f.plan.shift, h.Current)
			}
		}
		if err := cmp.Or(f.plan.write(), s.changes.write()); err != nil {
			return err
		}
		if named(s.wanted, wanted.Id) != nil {
			if _, err := s.add(wanted.Id, false); err != nil {
				return err
			}
		}
		h.Fill = wanted.Id
		h.FillLength = length
		h.FillShift = f.plan.shift
		h.FillTotal = min(f.count()<<f.plan.shift, length)
		s.edits++
	}
	if err := s.writeHeader(); err != nil {
		return err
	}
	return f.load()
}

// measure how much a fill covers, and make what it copies durable.
func (f *fill) measure(from *tablepb.Point) (int64, error) {
	s := f.source
	if from == nil {
		return 0, nil
	}
	v, err := s.volume.await(from.Volume)
	switch {
	case err != nil:
		return 0, err
	case from.Moment == 0:
		return min(v.length()/page*page, s.volume.length()), s.flush(f.deviceOf(v))
	case v.source.moment(from.Moment) == nil:
		return 0, unknown.err()
	}
	return min(v.source.moment(from.Moment).Length, s.volume.length()), nil
}

func (f *fill) deviceOf(v *Volume) device {
	if v == f.source.volume {
		return f.source.inner
	}
	return v.submit
}

// differences puts into the plan what has changed since any of the points.
func (f *fill) differences(wanted *tablepb.Fill, length int64) error {
	s, since := f.source, wanted.Since
	known := func() bool {
		return !slices.ContainsFunc(since, func(p *tablepb.Point) bool { return !s.ready(p.Volume) })
	}
	if len(since) == 0 || !s.Within(cachePatience, known) { // users are held, and copying too much does no harm
		f.plan.raise(0, length, pending)
		return nil
	}
	for _, p := range since {
		v, err := f.source.volume.await(p.Volume)
		if err != nil {
			return err
		}
		add := func(from, to int64) bool { f.plan.raise(from, to, pending); return true }
		if err := v.changes(p.Moment, Range{}, 0, length, add); err != nil {
			return err
		}
	}
	return nil
}

// eachMendable tells the lost blocks that a copy from an original would mend. No change map names them. A view of this
// volume, or the volume itself, has lost the same blocks.
func (s *source) eachMendable(original *tablepb.Point, length int64, add func(from, to int64)) {
	v := s.served(original.GetVolume())
	if v == nil || v == s.volume || v.view != nil && original.Moment == 0 || s.volume.EachDamaged == nil {
		return
	}
	s.volume.EachDamaged(func(offset int64) {
		if offset < length {
			add(offset, min(offset+page, length))
		}
	})
}

// appendPlanned appends the regions of a request that have not durably left the plan.
func (f *fill) appendPlanned(regions []int64, r *block.Request) []int64 {
	for i, end := f.plan.span(r.Offset, r.End()); i < end; i++ {
		if f.plan.values[i] != 0 {
			regions = append(regions, i)
		}
	}
	return regions
}

func (f *fill) demanded() (regions []int64) {
	for _, o := range f.waiting {
		regions = f.appendPlanned(regions, o.user)
	}
	slices.Sort(regions)
	return slices.Compact(regions)
}

// upcoming regions for one step. The cursor goes round, so that a bad block holds up no others.
func (f *fill) upcoming(from *tablepb.Point, rate int64) (regions []int64) {
	most := int64(f.source.Memory / 8)
	if rate > 0 {
		most = min(most, rate/10)
	}
	holes, bytes := f.holesAhead(from), int64(0)
	for range f.plan.values {
		if f.plan.values[f.cursor] != 0 {
			regions = append(regions, f.cursor)
			bytes += holes.Gaps(f.cursor<<f.plan.shift, (f.cursor+1)<<f.plan.shift).Bytes()
		}
		f.cursor = (f.cursor + 1) % int64(len(f.plan.values))
		if bytes >= max(most, 1) {
			break
		}
	}
	return regions
}

// copy regions, and take them out of the plan. One with a bad block keeps no others in there.
func (f *fill) copy(from *tablepb.Point, regions []int64) error {
	err := f.copyAll(from, regions)
	if half := len(regions) / 2; half > 0 && errors.Is(err, block.ErrIO) && !errors.Is(err, ErrBroken) {
		return cmp.Or(f.copy(from, regions[:half]), f.copy(from, regions[half:]))
	}
	return err
}

func (f *fill) copyAll(from *tablepb.Point, regions []int64) error {
	s := f.source
	size := int64(min(longest, s.Memory/16)) / page * page
	var pieces []Range
	for _, r := range f.withoutCommonHoles(from, f.rangesToCopy(from, regions)) {
		end := r.Offset + r.Length
		for at := r.Offset; at < end; at += size {
			pieces = join(pieces, at, min(at+size, end), size)
		}
		f.copied += r.Length
	}
	copier := func(int) (err error) {
		for err == nil && len(pieces) > 0 {
			piece := pieces[0]
			pieces = pieces[1:]
			err = f.copyPiece(from, piece)
		}
		return err
	}
	err := s.durably(func() error { return s.Together(copiers, copier) }, func() error { return s.flush(s.inner) })
	if err != nil {
		return err
	}
	if f.rewrites(from) { // the mirrors see only what goes home
		if err := s.drainLog(); err != nil {
			return err
		}
	}
	// After an error earlier regions may be volatile, too: this write makes them all durable.
	for _, r := range regions {
		if f.plan.get(r) == pending {
			f.plan.put(r, 0)
		}
	}
	done := int64(len(f.plan.changes))
	if err := f.plan.write(); err != nil {
		return err
	}
	f.left -= done
	return nil
}

// rangesToCopy of some regions. A restore from a view of this source leaves out what the view reads at home anyway.
func (f *fill) rangesToCopy(from *tablepb.Point, regions []int64) []Range {
	s := f.source
	v := s.served(from.Volume)
	isOwnView := from.Moment == 0 && v != nil && v.parent() == s && v.logEmpty()
	var whole, unwritten []Range
	for _, r := range slices.Sorted(slices.Values(regions)) {
		at, end := r<<f.plan.shift, min((r+1)<<f.plan.shift, s.header.FillLength)
		if isOwnView && s.writtenToView(v.view.Moment, at, end-at) == (changeRun{end - at, false}) {
			unwritten = join(unwritten, at, end, math.MaxInt64)
		} else {
			whole = join(whole, at, end, math.MaxInt64)
		}
	}
	if len(unwritten) == 0 {
		return whole
	}
	return append(whole, s.narrowAll(s.moment(v.view.Moment), unwritten)...)
}

// rewrites reports whether the volume is filled from itself, so that its mirrors note the regions as written.
func (f *fill) rewrites(from *tablepb.Point) bool {
	return from.Moment == 0 && bytes.Equal(from.Volume, f.source.volume.id[:])
}

// compares reports whether the fill leaves out blocks that are right already. Writing them would take space in the
// cache, and in the regions that a refresh copies they are most. A fill from the volume itself is meant to write them.
func (f *fill) compares(from *tablepb.Point) bool {
	s := f.source
	return (s.saving || s.volume.view != nil || len(s.wanted.Fill.GetSince()) > 0) && !f.rewrites(from)
}

func (f *fill) copyPiece(from *tablepb.Point, piece Range) error {
	s := f.source
	both := s.Loop.Alloc(2 * int(piece.Length))
	defer s.Loop.Free(both)
	b, old := both[:piece.Length], both[piece.Length:]
	if err := f.readFrom(from, b, piece.Offset); err != nil {
		return err
	}
	compare := f.compares(from) && s.read(s.inner, old, piece.Offset) == nil
	empty := bytes.Count(b, []byte{0}) == len(b)
	var t transfer
	for i := range piece.Length / page {
		switch at := piece.Offset + i*page; {
		case compare && bytes.Equal(pageOf(b, i), pageOf(old, i)):
		case empty:
			t.add(part{block.Zero, block.Unmap, at, page, nil})
		default:
			t.write(pageOf(b, i), at, 0)
		}
	}
	return s.run(s.inner, &t)
}

func (f *fill) readFrom(from *tablepb.Point, b []byte, at int64) error {
	s := f.source
	if from.Moment != 0 {
		w := &view{Point: from, volume: s.volume, asTaken: true}
		return cmp.Or(w.read(b, at), w.intact(s))
	}
	v, err := s.volume.await(from.Volume)
	if err != nil {
		return err
	}
	return cmp.Or(s.read(f.deviceOf(v), b, at), v.view.intact(s))
}

// intercept a user's request, if the plan concerns it.
func (f *fill) intercept(o *op) bool {
	s, r := f.source, o.user
	switch {
	case r.Op == block.Flush:
		return false
	case errors.Is(f.failure(), ErrBroken):
		o.end(f.err)
	case f.appendPlanned(nil, r) == nil:
		return false
	case r.Op == block.Status:
		from := s.wanted.Fill.From
		s.Spawn(func() { o.end(f.status(from, r)) })
	case r.Op == block.Read:
		from := s.wanted.Fill.From
		s.Spawn(func() { o.end(s.readPages(r, func(b []byte, at int64) error { return f.read(from, b, at) })) })
	case r.Flags&block.Fast != 0:
		o.end(block.ErrNotFast)
	default:
		f.waiting = append(f.waiting, o)
		s.Wake()
	}
	return true
}

// read pages for a user. What was read from the other volume counts only if it is still not copied.
func (f *fill) read(from *tablepb.Point, b []byte, at int64) error {
	s := f.source
	for len(b) > 0 {
		n, there := f.run(at, int64(len(b)))
		var err error
		if there {
			err = f.readFrom(from, b[:n], at)
			if still, there := f.run(at, n); !there || still < n {
				continue
			}
		} else {
			err = s.read(s.inner, b[:n], at)
		}
		if err != nil {
			return err
		}
		b, at = b[n:], at+n
	}
	return nil
}

// run is how many bytes from an offset on are all pending, or all not.
func (f *fill) run(at, most int64) (n int64, isPending bool) {
	is := func(at int64) bool { return at < f.source.header.FillLength && f.plan.get(at>>f.plan.shift) == pending }
	for n < most && is(at+n) == is(at) {
		n += page
	}
	return n, is(at)
}
