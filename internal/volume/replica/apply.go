package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/rounds"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// roundDelay is how long a short round waits, so that it may grow.
	roundDelay = 200 * time.Millisecond
	// boundUnits is how far a member lets its volumes go with one write of the header.
	boundUnits = 32
)

var errInterrupted = errors.New("the round is no longer due")

// An applier is the part of a replica that brings the log to the volumes.
type applier struct {
	// applying is true during a round, and while the bound is raised or a mended block is written. A caller that has
	// raised applyPauses waits for it to be false.
	applying bool
	// roundBegan is when the present round began, or 0 between rounds.
	roundBegan time.Duration
	// applyWaiters counts the callers that wait for the volumes. Rounds do not wait for roundDelay while there are any.
	applyWaiters int
	// draining counts the callers that need the whole log applied. The volumes stop at no message while there are any.
	draining int
	// applyError says why the volumes can't be written. It is empty while they can.
	applyError string
}

// applicable is the offset up to which batches may be applied, once they are durable here: L5.
func (r *replica) applicable() int64 {
	switch repair := r.Header().Repair; {
	case repair != nil && (repair.Until == 0 || repair.Reverting):
		return r.Applied().Offset
	case r.primary() || r.table.Leaving:
		return r.Written()
	}
	return min(r.primaryDurable, r.Written())
}

// doneLeaving reports whether a member that is leaving has nothing more for its volumes.
func (r *replica) doneLeaving() bool {
	return r.session == nil && len(r.queue)+len(r.notes) == 0 && r.copier.Copying().Volume == nil &&
		r.Written() == r.Head().Offset && r.Header().Applied.Offset >= r.applicable()
}

func (r *replica) keepApplying() {
	due := func() bool {
		return len(r.Batches()) > 0 && r.Batches()[0].End.Offset <= r.applicable() && r.applyPauses == 0 &&
			r.wantedConfig() == nil && !r.table.Abandoned && r.Batches()[0].End.Offset <= r.mender.ApplyLimit()
	}
	pressing := func() bool {
		return !due() || r.applyWaiters+r.draining > 0 || r.table.Leaving || !r.usable() ||
			r.Batches()[0].Note != nil ||
			r.applicable()-r.Applied().Offset >= min(rounds.Units*r.unit, r.Ring().Size/4) || len(r.Configs()) > 0
	}
	r.failedWrite.AwaitRetry()
	for r.wait(due) {
		r.waitFor(roundDelay, pressing)
		if !due() || !r.MakeDurable(r.applicable()) { // L2
			continue
		}
		if !due() { // the flush has let other fibers run
			continue
		}
		if r.Header().Bound <= r.Applied().Offset {
			r.raiseBound()
			continue
		}
		round := r.rounds.Next()
		switch err := r.applyRound(round); {
		case r.closing() || errors.Is(err, errInterrupted):
		case errors.Is(err, rounds.ErrUnserved) && r.Loop.Now()-r.began < logWaitTimeout: // tables come in any order
			r.waitFor(tick/5, parts.Never)
		case err != nil:
			if r.applyError == "" {
				r.announce("replica.failed", "%v", err)
			}
			r.applyError = err.Error()
			r.waitFor(retry, parts.Never)
		default:
			r.NoteApplied(round)
			r.applyError = ""
			r.inherited = min(r.inherited, r.Head().Offset-r.Applied().Offset)
		}
	}
}

// raiseBound notes how far the volumes may get. After a crash a member then knows where they are consistent, and takes
// no damaged batch that they have for a torn one.
func (r *replica) raiseBound() {
	bound := r.Applied().Offset
	limit := min(r.applicable(), r.Durable())
	for _, b := range r.Batches() {
		if b.End.Offset > limit || b.From-r.Applied().Offset >= boundUnits*r.unit {
			break
		}
		bound = b.End.Offset
		if b.Note.GetMessage() != nil {
			break
		}
	}
	r.applying = true
	r.save(func(h *replicapb.Header) { h.Bound = max(h.Bound, bound) })
	r.applying = false
}

func (r *replica) applyRound(round []*logformat.Batch) error {
	if len(round) == 0 {
		return errInterrupted
	}
	if r.isBunker() {
		return nil
	}
	if round[0].Note != nil {
		r.messages.StopAt(round[0])
		return nil
	}
	size := round[len(round)-1].End.Offset - round[0].From
	for _, b := range round {
		for _, e := range b.Entries {
			if e.Flags&logformat.FlagZero != 0 {
				size += int64(e.Length)
			}
		}
	}
	same := func() bool {
		return len(r.Batches()) > 0 && r.Batches()[0] == round[0] && r.applicable() > round[0].From &&
			!r.table.Abandoned
	}
	if !r.usable() && !r.needs.AwaitRoom(size, same) { // L9
		return errInterrupted
	}
	if !r.wait(func() bool { return r.applyPauses == 0 }) || !same() {
		return errInterrupted
	}
	r.rounds.Check(round)
	r.applying = true
	r.roundBegan = r.Loop.Now()
	defer func() {
		r.applying = false
		r.roundBegan = 0
	}()
	return r.rounds.Write(round)
}

// dropped reports whether the volume was never created here, and never will be.
func (r *replica) dropped(number uint32) bool {
	bound := func(v *Volume) bool { return v.number() == number }
	return logformat.VolumeIn(r.table.Config, number) == nil && !slices.ContainsFunc(r.bound, bound) &&
		logformat.VolumeIn(r.Head().Config, number) == nil &&
		logformat.VolumeIn(r.Header().Applied.Config, number) == nil
}
