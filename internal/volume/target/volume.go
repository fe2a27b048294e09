package target

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/fair"
	"github.com/holdfast-ha/holdfast/internal/volume/holemap"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// ID is the identity of a disk, a volume or a mirror.
type ID [16]byte

func (id ID) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

func idOf(b []byte) (id ID, err error) {
	if len(b) != len(id) {
		return id, fmt.Errorf("an ID must have %d bytes, not %d", len(id), len(b))
	}
	return ID(b), nil
}

// Config of a volume.
type Config struct {
	Loop block.Loop
	// Disk finds an open disk by its identity, or returns nil if it is not here. A disk stays open while a table uses
	// it.
	Disk func(ID) block.Device
	// Event is told what only somebody outside can end, or wants to know. It is called within the loop and must not
	// call the volume. Events() repeats those that still wait.
	Event func(Event)
	// Review asks the layer above, if the table says that it has checksums. It is called within the loop.
	Review block.Review
	// Patience is how long a plex may take after another one has answered. The default is 23 s, so that the pause ends
	// within 30 s even if recording the detach waits 5 s for the same disk.
	Patience time.Duration
	// Sums is shared by the volumes of a loop. If it is nil, this volume gets 24 MiB of its own.
	Sums *SumCache
	// Queues is shared by the volumes of a loop, too. If it is nil, this volume has its disks for itself.
	Queues *fair.Disks
	// HoleMaps must be shared by all volumes that have a disk in common. If it is nil, this volume gets its own.
	HoleMaps *holemap.Set
	// Epoch is the time of day, since 1970, when the loop's clock was 0. Maps that can't be read are older than it
	// says.
	Epoch time.Duration
	// DirtyRegions is how many regions of one mirror may be dirty at a time, unless fast random writes need more. The
	// default is 4,096.
	DirtyRegions int
	// Bulk is the length from which a request has its checksums taken as a [block.Job]. The default is four
	// times block.Bulk: checksums are that much faster than a cipher.
	Bulk int
}

// core is what the targets of one volume share.
type core struct {
	Config
	// table is the one in force.
	table *tablepb.Table
	// share is the way to the disks.
	share *fair.Share
	// busy counts requests that are on their way below: each has one token, which passes up with its completion.
	// A request that waits for vold has none. Zero means that no disk has anything of this volume.
	busy int
	// idle is called once when busy reaches 0.
	idle   func()
	splits *split
	// mapped has the identities of the mirrors that must find maps when they begin.
	mapped [][]byte
	// sweep is the time between two sweeps of zones.
	sweep time.Duration
	// fineOnly keeps all zones clean, so that a simulation can spend its time on the slots.
	fineOnly bool
	// changes counts the writes that were acknowledged.
	changes uint64
	// flushed counts those of them that a user's flush has covered, or whose possible loss is recorded.
	flushed uint64
	// flushErr reports a possible loss of writes to the next flush, once.
	flushErr error
	// possibleLosses counts how often a disk may have lost something.
	possibleLosses uint64
	damages        int64         // see Damages
	usedUntil      time.Duration // see inUse
}

// recordPossibleLoss notes that acknowledged writes which were not flushed may be lost, so that the next flush reports
// it.
func (c *core) recordPossibleLoss(err error) {
	c.possibleLosses++
	if c.changes > c.flushed {
		c.flushErr, c.flushed = err, c.changes
	}
}

func (c *core) release() {
	c.busy--
	if c.busy < 0 {
		panic("target: a request was completed twice")
	}
	c.notifyIfIdle()
}

func (c *core) notifyIfIdle() {
	if c.busy == 0 && c.idle != nil {
		idle := c.idle
		c.idle = nil
		idle()
	}
}

// A Volume is the device that exporters see. Its table is replaced under load:
// requests are held meanwhile, and never fail because of it.
type Volume struct {
	core
	id    ID
	root  block.Device
	info  block.Info
	disks disks
	// mirrors of the table in force.
	mirrors  []*mirror
	relayout *relayout // nil: none
	shifting *shifting // nil: none
	heat     heat

	// next is the table that is prepared or being prepared, or nil.
	next     *plan
	prepared bool
	// held is true before the first table, from Prepare to Resume, and after Stop. New requests wait meanwhile (V1).
	held      bool
	heldSince time.Duration
	limits    limits
	// awaited is true while somebody waits for the volume's layers to come to rest.
	awaited bool
	// waiting has the requests that are subject to the limits and have not begun.
	waiting opQueue
	// flushes has the requests that no limit applies to. They wait only while the volume is held.
	flushes opQueue
	// refusal is the error that every request gets, or nil.
	refusal error
	// serving counts the requests and relayout jobs that have gone to the targets and not ended.
	serving int
	// pendingStop is called once when serving reaches 0.
	pendingStop func()
	// freeOps is a list of unused ops.
	freeOps  *op
	counters block.Counters
	trace    trace
	// told has the disks whose failure was reported under this table.
	told map[ID]bool

	layer Layer
	// bypassing counts the requests of users that have gone straight to the root.
	bypassing int
	// layers counts the changes of layer.
	layers int
	// layered counts the requests that the present layer has.
	layered int
	// former counts the requests that earlier layers still have.
	former int
}

// op is one request of an exporter.
type op struct {
	block.Request
	volume *Volume
	user   *block.Request
	begun  time.Duration
	// covers is the value of core.changes when the request began. A flush covers these writes.
	covers uint64
	// layer is the value of Volume.layers when the request went to the layer.
	layer int
	next  *op
	// above is true if the request has gone to the layer.
	above bool
	// below is true if the request comes from a layer.
	below bool
	// uncounted is true if it comes from the volume's own layer, so that the statistics leave it out.
	uncounted bool
}

// An opQueue is a list of ops, the oldest first.
type opQueue struct{ first, last *op }

func (q *opQueue) push(o *op) {
	if q.last == nil {
		q.first = o
	} else {
		q.last.next = o
	}
	q.last = o
}

func (q *opQueue) pop() *op {
	o := q.first
	q.first = o.next
	if q.first == nil {
		q.last = nil
	}
	o.next = nil
	return o
}

// New volume without a table: it holds what it is asked until it has one.
func New(config Config) *Volume {
	if config.DirtyRegions == 0 {
		config.DirtyRegions = 4096
	}
	if config.Bulk == 0 {
		config.Bulk = 4 * block.Bulk
	}
	if config.Sums == nil {
		config.Sums = NewSumCache(24 << 20)
	}
	if config.Patience == 0 {
		config.Patience = 23 * time.Second
	}
	if config.Queues == nil {
		config.Queues = fair.NewDisks(config.Loop)
	}
	if config.HoleMaps == nil {
		config.HoleMaps = holemap.NewSet(config.Loop)
	}
	v := &Volume{core: core{Config: config, share: config.Queues.NewShare(), sweep: usualSweep}, told: map[ID]bool{}}
	v.hold()
	v.limits.timer.Fire = v.admit
	return v
}

// Info of the table in force. It changes in Resume only: whoever presents a volume looks again then.
func (v *Volume) Info() block.Info { return v.info }

// Submit implements [block.Device].
func (v *Volume) Submit(r *block.Request) {
	v.CountAccess(r)
	v.submit(r, false)
}

func (v *Volume) submit(r *block.Request, below bool) {
	o := v.freeOps
	if o == nil {
		o = &op{volume: v}
		o.Owner = o
	} else {
		v.freeOps = o.next
	}
	v.share.Enter()
	o.next = nil
	o.user, o.begun = r, v.Loop.Now()
	o.Op = r.Op
	o.Flags = r.Flags
	o.Offset = r.Offset
	o.Length = r.Length
	o.Data = r.Data
	o.Extents = r.Extents
	o.Choice = r.Choice
	o.above = false
	o.uncounted = below && v.layer != nil
	o.below = below
	if !o.uncounted {
		v.counters.InFlight++
	}
	if limited(o.Op) && !below {
		v.waiting.push(o)
	} else {
		v.flushes.push(o)
	}
	v.admit()
}

// admit what may begin now.
func (v *Volume) admit() {
	if v.held && v.refusal == nil {
		return
	}
	for v.flushes.first != nil {
		v.begin(v.flushes.pop())
	}
	for v.waiting.first != nil {
		if at := v.limits.opens(); at > v.Loop.Now() && v.refusal == nil {
			v.Loop.Set(&v.limits.timer, at)
			return
		}
		v.begin(v.waiting.pop())
	}
}

func (v *Volume) begin(o *op) {
	if o.Op != block.Status && !o.below {
		v.limits.use(&o.Request, v.Loop.Now())
	}
	v.start(o)
}

func (v *Volume) start(o *op) {
	err := v.refusal
	if err == nil {
		// Whoever presents the volume has checked it when it began to arrive: the volume may have shrunk since, or be
		// read-only.
		info := v.info
		info.ReadOnly = info.ReadOnly && !o.below // that is for users
		err = info.Check(&o.Request)
	}
	if err == nil && v.layer != nil && !o.below {
		o.above, o.layer = true, v.layers
		v.layered++
		v.layer.Submit(&o.Request)
		return
	}
	v.busy++
	v.serving++
	o.covers = v.changes
	if !o.below {
		v.bypassing++
	}
	if err != nil {
		v.Loop.Complete(&o.Request, err)
		return
	}
	v.root.Submit(&o.Request)
}

// Completed implements [block.Owner].
func (o *op) Completed(*block.Request) {
	v := o.volume
	r := o.user
	err := o.Err
	if o.above {
		if o.layer == v.layers {
			v.layered--
		} else {
			v.former--
		}
		o.answer(err)
		return
	}
	if !o.below {
		v.bypassing--
	}
	if r.Op == block.Flush {
		if err != nil || v.flushErr == nil { // one that only reports an earlier loss says nothing about later writes
			v.flushed = max(v.flushed, o.covers)
		}
		if err == nil {
			err, v.flushErr = v.flushErr, nil
		} else if v.refusal == nil {
			v.recordPossibleLoss(err) // others have written since this flush began
		}
	}
	if err != nil {
		v.failed(&o.Request)
	} else if r.Op == block.Write || r.Op == block.Zero {
		v.changes++
	}
	o.answer(err)
	v.release()
	v.serving--
	v.stopIfIdle()
}

func (o *op) answer(err error) {
	v, r := o.volume, o.user
	v.usedUntil = v.Loop.Now() + usersLinger
	v.share.Leave()
	if !o.uncounted {
		took := v.Loop.Now() - o.begun
		v.counters.InFlight--
		v.counters.Count(r, took, err)
		v.trace.add(Record{At: o.begun, Took: took, Op: r.Op, Offset: r.Offset, Length: r.Length, Err: err})
	}
	r.Extents = o.Extents
	o.user = nil
	o.Data = nil
	o.Extents = nil
	o.Err = nil
	o.Disk = nil
	o.next = v.freeOps
	v.freeOps = o
	v.Loop.Complete(r, err)
}

// failed tells once of each disk that nothing stands in for.
func (v *Volume) failed(r *block.Request) {
	if v.refusal != nil || r.Op == block.Status || !errors.Is(r.Err, block.ErrIO) && !errors.Is(r.Err, block.ErrGone) {
		return
	}
	if r.Disk != nil && !v.told[*r.Disk] {
		v.told[*r.Disk] = true
		v.Event(DiskFailed{Disk: *r.Disk, Err: r.Err})
	}
}

// Prepare builds a table beside the one in force. It holds new requests, waits
// until the disks have answered all others, and calls done: the volume then stays
// held until Resume. With an error, nothing has changed and nothing is held.
// Requests that wait for vold do not hinder it. One Prepare at a time; if Resume
// aborts it before it is done, done is not called.
func (v *Volume) Prepare(t *tablepb.Table, done func(error)) {
	fail := func(err error) { done(fmt.Errorf("table of volume %s: %w", t.GetName(), err)) }
	if v.next != nil {
		fail(errors.New("another one is being prepared: end that first"))
		return
	}
	next, err := v.build(t)
	if err != nil {
		fail(err)
		return
	}
	v.next = next
	v.hold()
	v.quiesce(func() {
		if err := v.checkShifts(next.shifting); err != nil {
			v.Resume(true)
			fail(err)
			return
		}
		next.ready(func(err error) {
			if v.next != next {
				return
			}
			if err != nil {
				v.Resume(true)
				fail(err)
				return
			}
			v.prepared = true
			done(nil)
		})
	})
}

func (v *Volume) hold() {
	if !v.held {
		v.held, v.heldSince = true, v.Loop.Now()
	}
	v.updateHurry()
}

// quiesce calls then when no disk has anything of this volume.
func (v *Volume) quiesce(then func()) {
	v.relayout.suspend()
	for _, m := range v.mirrors {
		i := slices.IndexFunc(v.next.mirrors, func(p *mirrorPlan) bool { return p.mirror == m })
		droppedWhileBusy := i < 0 && m.inFlight > 0
		shrinks := i >= 0 && v.next.mirrors[i].size < m.size
		if droppedWhileBusy || shrinks {
			m.leave() // what it has now has no place later
		} else {
			m.suspended = true
		}
	}
	v.idle = then
	v.notifyIfIdle()
}

// Resume ends the hold with the prepared table, or with the old one. Before the
// first table is in force, an abort leaves the volume held.
func (v *Volume) Resume(abort bool) {
	next := v.next
	if next == nil {
		return
	}
	if !abort && !v.prepared {
		panic("target: resumed with a table that is not prepared")
	}
	v.next, v.prepared = nil, false
	if abort {
		v.idle = nil
		next.drop()
	} else {
		v.info = next.info
		v.id = next.id
		v.table = next.table
		v.root = next.root
		v.disks = next.disks
		v.limits.set(next.table.GetLimits())
		v.share.SetPriority(fair.Priority(next.table.GetPriority()))
		clear(v.told)
		v.mirrors = next.adopt(v.mirrors)
		if next.diskReopened {
			v.recordPossibleLoss(errDiskReopened)
		}
		v.relayout = next.relayout.adopt()
		v.shifting = next.shifting.adopt()
		v.heat.cover(v.info.Size, v.Loop.Now())
	}
	v.share.Keep(func(d block.Device) bool { return v.Uses(holemap.Below(d)) })
	v.resume()
}

func (v *Volume) resume() {
	if v.root == nil {
		return // nothing to go on with
	}
	v.held = false
	v.updateHurry()
	for _, m := range v.mirrors {
		m.resume()
	}
	v.relayout.resume()
	v.shifting.resume()
	v.admit()
}

var errDiskReopened = errors.New("a disk was disconnected, and may have lost unflushed writes")

// Refuse has every request fail with err from now on, also those that are held or
// wait for vold: the end of a lease, or of iod. With nil the volume serves again.
func (v *Volume) Refuse(err error) {
	v.refusal = err
	v.updateHurry()
	if err == nil {
		v.shifting.resume()
		return
	}
	for _, m := range v.mirrors {
		m.refuse(err)
	}
	v.relayout.refuse(err)
	v.admit()
}

// Forget a volume that is over although its disks have not answered: what it shares with others is theirs.
func (v *Volume) Forget() {
	v.share.Keep(func(block.Device) bool { return false })
	for _, m := range v.mirrors {
		if m.sums != nil {
			m.sums.close()
		}
	}
}

// Stop holds the volume, lets it finish what it has, flushes it, and notes in the
// maps that all copies are alike; then it calls done. Without an error the next
// start has nothing to repair. The volume is over: it stays held, and its disks are free. Requests that wait for vold
// keep it waiting, too: Refuse ends that.
func (v *Volume) Stop(done func(error)) {
	if v.next != nil || v.pendingStop != nil {
		done(errors.New("the volume is stopping already, or a table is being prepared: end that first"))
		return
	}
	if v.root == nil {
		done(nil)
		return
	}
	v.hold()
	v.pendingStop = func() {
		f := &finalFlush{volume: v, done: done}
		f.Op, f.Owner = block.Flush, f
		v.busy++
		v.root.Submit(&f.Request)
	}
	v.stopIfIdle()
}

func (v *Volume) stopIfIdle() {
	if v.serving == 0 && v.pendingStop != nil {
		parting := v.pendingStop
		v.pendingStop = nil
		parting()
	}
}

// A finalFlush is the one with which Stop ends a volume.
type finalFlush struct {
	block.Request
	volume *Volume
	done   func(error)
}

func (f *finalFlush) Completed(*block.Request) {
	f.volume.release()
	if f.Err != nil {
		f.done(f.Err)
		return
	}
	closeAll(&f.volume.core, f.volume.mirrors, f.done)
}
