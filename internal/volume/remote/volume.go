package remote

import (
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	// mostKept bytes of acknowledged writes are remembered before a flush is asked for, and twice as many before writes wait for it.
	mostKept = 8 << 20
	// mostRepeated pieces are on their way at a time.
	mostRepeated = 16
)

// A Volume is what a node has of a volume of the cluster: the master of its disk group serves it, and may be another one at
// any time. The way to the master is a device; what it answers with [block.ErrGone] or [block.ErrFenced] is
// asked again on the next way. All of it belongs to a loop.
type Volume struct {
	// Through: every change is durable before it is acknowledged, as others write there, too.
	Through bool
	// Standby: another node still writes there. Changes wait, with all that follows them, for a way without it.
	Standby bool

	loop block.Loop
	info block.Info
	// lost is called when a way has ended: another one is needed.
	lost func()

	way, next          block.Device // next is taken when nothing is on its way by the last one
	master, nextMaster uint64
	flying             []*trip // in the order in which they began
	free               *trip
	begun              uint64 // trips so far
	waiting, last      *block.Request
	cut                []*trip // ended without an answer
	kept               journal
	behind             bool  // the master may lack what is kept
	repeated           int   // entries of kept that have been sent to a master that is behind
	unrepeated         error // why that master could not write one of them
	stalled            bool  // the next request or way starts the repetition again
	early              int   // trips that others wait for
	flushing           bool
	unflushed, over    error
	closed             func()
}

// trip is a request as the way sees it.
type trip struct {
	block.Request
	volume *Volume
	of     *block.Request // nil: the volume's own
	number uint64
	early  bool
	covers uint64 // of a flush: what was kept before it
	next   *trip
}

// NewVolume that has no way yet: requests wait. lost is called within the loop whenever a way has ended.
func NewVolume(loop block.Loop, info block.Info, lost func()) *Volume {
	info.Ordered = true
	return &Volume{loop: loop, info: info, lost: lost}
}

// Info implements [block.Device].
func (v *Volume) Info() block.Info { return v.info }

// Resize tells of the volume's new size.
func (v *Volume) Resize(size int64) { v.info.Size = size }

// Go another way, to the master that has imported the group under an epoch. The former way has ended, or will
// answer what it has.
func (v *Volume) Go(way block.Device, epoch uint64) {
	v.way, v.next, v.nextMaster = nil, way, epoch
	v.proceed()
}

// Fail all requests, now and from now on.
func (v *Volume) Fail(err error) {
	if v.over == nil {
		v.over = err
	}
	v.way, v.next, v.kept = nil, nil, journal{}
	v.refuse(v.over)
}

// refuse the requests that wait.
func (v *Volume) refuse(err error) {
	for _, t := range v.cut {
		v.loop.Complete(t.of, err)
		v.release(t)
	}
	v.cut = nil
	for r := v.waiting; r != nil; {
		next := r.Next
		r.Next = nil
		v.loop.Complete(r, err)
		r = next
	}
	v.waiting, v.last = nil, nil
}

// Close fails what is asked, and calls done once nothing is on its way.
func (v *Volume) Close(done func()) {
	v.Fail(block.ErrGone)
	if v.closed = done; len(v.flying) == 0 {
		v.closed = nil
		done()
	}
}

// Submit implements [block.Device].
func (v *Volume) Submit(r *block.Request) {
	if v.over != nil {
		v.loop.Complete(r, v.over)
		return
	}
	r.Next = nil
	if v.last == nil {
		v.waiting = r
	} else {
		v.last.Next = r
	}
	v.last, v.stalled = r, false
	v.proceed()
}

func changes(r *block.Request) bool { return r.Op == block.Write || r.Op == block.Zero }

// blocked: a change waits for those that it overlaps, so that the order in which they were done is known.
func (v *Volume) blocked(r *block.Request) bool {
	return changes(r) && slices.ContainsFunc(v.flying, func(t *trip) bool { return changes(&t.Request) && t.Offset < r.End() && r.Offset < t.End() })
}

// proceed with all that can be asked now.
func (v *Volume) proceed() {
	if v.way == nil && v.next != nil && len(v.flying) == 0 {
		v.way, v.next = v.next, nil
		if v.behind = v.behind || v.master != v.nextMaster; v.behind {
			v.repeated, v.unrepeated, v.stalled = 0, nil, false
			v.kept.newest()
		}
		v.master = v.nextMaster
		slices.SortFunc(v.cut, func(a, b *trip) int { return int(int64(a.number - b.number)) })
	}
	if v.way == nil || !v.repeat() || !v.again() {
		return
	}
	for r := v.waiting; r != nil && !v.blocked(r) && !(changes(r) && v.kept.size > 2*mostKept); r = v.waiting {
		if v.Standby && changes(r) {
			return
		}
		if v.waiting = r.Next; v.waiting == nil {
			v.last = nil
		}
		r.Next = nil
		if r.Op == block.Flush && (v.unflushed != nil || v.Standby) {
			v.loop.Complete(r, v.unflushed)
			v.unflushed = nil
			continue
		}
		v.start(v.trip(r, r), false)
	}
	if v.kept.size > mostKept && !v.flushing {
		v.flushing = true
		v.start(v.trip(nil, &block.Request{Op: block.Flush}), false)
	}
}

// repeat to a master that is behind what the last one had acknowledged; true: that is done. While the master's disks
// can't take it, every request fails: none may see the volume without these writes.
func (v *Volume) repeat() bool {
	if !v.behind {
		return true
	}
	if v.unrepeated != nil && v.early == 0 {
		v.refuse(v.unrepeated)
		v.repeated, v.unrepeated, v.stalled = 0, nil, true
	}
	if v.unrepeated != nil || v.stalled {
		return false
	}
	for v.repeated < len(v.kept.entries) && len(v.flying) < mostRepeated {
		e := v.kept.entries[v.repeated]
		r := &block.Request{Op: block.Zero, Flags: e.flags, Offset: e.offset, Length: e.length}
		if v.blocked(r) {
			return false
		}
		if e.data != nil {
			r.Op, r.Data = block.Write, v.loop.Alloc(len(e.data))
			copy(r.Data, e.data)
		}
		v.repeated++
		v.start(v.trip(nil, r), true)
	}
	v.behind = v.repeated < len(v.kept.entries) || v.early > 0
	return !v.behind
}

// again asks what has got no answer: changes first, as somebody may have read them already; true: they are done.
func (v *Volume) again() bool {
	for len(v.cut) > 0 {
		i := slices.IndexFunc(v.cut, func(t *trip) bool { return changes(t.of) })
		if i < 0 {
			break
		}
		if v.blocked(v.cut[i].of) {
			return false
		}
		r := v.cut[i].of
		v.release(v.cut[i])
		v.cut = slices.Delete(v.cut, i, i+1)
		v.start(v.trip(r, r), true)
	}
	if v.early > 0 {
		return false
	}
	for _, t := range slices.Backward(v.cut) {
		if t.of.Next = v.waiting; v.last == nil {
			v.last = t.of
		}
		v.waiting = t.of
		v.release(t)
	}
	v.cut = v.cut[:0]
	return true
}

// trip of a request: r as it is asked, for an owner's request or none.
func (v *Volume) trip(of, r *block.Request) *trip {
	t := v.free
	if t == nil {
		t = &trip{volume: v}
	} else {
		v.free = t.next
	}
	v.begun++
	t.of, t.next, t.number, t.covers = of, nil, v.begun, v.kept.end
	t.Request = block.Request{Op: r.Op, Flags: r.Flags, Offset: r.Offset, Length: r.Length, Data: r.Data, Extents: r.Extents, Owner: t}
	if v.Through && changes(r) {
		t.Flags |= block.FUA
	}
	return t
}

func (v *Volume) start(t *trip, early bool) {
	if t.early = early; early {
		v.early++
	}
	v.flying = append(v.flying, t)
	v.way.Submit(&t.Request)
}

func (v *Volume) release(t *trip) {
	t.Request, t.of = block.Request{}, nil
	t.next, v.free = v.free, t
}

// Completed implements [block.Owner].
func (t *trip) Completed(*block.Request) {
	v, r, err := t.volume, t.of, t.Err
	i := slices.Index(v.flying, t)
	v.flying = slices.Delete(v.flying, i, i+1)
	if t.early {
		v.early--
	}
	over := errors.Is(err, block.ErrGone) || errors.Is(err, block.ErrFenced)
	if over && v.way != nil {
		v.way = nil
		v.lost()
	}
	switch {
	case r != nil && v.over != nil:
		v.loop.Complete(r, v.over)
	case r != nil && over:
		v.cut = append(v.cut, t)
		v.proceed()
		return
	case r != nil:
		r.Extents = t.Extents
		switch {
		case err != nil:
		case changes(r) && (t.Flags&block.FUA == 0 || len(v.kept.entries) > 0): // what is durable must not be overtaken by what is repeated
			v.kept.add(r)
		case r.Op == block.Flush:
			v.kept.forget(t.covers)
		}
		v.loop.Complete(r, err)
	case t.Op == block.Flush:
		if v.flushing = false; err == nil {
			v.kept.forget(t.covers)
		} else if !over {
			v.unflushed = err // the owner's next flush tells
		}
	default:
		if t.Op == block.Write {
			v.loop.Free(t.Data)
		}
		switch {
		case err == nil, over:
		case !v.Standby && (errors.Is(err, block.ErrIO) || errors.Is(err, block.ErrNoSpace)):
			v.unrepeated = err
		default:
			v.Fail(err) // another node may write there now, and a later try would undo its writes
		}
	}
	v.release(t)
	if done := v.closed; done != nil && len(v.flying) == 0 {
		v.closed = nil
		done()
		return
	}
	v.proceed()
}
