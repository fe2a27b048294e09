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
	// pauses of applying, and holds of appending.
	pauses, holds int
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
	// attempts are not in use.
	attempts []*attempt
	// rescue is what it has kept of a log that fails; nil: nothing. Before restUntil that log is not read again.
	rescue    *rescue
	restUntil time.Duration
	// setback is the last one that it had as a Secondary; nil: none.
	setback *setback
	life
}

// A life lasts from one reading of the log to the next.
type life struct {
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
	// unflushed: a volume has failed a flush. waived is the label of snapshots that a person does without.
	unflushed bool
	waived    string
	// unlogged: the log has refused a batch. probing is held by who tests whether it still does.
	unlogged bool
	probing  fiber.Lock
	// uncheckpointed: a checkpoint has failed.
	uncheckpointed bool
	// unreadable volumes have failed a flush. They may lack writes that only the next life finds in the log again.
	unreadable []*Volume
}

func (r *replica) primary() bool { return r.role == primary }
func (r *replica) over() bool    { return r.failure != nil || r.stopped }
func (r *replica) name() string  { return r.table.Config.Name }

// usable: the volumes with the log are a state that a Primary had. What people are told needs more: see [Judge].
func (r *replica) usable() bool { return r.open && r.header.Repair == nil }

// ref is how commands name the replica. The name of its log begins with that of the disk group.
func (r *replica) ref() string { return path.Join(path.Dir(r.log.table.GetName()), r.name()) }

// fail ends this life.
func (r *replica) fail(err error) {
	r.failure = cmp.Or(r.failure, err)
	r.wake()
}

// wait for a condition; false: the life is over.
func (r *replica) wait(holds func() bool) bool {
	if !r.over() && !holds() {
		r.until(func() bool { return r.over() || holds() })
	}
	return !r.over()
}

// waitFor a condition, for a limited time, and report whether it holds.
func (r *replica) waitFor(d time.Duration, holds func() bool) bool {
	return r.within(d, func() bool { return r.over() || holds() }) && !r.over()
}

// work in a fiber that this life waits for.
func (r *replica) work(run func()) {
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
		} else if !r.over() {
			r.open = true
			r.forgetRescue()
			for _, run := range []func(){
				r.keepFlushing, r.keepSealing, r.keepApplying, r.keepCheckpointing, r.keepRole, r.keepFollowing,
				r.keepList, r.keepConfig, r.keepCopying, r.keepWatching, r.keepMending, r.keepExamining,
				r.keepProbing,
			} {
				r.work(run)
			}
		}
		r.until(r.over)
		served := r.open
		r.open = false
		r.greetAll()
		r.until(func() bool { return r.workers == 0 })
		if served {
			r.keepRescue()
		}
		again := r.down != nil
		r.endLife()
		if again {
			r.within(retry, func() bool { return r.stopped })
		}
		r.within(r.restUntil-r.Loop.Now(), func() bool { return r.stopped || r.restUntil <= r.Loop.Now() })
	}
	r.ended = true
}

// endLife frees what it had. Requests without an answer begin again: nobody may rely on them yet.
func (r *replica) endLife() {
	if r.primary() {
		r.promised.written = max(r.promised.written, r.acknowledged)
		r.promised.durable = max(r.promised.durable, r.durable)
	} else if r.role == secondary {
		r.journalled.offset = r.settled()
		r.journalled.salt = r.circle().Salt
	}
	for len(r.cache) > 0 {
		r.uncache(r.cache[0])
	}
	repeated := r.noteSetback()
	unanswered, failure := r.takeOps(nil), r.failure
	r.life = life{}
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
