package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// roundUnits of the log are applied together. A shorter round waits for gather, so that it may grow.
	roundUnits = 4
	roundDelay = 200 * time.Millisecond
	// boundUnits is how far a member lets its volumes go with one write of the header.
	boundUnits = 32
	// appliedAtOnce writes are on their way to the volumes.
	appliedAtOnce = 32
)

var (
	errInterrupted = errors.New("the round is no longer due")
	errUnserved    = errors.New("is not served")
)

// An applier is the part of a replica that brings the log to the volumes.
type applier struct {
	// applying is true during a round, and while the bound is raised or a mended block is written. A caller that has
	// raised applyPauses waits for it to be false.
	applying bool
	// atMessage is true while the volumes stand still at an in-band message.
	atMessage bool
	// roundBegan is when the present round began, or 0 between rounds.
	roundBegan time.Duration
	// applyWaiters counts the callers that wait for the volumes. Rounds do not wait for roundDelay while there are any.
	applyWaiters int
	// draining counts the callers that need the whole log applied. The volumes stop at no message while there are any.
	draining int
	// applyError says why the volumes can't be written. It is empty while they can.
	applyError string
	// need is the work that the replica has asked of the volume manager, or nil.
	need *need
	// roomNeeded is how many bytes wait to be overwritten until the kept snapshots have room for them, or 0.
	roomNeeded int64
	// frozen is the message that keeps the volumes still until its application unfreezes them, or nil.
	frozen *message
}

// applicable is the offset up to which batches may be applied, once they are durable here: L5.
func (r *replica) applicable() int64 {
	switch repair := r.header.Repair; {
	case repair != nil && (repair.Until == 0 || repair.Reverting):
		return r.applied.offset
	case r.primary() || r.table.Leaving:
		return r.written
	}
	return min(r.primaryDurable, r.written)
}

// doneLeaving reports whether a member that is leaving has nothing more for its volumes.
func (r *replica) doneLeaving() bool {
	return r.session == nil && len(r.queue)+len(r.notes) == 0 && r.copying.volume == nil &&
		r.written == r.head.offset && r.header.Applied.Offset >= r.applicable()
}

func (r *replica) keepApplying() {
	due := func() bool {
		return len(r.batches) > 0 && r.batches[0].end.offset <= r.applicable() && r.applyPauses == 0 &&
			r.wantedConfig() == nil && !r.table.Abandoned && r.batches[0].end.offset <= r.applyLimit()
	}
	pressing := func() bool {
		return !due() || r.applyWaiters+r.draining > 0 || r.table.Leaving || !r.usable() || r.batches[0].note != nil ||
			r.applicable()-r.applied.offset >= min(roundUnits*r.unit, r.ring().Size/4) || len(r.configs) > 0
	}
	if r.hasWriteFailure() && !r.writeFailure.ofLog {
		r.waitFor(r.writeFailure.pause, func() bool { return !r.hasWriteFailure() })
	}
	for r.wait(due) {
		r.waitFor(roundDelay, pressing)
		if !due() || !r.makeDurable(r.applicable()) { // L2
			continue
		}
		if !due() { // the flush has let other fibers run
			continue
		}
		if r.header.Bound <= r.applied.offset {
			r.raiseBound()
			continue
		}
		round := r.nextRound()
		switch err := r.applyRound(round); {
		case r.closing() || errors.Is(err, errInterrupted):
		case errors.Is(err, errUnserved) && r.Loop.Now()-r.began < logWaitTimeout: // tables come in any order
			r.waitFor(tick/5, never)
		case err != nil:
			if r.applyError == "" {
				r.announce("replica.failed", "%v", err)
			}
			r.applyError = err.Error()
			r.waitFor(retry, never)
		default:
			for _, b := range round {
				r.applied = b.end
				r.removeBatch(b)
			}
			r.applyError = ""
			r.inherited = min(r.inherited, r.head.offset-r.applied.offset)
		}
	}
}

// raiseBound notes how far the volumes may get. After a crash a member then knows where they are consistent, and takes
// no damaged batch that they have for a torn one.
func (r *replica) raiseBound() {
	bound := r.applied.offset
	limit := min(r.applicable(), r.durable)
	for _, b := range r.batches {
		if b.end.offset > limit || b.from-r.applied.offset >= boundUnits*r.unit {
			break
		}
		bound = b.end.offset
		if b.note.GetMessage() != nil {
			break
		}
	}
	r.applying = true
	r.save(func(h *replicapb.Header) { h.Bound = max(h.Bound, bound) })
	r.applying = false
}

// nextRound returns durable batches that may be applied at once: writes, or one note.
func (r *replica) nextRound() (round []*batch) {
	limit := min(r.durable, r.applied.offset+roundUnits*r.unit, r.applyLimit(), r.header.Bound)
	for _, b := range r.batches {
		if b.end.offset > limit || len(round) > 0 && b.note != nil {
			break
		}
		round = append(round, b)
		if b.note != nil {
			break
		}
	}
	return round
}

// A change is an entry with its data.
type change struct {
	*entry
	to   *Volume
	data []byte
}

func (r *replica) applyRound(round []*batch) error {
	if len(round) == 0 {
		return errInterrupted
	}
	if r.isBunker() {
		return nil
	}
	if round[0].note != nil {
		r.stopAt(round[0])
		return nil
	}
	size := round[len(round)-1].end.offset - round[0].from
	for _, b := range round {
		for _, e := range b.entries {
			if e.flags&flagZero != 0 {
				size += int64(e.length)
			}
		}
	}
	same := func() bool {
		return len(r.batches) > 0 && r.batches[0] == round[0] && r.applicable() > round[0].from && !r.table.Abandoned
	}
	if !r.usable() && !r.awaitRoom(size, same) { // L9
		return errInterrupted
	}
	if !r.wait(func() bool { return r.applyPauses == 0 }) || !same() {
		return errInterrupted
	}
	r.checkRound(round)
	r.applying = true
	r.roundBegan = r.Loop.Now()
	defer func() {
		r.applying = false
		r.roundBegan = 0
	}()
	changes, release, err := r.load(round)
	defer release()
	for _, wave := range waves(changes) {
		if err == nil && !r.closing() {
			err = r.writeWave(wave)
		}
	}
	return err
}

// load the writes of a round, in their order. One that a later one repeats exactly is left out.
func (r *replica) load(round []*batch) (changes []change, release func(), _ error) {
	var pinned []*batch
	var buffer []byte
	release = func() {
		for _, b := range pinned {
			r.release(b)
		}
		if buffer != nil {
			r.Loop.Free(buffer)
		}
	}
	from, to := round[0].from, round[0].from
	for _, b := range round {
		if b.data == nil {
			to = b.end.offset
		} else {
			b.users++
			pinned = append(pinned, b)
		}
	}
	if to > from {
		buffer = r.Loop.Alloc(int(to - from))
		if err := r.readChosen(from, buffer); err != nil {
			return nil, release, fmt.Errorf("the log can't be read: %w", err)
		}
	}
	type extent struct {
		volume, length uint32
		offset         int64
	}
	seen := make(map[extent]bool, len(round))
	for _, b := range slices.Backward(round) {
		data := b.data
		if b.from < to {
			data = buffer[b.from-from:]
		}
		for i := len(b.entries) - 1; i >= 0; i-- {
			c := change{entry: &b.entries[i], to: r.volume(b.entries[i].volume)}
			if c.flags&flagZero == 0 {
				c.data = c.in(data)
				if b.from < to && checksum(0, c.data) != c.sum {
					r.fail(fmt.Errorf("the log is damaged at offset %d", b.from)) // recovery finds out what is left
					return nil, release, r.failure
				}
			}
			switch at := (extent{c.volume, c.length, c.offset}); {
			case seen[at]:
			case c.to != nil && c.to.has(c.offset, int64(c.length)):
				seen[at], changes = true, append(changes, c)
			case !r.dropped(c.volume):
				return nil, release, fmt.Errorf("volume %s %w", volumeIn(b.end.config, c.volume).GetName(), errUnserved)
			}
		}
	}
	slices.Reverse(changes)
	return changes, release, nil
}

// dropped reports whether the volume was never created here, and never will be.
func (r *replica) dropped(number uint32) bool {
	bound := func(v *Volume) bool { return v.number() == number }
	return volumeIn(r.table.Config, number) == nil && !slices.ContainsFunc(r.bound, bound) &&
		volumeIn(r.head.config, number) == nil && volumeIn(r.header.Applied.Config, number) == nil
}

// nextWave takes changes up to the first that overlaps another, and sorts them by place: L1.
func nextWave(changes []change) (wave, rest []change) {
	for n, c := range changes {
		i, _ := slices.BinarySearchFunc(wave, c, byPlace)
		if i > 0 && wave[i-1].reaches(c) || i < len(wave) && c.reaches(wave[i]) {
			return wave, changes[n:]
		}
		wave = slices.Insert(wave, i, c)
	}
	return wave, nil
}

// waves divides changes into lists that may be written at once. Usually one sort shows that they are one.
func waves(changes []change) (all [][]change) {
	sorted := slices.Clone(changes)
	slices.SortFunc(sorted, byPlace)
	overlaps := false
	for i := 1; i < len(sorted); i++ {
		overlaps = overlaps || sorted[i-1].reaches(sorted[i])
	}
	if !overlaps {
		return append(all, sorted)
	}
	for len(changes) > 0 {
		var wave []change
		wave, changes = nextWave(changes)
		all = append(all, wave)
	}
	return all
}

func byPlace(a, b change) int {
	if a.volume != b.volume {
		return cmp.Compare(a.volume, b.volume)
	}
	return cmp.Compare(a.offset, b.offset)
}

// reaches reports whether a change overlaps one that does not begin before it.
func (c change) reaches(next change) bool { return c.volume == next.volume && c.end() > next.offset }

func (r *replica) writeWave(wave []change) (first error) {
	t := transfer{host: r.Host}
	requests := make([]block.Request, len(wave))
	for i, c := range wave {
		q := &requests[i]
		*q = (block.Request{Op: block.Write, Offset: c.offset, Length: int64(c.length),
			Data: c.data})
		if c.data == nil {
			q.Op = block.Zero
			if c.flags&flagUnmap != 0 {
				q.Flags = block.Unmap
			}
		}
		t.submit(c.to.below, q)
		if t.left == appliedAtOnce {
			_ = t.drain(appliedAtOnce / 2) // each request has its own error
		}
	}
	_ = t.drain(0)
	for i, c := range wave {
		if errors.Is(requests[i].Err, block.ErrIO) && r.writeAround(c.to, &requests[i]) {
			requests[i].Err = nil
		}
	}
	for _, c := range wave {
		c.to.writeErr = nil
	}
	for i, c := range wave {
		if err := requests[i].Err; err != nil {
			c.to.writeErr = err
			first = cmp.Or(first, fmt.Errorf("volume %s can't be written: %w", c.to.table.Name, err))
		} else {
			c.to.dirty = true
			r.overwritten(c.to, c.offset, c.end())
		}
	}
	return first
}
