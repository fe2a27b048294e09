package replica

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	primary   = replicapb.Role_ROLE_PRIMARY
	secondary = replicapb.Role_ROLE_SECONDARY
)

var errStopped = errors.New("the replica has stopped here")

// A replica is this member of a replicated set. It reads its log, works until something fails, and reads it again: a
// failed write or flush leaves nothing that memory could be trusted about.
type replica struct {
	*Host
	log   *Volume
	table *replicapb.Table
	// bound lists the volumes whose tables name this log, sorted by number.
	bound []*Volume
	// links lead to the other members, sorted by name.
	links []*link

	// stopped is set for good when the replica is told to stop.
	stopped bool
	// ended is set when the replica has stopped and all its workers have returned.
	ended bool
	// down is why the replica does not serve. It is nil while the replica serves, and during its first start.
	down error
	// downSince is when the replica was created or went down. Requests wait for logWaitTimeout from then on.
	downSince time.Duration

	// applyPauses counts the callers that keep the volumes still. No round begins while it is above 0.
	applyPauses int
	// appendHolds counts the callers that keep the log's head still. No batch is appended while it is above 0.
	appendHolds int

	// promised has the offsets up to which this Primary had acknowledged writes, and called them durable, when its log
	// closed. Recovery compares them with what it finds.
	promised struct{ written, durable int64 }
	// journalled is how far this Secondary's log was committed when it closed, in the ring that has this salt. Recovery
	// reports a gap if it finds less.
	journalled struct {
		offset int64
		salt   uint32
	}

	// survey is the volume manager's last report on the disk group, or nil if none has come.
	survey *replicapb.Survey
	// surveyWanted is the number of the last request for a new survey.
	surveyWanted uint64
	// moving fires when requests or the log's disk have given a Primary something to do.
	moving       block.Timer
	applications []*application
	rate         meter
	// freeAttempts keeps unused attempts, so that a read allocates nothing.
	freeAttempts []*attempt

	// rescue is what memory had of a Primary's log when that failed, or nil.
	rescue *rescue
	// reopenAfter is the time before which the replica does not open a failed log again.
	reopenAfter time.Duration
	// writeFailure is the last failed write of this member as a Secondary, or nil. hasWriteFailure says whether it
	// still counts.
	writeFailure *writeFailure
	logState
}

// A logState holds all that a replica builds when it opens its log. A failure closes the log and discards this state.
type logState struct {
	// open is true from the end of recovery until the log closes.
	open bool
	// failure is the first error that closes the log.
	failure error
	// workers counts the fibers and log writes that use this state. The replica discards the state only when it is 0.
	workers int
	// began is when the replica began to read the log.
	began time.Duration

	// header is the header as it is durable. After recovery only save replaces it.
	header *replicapb.Header
	// firstSlot is the offset of the copy that save writes first. The other copy is the one that recovery has used.
	firstSlot int64
	// saving is held by the fiber that writes the header.
	saving fiber.Lock
	// checkpointing is held by the fiber that moves header.Applied.
	checkpointing fiber.Lock
	changes       changeMap

	// applied is the end of the last batch that the volumes have. The offsets keep the order applied ≤ durable ≤
	// written ≤ head.
	applied mark
	// head is the end of the last batch that was appended.
	head mark
	// durable is the offset up to which the log survives a power failure.
	durable int64
	// written is the offset up to which the log's disk has answered all writes.
	written int64
	// wanted is the offset that somebody waits for durable to reach.
	wanted int64
	// logAwaiters counts the fibers that wait for durable to move.
	logAwaiters int
	// flushes is held during a flush of the log, so that no two overlap.
	flushes fiber.Lock

	// batches are all batches between applied and head, in order and without a gap.
	batches []*batch
	// cache is the tail of batches whose data the log keeps in memory.
	cache []*batch
	// writing is the tail of batches that lies beyond written.
	writing []*batch
	// configs are the configurations that the notes in batches carry.
	configs    []*replicapb.Config
	index      index
	logReaders int

	// role is the role in which the member acts. It differs from header.Role during a change of roles.
	role replicapb.Role
	// changing is held by the fiber that changes the role. The member begins to follow no Primary meanwhile.
	changing fiber.Lock
	writer
	applier
	follower
	replayer
	mender

	// volumeFlushFailed is set when a volume has failed a flush. The replica then keeps no rescue.
	volumeFlushFailed bool
	// waived is the label of the snapshots that a person has chosen to do without.
	waived string
	// logWriteFailed is set when the log has failed the write of a batch, or a flush.
	logWriteFailed bool
	// probing is held by the fiber that tests whether the log takes writes again.
	probing fiber.Lock
	// checkpointFailed is set when a checkpoint could not flush the volumes or write the change map.
	checkpointFailed bool
	// unreadable lists the volumes that have failed a flush. They may lack writes, so their reads fail until recovery
	// has found these in the log again.
	unreadable []*Volume
}

func (r *replica) primary() bool { return r.role == primary }

// closing reports whether the log has failed or the replica has stopped. All workers then return.
func (r *replica) closing() bool { return r.failure != nil || r.stopped }
func (r *replica) name() string  { return r.table.Config.Name }

// usable reports whether the volumes with the log are a state that a Primary had. What people are told needs more: see
// [Judge].
func (r *replica) usable() bool { return r.open && r.header.Repair == nil }

// ref is how commands name the replica. The name of its log begins with that of the disk group.
func (r *replica) ref() string { return path.Join(path.Dir(r.log.table.GetName()), r.name()) }

// fail closes the log because of an error. The replica opens it again when all workers have returned.
func (r *replica) fail(err error) {
	r.failure = cmp.Or(r.failure, err)
	r.Wake()
}

// wait blocks until a condition holds. It returns false if the log is closing.
func (r *replica) wait(holds func() bool) bool {
	if !r.closing() && !holds() {
		r.Until(func() bool { return r.closing() || holds() })
	}
	return !r.closing()
}

// waitFor a condition, for a limited time, and report whether it holds.
func (r *replica) waitFor(d time.Duration, holds func() bool) bool {
	return r.Within(d, func() bool { return r.closing() || holds() }) && !r.closing()
}

// startWorker runs a function in a fiber. The replica does not open its log again before that fiber returns.
func (r *replica) startWorker(run func()) {
	r.workers++
	r.Spawn(func() {
		run()
		r.workers--
	})
}

// announce an event. Package eventcode lists the codes.
func (r *replica) announce(code, format string, args ...any) {
	r.News(r.log.id, &replicapb.News{Code: code, Text: "replica " + r.name() + ": " + fmt.Sprintf(format, args...)})
}

func (r *replica) run() {
	for !r.stopped {
		r.began = r.Loop.Now()
		if err := r.recover(); err != nil {
			r.fail(err)
		} else if !r.closing() {
			r.open = true
			r.forgetRescue()
			for _, run := range []func(){
				r.keepFlushing, r.keepSealing, r.keepApplying, r.keepCheckpointing, r.keepRole, r.keepFollowing,
				r.keepList, r.keepConfig, r.keepCopying, r.keepWatching, r.keepMending, r.keepExamining,
				r.keepProbing, r.keepReplaying,
			} {
				r.startWorker(run)
			}
		}
		r.Until(r.closing)
		served := r.open
		r.open = false
		r.greetAll()
		r.Until(func() bool { return r.workers == 0 })
		if served {
			r.keepRescue()
		}
		again := r.down != nil
		r.discardLogState()
		if again {
			r.Within(retry, func() bool { return r.stopped })
		}
		r.Within(r.reopenAfter-r.Loop.Now(), func() bool { return r.stopped || r.reopenAfter <= r.Loop.Now() })
	}
	r.ended = true
}

// discardLogState frees the state of a closed log. It submits unanswered requests again, since nobody relies on them
// yet.
func (r *replica) discardLogState() {
	if r.primary() {
		r.promised.written = max(r.promised.written, r.acknowledged)
		r.promised.durable = max(r.promised.durable, r.durable)
	} else if r.role == secondary {
		r.journalled.offset = r.committed()
		r.journalled.salt = r.ring().Salt
	}
	for len(r.cache) > 0 {
		r.uncache(r.cache[0])
	}
	repeated := r.recordWriteFailure()
	unanswered, failure := r.takeOps(nil), r.failure
	r.logState = logState{}
	if failure != nil && !r.stopped {
		if r.down == nil {
			r.downSince = r.Loop.Now()
		}
		if r.down == nil && !repeated {
			r.announce("replica.failed", "%v", failure)
		}
		r.down = failure
	}
	r.resubmit(unanswered)
}

// resubmit the requests of users, and fail the replica's own.
func (r *replica) resubmit(ops []*op) {
	for _, o := range ops {
		if o.volume == nil {
			r.Loop.Complete(o.user, errStopped)
		} else {
			o.volume.Submit(o.user)
		}
	}
}

// retable takes a new table.
func (r *replica) retable(t *replicapb.Table) {
	r.table = t
	r.relink()
	for _, v := range r.bound {
		if v.released && !t.Leaving && volumeIn(t.Config, v.number()) != nil { // another history has kept it
			v.released, v.dirty = false, true
		}
	}
	if t.Leaving {
		t = nil
	}
	r.Changed(r.log.id, t)
	r.Wake()
}

// stop for good. What is under way still ends.
func (r *replica) stop() {
	if !r.stopped {
		r.stopped = true
		r.relink()
		r.Changed(r.log.id, nil)
		r.Wake()
	}
}
