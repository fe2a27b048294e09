// Package writefailure remembers that a write has closed a Secondary's log, and finds out when writes work again.
package writefailure

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/flaws"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A Tracker outlasts the failures of the log.
type Tracker struct {
	*parts.Base
	holdAppends func() (end func())
	// last is the last failed write, or nil. Counts says whether it still matters.
	last *failure
	// probing is held by the worker that tests whether the log takes writes again.
	probing fiber.Lock
}

// New returns a tracker. holdAppends keeps the log's head still.
func New(b *parts.Base, holdAppends func() (end func())) *Tracker {
	return &Tracker{Base: b, holdAppends: holdAppends}
}

// longestRetry bounds the pause between two tries of a write that keeps failing.
const longestRetry = 8 * parts.Retry

func LongerPause(pause time.Duration) time.Duration {
	return min(max(2*pause, parts.Retry), longestRetry)
}

// A failure is a failed write that has closed a Secondary's log. A full disk can still be read, so opening the log
// again proves nothing: the failure counts until the member has got beyond its offset.
type failure struct {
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

// Record remembers why a Secondary's log has closed, and reports whether the last failure still counted.
func (t *Tracker) Record(checkpointFailed bool) (repeated bool) {
	if t.Role() != replicapb.Role_ROLE_SECONDARY || !t.WriteFailed() && !checkpointFailed {
		return false
	}
	next := &failure{cause: t.Failure(), ofLog: t.WriteFailed(), until: t.Applied().Offset, salt: t.Ring().Salt}
	if next.ofLog {
		next.until = t.Head().Offset + t.Unit // a write that fails may have arrived all the same
	}
	repeated = t.Counts()
	if repeated {
		next.pause = LongerPause(t.last.pause)
	}
	t.last = next
	return repeated
}

// Counts reports whether a Secondary has yet to get beyond its last failed write.
func (t *Tracker) Counts() bool {
	s := t.last
	switch {
	case s == nil || t.Primary() || s.salt != t.Ring().Salt:
		return false
	case s.ofLog:
		return t.Durable() < s.until
	}
	return t.Header().Applied.Offset < s.until
}

// LogRefuses reports whether the log has refused a batch and has taken no test write since. The member then asks for no
// batches, since they would only close the log again.
func (t *Tracker) LogRefuses() bool {
	return t.Counts() && t.last.ofLog && !t.last.probed
}

// Flaws that the failure means for the member.
func (t *Tracker) Flaws() []*replicapb.Flaw {
	switch {
	case t.LogRefuses():
		return []*replicapb.Flaw{flaws.New(replicapb.Flaw_KIND_LOG_FAILED, "%v", t.last.cause)}
	case t.Counts() && !t.last.ofLog:
		return []*replicapb.Flaw{flaws.New(replicapb.Flaw_KIND_VOLUME_FAILED, "%v", t.last.cause)}
	}
	return nil
}

// KeepProbing a log that has refused a batch, until it takes writes again.
func (t *Tracker) KeepProbing() {
	for !t.Closing() && t.LogRefuses() {
		t.WaitFor(t.last.pause, func() bool { return !t.LogRefuses() })
		t.ProbeLog()
		if t.LogRefuses() {
			t.last.pause = LongerPause(t.last.pause)
		}
	}
}

// ProbeLog writes the place of the refused batches again, with the bytes that it has. So a crash changes nothing.
func (t *Tracker) ProbeLog() {
	defer t.Lock(&t.probing)()
	if t.Closing() || !t.LogRefuses() || t.Writing() > 0 {
		return
	}
	defer t.holdAppends()()
	buffer := t.Loop.Alloc(int(t.Unit))
	defer t.Loop.Free(buffer)
	end := min(t.last.until, t.Ring().Limit(t.Header().Applied.Offset))
	for from := t.Head().Offset; from < end; from += t.Unit {
		for _, q := range t.Requests(block.Read, 0, from, buffer[:min(t.Unit, end-from)]) {
			if t.Do(t.LogVolume.Submit, q) != nil || t.Closing() {
				return
			}
			if t.Do(t.LogVolume.Submit, transfer.Request(block.Write, block.FUA, q.Offset, q.Data)) != nil {
				return
			}
		}
	}
	t.last.probed = true
}

// AwaitRetry pauses before volumes that have failed a checkpoint are written again.
func (t *Tracker) AwaitRetry() {
	if t.Counts() && !t.last.ofLog {
		t.WaitFor(t.last.pause, func() bool { return !t.Counts() })
	}
}
