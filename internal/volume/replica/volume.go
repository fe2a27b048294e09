package replica

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/examining"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// logWaitTimeout is how long requests wait for a log that is not served, or fails.
const logWaitTimeout = 30 * time.Second

// Body is a volume below its replica.
type Body interface {
	Submit(r *block.Request)
	Info() block.Info
	// Bypassed reports whether requests are under way that began before the volume was bound.
	Bypassed() bool
}

// A Volume of a host. Its table makes it a log, binds it to one, or neither.
type Volume struct {
	host  *Host
	id    ID
	body  Body
	table *tablepb.Table
	// replica is the one whose log this volume is, or nil.
	replica *replica
	// owner is the replica whose log has this volume's writes. It is nil if there is none, or its log is not served.
	owner *replica
	// former is an owner that has stopped. Until it has ended, its writes could overtake those of the next.
	former *replica
	// ready is true once the flush has ended that covers what was written before the volume was bound.
	ready bool
	// released is true if the log has nothing for the volume any more, so that its requests go straight below.
	released bool
	stopped  bool
	// unfinished is true if the volume was not copied completely when it was last part of the replica.
	unfinished bool
	// dirty is true if the replica has written to the volume since its last flush.
	dirty bool
	// waiting has the requests that are not admitted yet, in order.
	waiting []*block.Request
	// test is the last one by the examiner.
	test examining.Test
	// writeErr is why the replica could not apply its last writes to the volume. Users' writes fail with it.
	writeErr error
	// flushErr reports lost writes to the next flush of a user, once.
	flushErr error
	// closed is the error with which the volume was closed for good, or nil.
	closed error
}

// Add a volume that has no table yet.
func (h *Host) Add(id ID, body Body) *Volume {
	h.volumes[id] = &Volume{host: h, id: id, body: body}
	return h.volumes[id]
}

func (v *Volume) length() int64  { return v.table.GetRoot().GetLength() }
func (v *Volume) number() uint32 { return v.table.GetBinding().GetNumber() }

// has reports whether a range that another member has named is whole blocks of the volume.
func (v *Volume) has(offset, length int64) bool {
	return offset+length <= v.length() && (offset|length)%int64(v.body.Info().BlockSize) == 0
}

// below passes a request to the body.
func (v *Volume) below(r *block.Request) {
	if v.closed != nil {
		v.host.Loop.Complete(r, v.closed)
	} else {
		v.body.Submit(r)
	}
}

// Check whether a table may follow the one in force.
func (v *Volume) Check(t *tablepb.Table) error {
	b, was := t.Binding, v.table.GetBinding()
	switch {
	case b != nil && (t.Replica != nil || len(b.Log) != len(ID{}) || b.Number == 0):
		return errors.New("a replicated volume must have a number, and another volume as its log")
	case b != nil && t.GetRoot().GetLength() > logformat.MaxVolume:
		return fmt.Errorf("a replicated volume must not be larger than %d TiB", logformat.MaxVolume>>40)
	case was != nil && !proto.Equal(b, was) && v.owner != nil && !v.isReleased():
		return errors.New("its replica still has writes for it: try again")
	case (was != nil && b != nil || v.replica != nil) && t.GetRoot().GetLength() < v.length():
		return errors.New("it can't shrink while it belongs to a replica")
	case t.Replica == nil:
		return nil
	case v.replica != nil && t.Replica.Config.GetMapPages() != v.replica.table.Config.MapPages:
		return errors.New("cannot resize the change map of a replica")
	}
	if err := checkConfig(t.Replica.Config, v.host.unit); err != nil {
		return err
	}
	least := logformat.MapStart + int64(t.Replica.Config.MapPages)*page + 4*v.host.unit
	if t.GetRoot().GetLength() < least {
		return fmt.Errorf("the log of this replica needs at least %d KiB", least>>10)
	}
	return nil
}

// Apply a table that was checked and is decided. It reports whether users' requests are to go to Submit.
func (v *Volume) Apply(t *tablepb.Table) (layered bool) {
	h, was := v.host, v.table
	v.table = t
	if v.replica != nil && t.Replica == nil {
		v.replica.stop()
		v.replica = nil
	}
	if t.Replica != nil && v.replica == nil {
		v.replica = &replica{Host: h, log: v, downSince: h.Loop.Now()}
		v.replica.addParts()
		v.replica.resetLogState()
		h.Spawn(v.replica.run)
	}
	if v.replica != nil && !proto.Equal(v.replica.table, t.Replica) {
		v.replica.retable(t.Replica)
	}
	rebound := !proto.Equal(was.GetBinding(), t.Binding)
	if rebound {
		v.ready, v.released = false, false
	}
	if rebound && t.Binding != nil {
		h.Spawn(v.prepare)
	}
	if rebound || (was.GetReplica() == nil) != (t.Replica == nil) {
		h.bind()
	}
	if v.owner != nil || v.replica != nil {
		h.Wake()
	}
	return t.Binding != nil
}

// bind volumes to the logs that are served.
func (h *Host) bind() {
	all := slices.SortedFunc(maps.Values(h.volumes), func(a, b *Volume) int {
		return cmp.Or(cmp.Compare(a.number(), b.number()), bytes.Compare(a.id[:], b.id[:]))
	})
	for _, v := range all {
		if v.replica != nil {
			v.replica.bound = nil
		}
	}
	for _, v := range all {
		if v.owner != nil && v.owner.stopped && v.isFree() {
			v.former = v.owner
		}
		v.owner = h.replica(v.table.GetBinding().GetLog())
		if v.owner != nil {
			v.owner.bound = append(v.owner.bound, v)
		}
	}
	h.Wake()
}

// isFree reports whether no earlier owner writes to the volume any more.
func (v *Volume) isFree() bool {
	if v.former != nil && v.former.ended {
		v.former = nil
	}
	return v.former == nil
}

// prepare a volume that has been bound. From then on a flush reaches only the log.
func (v *Volume) prepare() {
	h := v.host
	for v.body.Bypassed() && v.closed == nil {
		h.Within(time.Millisecond, parts.Never)
	}
	err := h.do(v.below, &block.Request{Op: block.Flush})
	v.flushErr = cmp.Or(v.flushErr, err)
	v.test.Err = err // an examination that is under way has not seen this volume
	v.ready = true
}

// volume returns a bound one that the replica can use, or nil if there is none.
func (r *replica) volume(number uint32) *Volume {
	i, found := slices.BinarySearchFunc(r.bound, number, func(v *Volume, n uint32) int {
		return cmp.Compare(v.number(), n)
	})
	if !found || !r.bound[i].ready || r.bound[i].stopped || !r.bound[i].isFree() {
		return nil
	}
	return r.bound[i]
}

// isReleased reports whether the volume is an ordinary one again: no replay and no Primary will write to it.
func (v *Volume) isReleased() bool {
	r, n := v.owner, v.number()
	switch {
	case v.released || r == nil:
	case r.table.Leaving && r.table.Abandoned:
		v.released = !r.applying && r.session == nil
	case !r.open:
	case r.table.Leaving:
		v.released = r.doneLeaving()
	default:
		v.released = logformat.VolumeIn(r.Head().Config, n) == nil && logformat.VolumeIn(r.table.Config, n) == nil &&
			r.usable() &&
			len(r.Configs()) == 0 && logformat.VolumeIn(r.Header().Applied.Config, n) == nil
	}
	return v.released
}

// Submit a request of a user.
func (v *Volume) Submit(q *block.Request) {
	if v.isDiscard(q) {
		v.host.Spawn(func() { v.host.Loop.Complete(q, v.discard(q)) })
	} else {
		v.submit(q)
	}
}

func (v *Volume) submit(q *block.Request) {
	if len(v.waiting) == 0 && v.admits(q) {
		v.take(q)
	} else if v.waiting = append(v.waiting, q); len(v.waiting) == 1 {
		v.host.Spawn(v.admit)
	}
}

// admit the requests that wait, in their order.
func (v *Volume) admit() {
	h := v.host
	for since := h.Loop.Now(); len(v.waiting) > 0; {
		q, r := v.waiting[0], v.owner
		switch now := h.Loop.Now(); {
		case v.admits(q):
			v.take(q)
		case r == nil && now-since >= logWaitTimeout:
			h.Loop.Complete(q, fmt.Errorf("%w: the log of its replica is not served", block.ErrGone))
		case r != nil && r.down != nil && now-r.downSince >= logWaitTimeout:
			h.Loop.Complete(q, fmt.Errorf("%w: %v", block.ErrIO, r.down))
		default:
			h.Within(tick, func() bool { return v.admits(q) })
			continue
		}
		v.waiting = v.waiting[1:]
	}
}

// admits reports whether a request can be begun or refused now.
func (v *Volume) admits(q *block.Request) bool {
	r := v.owner
	switch {
	case v.closed != nil || v.table.Binding == nil || v.isReleased():
		return true
	case r == nil || !r.open || r.closing() || !v.ready || v.stopped:
		return false
	case r.table.Leaving: // the volume is about to be released, unless it can't get the rest of the log
		return r.applyFault() != ""
	case !r.primary():
		return true
	case r.starting:
		return r.unstartable() != nil
	}
	c := logformat.VolumeIn(r.Head().Config, v.number())
	return c != nil && (q.End() <= c.Length || q.Op == block.Read || q.Op == block.Status)
}

func (v *Volume) take(q *block.Request) {
	r, loop := v.owner, v.host.Loop
	switch reads := q.Op == block.Read || q.Op == block.Status; {
	case v.closed != nil || v.table.Binding == nil || v.released:
		v.below(q)
	case r.table.Leaving && (!reads || r.starting):
		loop.Complete(q, fmt.Errorf("%w: the volume lacks the rest of its replica's log: %s",
			block.ErrIO, r.applyFault()))
	case r.primary() && r.starting:
		loop.Complete(q, cmp.Or(r.unstartable(), errExpired)) // guard may have renewed it since admits
	case reads && (!r.usable() || r.copier.LacksContent(v.number())):
		loop.Complete(q, fmt.Errorf("%w: this copy is not complete yet", block.ErrIO))
	case reads && r.byDeadline().fails:
		loop.Complete(q, errExpired)
	case reads:
		r.reader.Read(v.bare(), q)
	case !r.primary():
		// A flush fails, too: it may be about writes from the time as Primary, which the new one does not have.
		loop.Complete(q, errSecondary)
	default:
		r.write(v, q)
	}
}

var (
	errSecondary = fmt.Errorf("%w: this site is a Secondary", block.ErrReadOnly)
	errExpired   = fmt.Errorf("%w: the ticket of its global group has expired on this node", block.ErrIO)
)

// Stop holds new requests, and makes durable what was acknowledged. The log keeps what the volumes lack.
func (v *Volume) Stop(done func(error)) {
	r := cmp.Or(v.replica, v.owner)
	if r == nil {
		done(nil)
		return
	}
	v.host.Spawn(func() {
		lost, busy := v.flushErr, r.open && !r.closing()
		if busy {
			r.startWorker(func() {
				r.applyPauses++
				v.stopped = true
				if !r.MakeDurable(r.Head().Offset) {
					lost = cmp.Or(lost, r.failure)
				} else if r.wait(func() bool { return !r.applying && !r.patching }) {
					r.checkpoint(nil) // it only shortens the next start
				}
				r.applyPauses--
				busy = false
			})
		}
		v.host.Until(func() bool { return !busy })
		unflushedEarlier := r.promised.written > r.promised.durable
		unflushedNow := r.failure != nil && r.primary() && r.acknowledged > r.Durable()
		if unflushedEarlier || unflushedNow {
			lost = cmp.Or(lost, r.failure, r.down)
		}
		v.stopped = true
		if v.replica != nil {
			v.host.Until(func() bool { return r.applyPauses == 0 || r.closing() }) // the other volumes are stopping
			r.stop()
			v.host.Until(func() bool { return r.ended })
		}
		done(lost)
	})
}

// Close a volume for good: what waits in it fails.
func (v *Volume) Close(err error) {
	if v.closed != nil {
		return
	}
	v.closed = err
	delete(v.host.volumes, v.id)
	if r := v.owner; r != nil {
		for _, o := range r.takeOps(v) {
			r.Loop.Complete(o.user, err)
		}
		if v.dirty || r.applying || r.patching { // nobody can flush it now
			r.fail(fmt.Errorf("volume %s has ended: %w", v.table.Name, err))
		}
	}
	if v.replica != nil {
		v.replica.stop()
	}
	if v.replica != nil || v.table.GetBinding() != nil {
		v.host.bind()
	}
}

// Needs returns the log that a volume with this table uses, or nil if it uses none.
func Needs(t *tablepb.Table) []byte { return t.GetBinding().GetLog() }
