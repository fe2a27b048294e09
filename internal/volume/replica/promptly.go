package replica

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A user's write goes to the log and is answered without any fiber. Waking them all for each write would cost more than
// the write. They run at once when somebody waits for one of them, and else for many writes together.

const (
	// The fibers learn that the log has grown after routineDelay, or when it has grown by routineBytes.
	routineDelay = time.Millisecond
	routineBytes = 256 << 10
	// habitual pairs of a write and a flush make the Primary expect another one.
	habitual = 4
)

// A habit is how a user writes. A database writes its log, flushes it, and only then writes again. If the Primary
// expects that flush, one trip to its own disk and one to each member serve both requests.
type habit struct {
	// wrote is true if the last request was a write.
	wrote bool
	// pairs counts the single writes in a row that a flush has followed.
	pairs int
}

// next notes a request, and reports whether it is a write that a flush will probably follow.
func (h *habit) next(op block.Op) (flushExpected bool) {
	isWrite := op != block.Flush
	if h.wrote && isWrite {
		h.pairs = 0
	} else if h.wrote {
		h.pairs++
	}
	h.wrote = isWrite
	return isWrite && h.pairs >= habitual
}

// moveOn after the present events, so that their writes share a batch.
func (r *replica) moveOn() {
	if r.moving.Fire == nil {
		r.moving.Fire = r.sealPromptly
	}
	if r.moving.Index == 0 {
		r.Loop.Set(&r.moving, r.Loop.Now())
	}
}

// sealPromptly seals the writes that nothing holds up. It leaves all other cases to keepSealing.
func (r *replica) sealPromptly() {
	if !r.open || r.closing() || !r.primary() {
		r.Wake()
		return
	}
	diskHasRoom := func() bool { return r.Writing() < sealedAtOnce }
	isFree := func() bool {
		return len(r.notes) == 0 && r.throttle == throttle{} && r.strictestThrottle() == throttle{}
	}
	for diskHasRoom() && r.writeIsNext() && isFree() && r.hasRoom() {
		r.sealWrites()
	}
	isHeldUp := len(r.queue) > 0 && diskHasRoom()
	if isHeldUp || r.fibersAreAwaited() || r.Written()-r.wokenAt >= routineBytes {
		r.wokenAt = r.Written()
		r.Wake()
	} else {
		r.WakeWithin(routineDelay)
	}
}

// fibersAreAwaited reports whether a request or an order waits for a fiber that the log's progress may let go on.
func (r *replica) fibersAreAwaited() bool {
	mustAskForFlush := func(l *link) bool { return l.sender != nil && l.sender.flushIsUntold() }
	return r.FlushIsDue() || slices.ContainsFunc(r.links, mustAskForFlush) ||
		len(r.notes) > 0 || r.appendHolds > 0 || r.IsAwaited()
}
