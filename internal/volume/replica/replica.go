package replica

import (
	"cmp"
	"fmt"
	"path"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/adding"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/examining"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/inbox"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/journal"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/messaging"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/needs"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/pledge"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/reading"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/rescue"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/rounds"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/writefailure"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	primary   = replicapb.Role_ROLE_PRIMARY
	secondary = replicapb.Role_ROLE_SECONDARY
)

var errStopped = mending.ErrStopped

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

	// moving fires when requests or the log's disk have given a Primary something to do.
	moving block.Timer
	inbox  *inbox.Box
	rate   meter

	// reopenAfter is the time before which the replica does not open a failed log again.
	reopenAfter time.Duration
	// These parts outlast a failure of the log.
	base        *parts.Base
	reader      *reading.Reader
	rounds      *rounds.Writer
	examiner    *examining.Examiner
	rescuer     *rescue.Keeper
	failedWrite *writefailure.Tracker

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

	journal.Log
	// saving is held by the fiber that writes the header.
	saving fiber.Lock
	// checkpointing is held by the fiber that moves header.Applied.
	checkpointing fiber.Lock

	// role is the role in which the member acts. It differs from header.Role during a change of roles.
	role replicapb.Role
	// changing is held by the fiber that changes the role. The member begins to follow no Primary meanwhile.
	changing fiber.Lock
	writer
	applier
	follower
	replayer
	mender   mending.Mender
	copier   adding.Copier
	needs    needs.Board
	messages messaging.Courier

	// volumeFlushFailed is set when a volume has failed a flush. The replica then keeps no rescue.
	volumeFlushFailed bool
	// waived is the label of the snapshots that a person has chosen to do without.
	waived string
	// checkpointFailed is set when a checkpoint could not flush the volumes or write the change map.
	checkpointFailed bool
}

func (r *replica) primary() bool { return r.role == primary }

// closing reports whether the log has failed or the replica has stopped. All workers then return.
func (r *replica) closing() bool { return r.failure != nil || r.stopped }
func (r *replica) name() string  { return r.table.Config.Name }

// usable reports whether the volumes with the log are a state that a Primary had. What people are told needs more: see
// [Judge].
func (r *replica) usable() bool { return r.open && r.Header().Repair == nil }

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
			r.rescuer.Forget()
			for _, run := range []func(){
				r.KeepFlushing, r.keepSealing, r.keepApplying, r.keepCheckpointing, r.keepRole, r.keepFollowing,
				r.keepList, r.keepConfig, r.copier.Run, r.keepWatching, r.mender.Run, r.keepExamining,
				r.failedWrite.KeepProbing, r.keepReplaying,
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
			r.rescuer.Keep()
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
		r.promised.durable = max(r.promised.durable, r.Durable())
	} else if r.role == secondary {
		r.journalled.offset = r.committed()
		r.journalled.salt = r.Ring().Salt
	}
	r.FreeCache()
	repeated := r.failedWrite.Record(r.checkpointFailed)
	unanswered, failure := r.takeOps(nil), r.failure
	r.resetLogState()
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

func (r *replica) resetLogState() {
	r.logState = logState{}
	r.Log = journal.New(logOwner{r}, r.Fibers, r.Loop, &r.memory, r.log.id, r.unit)
	r.mender = mending.New(mendedMember{r}, mendedApplier{r}, &r.Log, r.Fibers, r.Loop, r.chunkSize())
	r.pledger = pledge.New(pledgingPrimary{r})
	r.copier = adding.New(r.base, writerForParts{r}, r.reader)
	r.needs = needs.New(r.base, volumesForParts{r})
	r.messages = messaging.New(r.base, r.inbox, &r.needs, writerForParts{r}, applierForParts{r})
	r.reader.AllowAll()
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
		if v.released && !t.Leaving && logformat.VolumeIn(t.Config, v.number()) != nil { // another history has kept it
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
