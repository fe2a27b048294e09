package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// longestRetry bounds the pause between two tries of a write that keeps failing.
const longestRetry = 8 * retry

var errUnwritable = errors.New("can't be written")

func longerPause(pause time.Duration) time.Duration { return min(max(2*pause, retry), longestRetry) }

// A writeFailure is a failed write that has closed a Secondary's log. A full disk can still be read, so opening the log
// again proves nothing: the failure counts until the member has got beyond its offset.
type writeFailure struct {
	cause error
	// ofLog is true if the log has refused a batch, and false if a checkpoint has failed.
	ofLog bool
	// until is the offset that the log, or the checkpoint, has failed to reach.
	until int64
	// salt identifies the ring to which until belongs. The failure does not count in another one.
	salt uint32
	// probed is true if the log has taken a test write there since.
	probed bool
	// pause is the time before the next try.
	pause time.Duration
}

// recordWriteFailure remembers why a Secondary's log has closed, and reports whether the last failure still counted.
func (r *replica) recordWriteFailure() (repeated bool) {
	if r.role != secondary || !r.logWriteFailed && !r.checkpointFailed {
		return false
	}
	next := &writeFailure{cause: r.failure, ofLog: r.logWriteFailed, until: r.applied.offset, salt: r.ring().Salt}
	if next.ofLog {
		next.until = r.head.offset + r.unit // a write that fails may have arrived all the same
	}
	repeated = r.hasWriteFailure()
	if repeated {
		next.pause = longerPause(r.writeFailure.pause)
	}
	r.writeFailure = next
	return repeated
}

func (r *replica) hasWriteFailure() bool {
	s := r.writeFailure
	switch {
	case s == nil || r.primary() || s.salt != r.ring().Salt:
		return false
	case s.ofLog:
		return r.durable < s.until
	}
	return r.header.Applied.Offset < s.until
}

// logRefuses reports whether the log has refused a batch and has taken no test write since. The member then asks for no
// batches, since they would only close the log again.
func (r *replica) logRefuses() bool {
	return r.hasWriteFailure() && r.writeFailure.ofLog && !r.writeFailure.probed
}

func (r *replica) writeFailureFlaws() []*replicapb.Flaw {
	switch {
	case r.logRefuses():
		return []*replicapb.Flaw{flaw(replicapb.Flaw_KIND_LOG_FAILED, "%v", r.writeFailure.cause)}
	case r.hasWriteFailure() && !r.writeFailure.ofLog:
		return []*replicapb.Flaw{flaw(replicapb.Flaw_KIND_VOLUME_FAILED, "%v", r.writeFailure.cause)}
	}
	return nil
}

// keepProbing a log that has refused a batch, until it takes writes again.
func (r *replica) keepProbing() {
	for !r.closing() && r.logRefuses() {
		r.waitFor(r.writeFailure.pause, func() bool { return !r.logRefuses() })
		r.probeLog()
		if r.logRefuses() {
			r.writeFailure.pause = longerPause(r.writeFailure.pause)
		}
	}
}

// probeLog writes the place of the refused batches again, with the bytes that it has. So a crash changes nothing.
func (r *replica) probeLog() {
	defer r.Lock(&r.probing)()
	if r.closing() || !r.logRefuses() || len(r.writing) > 0 {
		return
	}
	r.appendHolds++
	defer func() { r.appendHolds-- }()
	buffer := r.Loop.Alloc(int(r.unit))
	defer r.Loop.Free(buffer)
	end := min(r.writeFailure.until, r.ring().limit(r.header.Applied.Offset))
	for from := r.head.offset; from < end; from += r.unit {
		for _, q := range r.requests(block.Read, 0, from, buffer[:min(r.unit, end-from)]) {
			if r.do(r.log.below, q) != nil || r.closing() {
				return
			}
			if r.do(r.log.below, request(block.Write, block.FUA, q.Offset, q.Data)) != nil {
				return
			}
		}
	}
	r.writeFailure.probed = true
}

// retryWrites repeats a step for as long as a volume refuses its writes and goesOn holds. Meanwhile the member reports
// the error.
func (r *replica) retryWrites(goesOn func() bool, step func() error) error {
	err := step()
	if !errors.Is(err, errUnwritable) {
		return err
	}
	if r.applyError == "" {
		r.announce("replica.failed", "%v", err)
	}
	defer func() { r.applyError = "" }()
	for pause := retry; errors.Is(err, errUnwritable); pause = longerPause(pause) {
		r.applyError = err.Error()
		r.waitFor(pause, func() bool { return !goesOn() })
		if !r.wait(func() bool { return r.applyPauses == 0 || !goesOn() }) || !goesOn() {
			return errStopped
		}
		err = step()
	}
	return err
}

// cannotWrite reports whether the member says that its log or its volumes take no writes.
func (l *link) cannotWrite() bool {
	return slices.ContainsFunc(l.condition.GetFlaws(), func(f *replicapb.Flaw) bool {
		return f.Kind == replicapb.Flaw_KIND_LOG_FAILED || f.Kind == replicapb.Flaw_KIND_VOLUME_FAILED ||
			f.Kind == replicapb.Flaw_KIND_NO_ROOM
	})
}

// watchProgress notes since when a member that can't write has taken nothing of what it lacks.
func (l *link) watchProgress() {
	r := l.replica
	switch {
	case !r.primary() || !l.cannotWrite() || l.acked >= r.head.offset:
		l.stalledSince = 0
	case l.stalledSince == 0 || l.acked > l.stalledAt && l.streaming():
		l.stalledSince = r.Loop.Now()
	}
	l.stalledAt = l.acked
}

// disabled reports whether the member answers, but has been unable to write for its time-out. It counts as away.
func (l *link) disabled() bool {
	return l.stalledSince > 0 && l.replica.Loop.Now()-l.stalledSince > l.timeout()
}
