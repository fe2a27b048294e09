package replica

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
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
	// bound volumes, sorted by number.
	bound []*Volume
	// links to the other members, sorted by name.
	links []*link
	// stopped for good; ended: and nothing of it runs any more.
	stopped, ended bool
	// down is why it does not serve, and since when; nil: it serves, or is still on its first start.
	down      error
	downSince time.Duration
	// applyPauses of applying, and holds of appending.
	applyPauses, appendHolds int
	// promised are the offsets up to which writes were acknowledged and called durable before the last failure.
	promised struct{ written, durable int64 }
	// journalled is what a Secondary had acknowledged before the last failure, in the circle that has this salt.
	journalled struct {
		offset int64
		salt   uint32
	}
	// survey is the volume manager's last one; nil: none has come. surveyWanted numbers the requests for a new one.
	survey       *replicapb.Survey
	surveyWanted uint64
	applications []*application
	rate         meter
	// freeAttempts are not in use.
	freeAttempts []*attempt
	// rescue is what it has kept of a log that fails; nil: nothing. Before restUntil that log is not read again.
	rescue      *rescue
	reopenAfter time.Duration
	// writeFailure is the last one that it had as a Secondary; nil: none.
	writeFailure *writeFailure
	logState
}

// A logState holds all that a replica builds when it opens its log. A failure closes the log and discards this state.
type logState struct {
	// open: the log has been read. failure ends the life, once its workers have ended.
	open    bool
	failure error
	workers int
	began   time.Duration

	// header as it is durable. saving is held by who writes it, checkpointing by who moves its Applied.
	header                *replicapb.Header
	firstSlot             int64
	saving, checkpointing fiber.Lock
	changes               changeMap

	// applied ≤ durable ≤ written ≤ head. Somebody waits for durable to reach wanted.
	applied, head            mark
	durable, written, wanted int64
	flushes                  fiber.Lock
	// batches after applied. cache and writing are its ends that are in memory, and on their way to the disk.
	batches, cache, writing []*batch
	configs                 []*replicapb.Config // in batches
	index                   index
	logReaders              int

	role replicapb.Role
	// changing is held by who changes the role. No session begins meanwhile.
	changing fiber.Lock
	writer
	applier
	follower
	mender
	// volumeFlushFailed: a volume has failed a flush. waived is the label of snapshots that a person does without.
	volumeFlushFailed bool
	waived            string
	// logWriteFailed: the log has refused a batch. probing is held by who tests whether it still does.
	logWriteFailed bool
	probing        fiber.Lock
	// checkpointFailed: a checkpoint has failed.
	checkpointFailed bool
	// unreadable volumes have failed a flush. They may lack writes that only the next life finds in the log again.
	unreadable []*Volume
}

func (r *replica) primary() bool { return r.role == primary }

// closing reports whether the log has failed or the replica has stopped. All workers then return.
func (r *replica) closing() bool { return r.failure != nil || r.stopped }
func (r *replica) name() string  { return r.table.Config.Name }

// usable: the volumes with the log are a state that a Primary had. What people are told needs more: see [Judge].
func (r *replica) usable() bool { return r.open && r.header.Repair == nil }

// ref is how commands name the replica. The name of its log begins with that of the disk group.
func (r *replica) ref() string { return path.Join(path.Dir(r.log.table.GetName()), r.name()) }

// fail closes the log because of an error. The replica opens it again when all workers have returned.
func (r *replica) fail(err error) {
	r.failure = cmp.Or(r.failure, err)
	r.wake()
}

// wait blocks until a condition holds. It returns false if the log is closing.
func (r *replica) wait(holds func() bool) bool {
	if !r.closing() && !holds() {
		r.until(func() bool { return r.closing() || holds() })
	}
	return !r.closing()
}

// waitFor a condition, for a limited time, and report whether it holds.
func (r *replica) waitFor(d time.Duration, holds func() bool) bool {
	return r.within(d, func() bool { return r.closing() || holds() }) && !r.closing()
}

// startWorker runs a function in a fiber. The replica does not open its log again before that fiber returns.
func (r *replica) startWorker(run func()) {
	r.workers++
	r.spawn(func() {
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
				r.keepProbing,
			} {
				r.startWorker(run)
			}
		}
		r.until(r.closing)
		served := r.open
		r.open = false
		r.greetAll()
		r.until(func() bool { return r.workers == 0 })
		if served {
			r.keepRescue()
		}
		again := r.down != nil
		r.discardLogState()
		if again {
			r.within(retry, func() bool { return r.stopped })
		}
		r.within(r.reopenAfter-r.Loop.Now(), func() bool { return r.stopped || r.reopenAfter <= r.Loop.Now() })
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
	r.wake()
}

// stop for good. What is under way still ends.
func (r *replica) stop() {
	if !r.stopped {
		r.stopped = true
		r.relink()
		r.Changed(r.log.id, nil)
		r.wake()
	}
}
