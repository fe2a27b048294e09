package ring

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A Disk is a block device or a file, read and written past the page cache.
type Disk struct {
	loop *Loop
	path string
	fd   int
	info block.Info
	// sequence of the block device behind the descriptor: another one of its name has another.
	sequence string
	// lookup follows the path of a file.
	lookup lookup
	// end is nil for a block device.
	end *fileEnd
	// backing is nil for all but loop devices.
	backing *backing

	// inMemory is true for a file on a tmpfs.
	inMemory bool
	// helpers make its calls; nil: it needs none.
	helpers *helpers
	// handedOver counts the calls on their way that the loop does not make itself.
	handedOver int

	flight int // system calls on their way
	// given are writes on their way whose requests were given back, late the requests that must not overtake them.
	given []span
	late  *block.Request
	// silent counts calls on their way whose requests were given back.
	silent int
	closed func()
	// revoked: system calls get no descriptor any more.
	revoked bool
	// flushing is the flush on its way. Those that come later wait for the next one, unless it covers all that was written.
	flushing *transfer
	covers   bool
	flushes  *block.Request
	habit    habit
	// shared: writes reach the disk through other devices, too.
	shared bool
	lapse  lapse
	// What the kernel can't do here, learnt from its answers.
	noZeroRange, noPunch, noDiscard bool

	seeker     seeker
	discarding sync.Mutex
	counters   block.Counters
}

// habit of whoever uses a disk: a database's log is written, flushed, written and flushed, each after the other's end. Then the
// flush begins when the write has ended, and need not wait until that is known and the flush has been asked for.
type habit struct {
	wrote bool // a write was the last that ended, and the only one on its way
	pairs int  // so often a flush was what came next
}

// habitual pairs of a write and a flush let us expect another one.
const habitual = 4

// next request that comes.
func (h *habit) next(op block.Op) {
	if h.wrote && op == block.Flush {
		h.pairs++
	} else if h.wrote {
		h.pairs = 0
	}
	h.wrote = false
}

// transfer is a request and the system call that it is at.
type transfer struct {
	op
	disk  *Disk
	r     *block.Request
	done  int64 // bytes
	begun time.Duration
	// tries of a call that the kernel wants repeated
	tries int
	given bool // a request of it was given back
	next  *transfer
}

// span of a disk that a transfer writes.
type span struct {
	t        *transfer
	from, to int64
}

// Path that the disk was opened by.
func (d *Disk) Path() string { return d.path }

// Info implements [block.Device].
func (d *Disk) Info() block.Info { return d.info }

// ReadAt implements [io.ReaderAt], to look at a disk before it is used. It waits for
// the disk, so it is called by any goroutine, not within the loop.
func (d *Disk) ReadAt(b []byte, offset int64) (int, error) {
	n, err := unix.Pread(d.fd, b, offset)
	if err == nil && n < len(b) {
		err = io.ErrUnexpectedEOF
	}
	return max(n, 0), err
}

// Counters of requests since the disk was opened.
func (d *Disk) Counters() block.Counters {
	c := d.counters
	c.InFlight = int64(d.flight)
	return c
}

// Submit implements [block.Device].
func (d *Disk) Submit(r *block.Request) {
	r.Next = nil
	d.loop.watchDisks()
	d.habit.next(r.Op)
	if err := d.lapse.tell(r.Op); err != nil {
		d.loop.Complete(r, err)
		return
	}
	if err := d.checkEnd(r); err != nil {
		d.counters.Count(r, 0, err)
		d.loop.Complete(r, err)
		return
	}
	if len(d.given) > 0 && d.overtakes(r) {
		r.Next, d.late = d.late, r
		return
	}
	switch r.Op {
	case block.Flush:
		if d.flushing != nil && d.covers && !d.shared {
			r.Next, d.flushing.r = d.flushing.r, r
			return
		}
		r.Next, d.flushes = d.flushes, r
		if d.flushing == nil {
			d.flush()
		}
	case block.Read:
		d.transfer(r).rest()
	case block.Write:
		d.transfer(r).rest()
	case block.Zero:
		d.zero(r)
	case block.Status:
		d.status(r)
	default:
		d.loop.Complete(r, fmt.Errorf("%s: %w: %s", d.path, block.ErrInvalid, r.Op))
	}
}

func (d *Disk) zero(r *block.Request) {
	t := d.transfer(r)
	switch {
	case r.Flags&block.Hint != 0 && !d.info.FastZero && !d.noDiscard:
		t.discard()
		return
	case r.Flags&block.Fast != 0 && !d.info.FastZero:
		t.end(block.ErrNotFast)
		return
	case r.Flags&block.Unmap != 0 && !d.noPunch:
		t.flags = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE
	case !d.noZeroRange:
		t.flags = unix.FALLOC_FL_ZERO_RANGE | unix.FALLOC_FL_KEEP_SIZE
	case r.Flags&block.Fast != 0: // it was believed to be fast
		t.end(block.ErrNotFast)
		return
	default:
		t.rest()
		return
	}
	t.offset, t.length = r.Offset, r.Length
	t.begin(opAllocate)
}

func (d *Disk) transfer(r *block.Request) *transfer {
	t := d.loop.transfers
	if t == nil {
		t = &transfer{}
		t.owner, t.ofDisk = t, true
	} else {
		d.loop.transfers = t.next
	}
	t.next = nil
	t.disk, t.r, t.done, t.tries = d, r, 0, 0
	t.fd, t.flags, t.begun = d.fd, 0, d.loop.Now()
	t.helpers = d.helpers
	d.flight++
	return t
}

func (t *transfer) begin(kind opKind) {
	t.kind = kind
	if t.disk.revoked {
		t.fd = -1
	}
	t.route()
	t.disk.loop.machine.start(&t.op)
}

// rest of the data: a read, a write, or a write of zeroes.
func (t *transfer) rest() {
	kind := opWrite
	t.offset = t.r.Offset + t.done
	switch t.r.Op {
	case block.Read:
		kind = opRead
		t.data = t.r.Data[t.done:]
	case block.Write:
		t.data = t.r.Data[t.done:]
	case block.Zero:
		t.data = t.disk.loop.zeroes()
		t.data = t.data[:min(int64(len(t.data)), t.r.Length-t.done)]
	}
	if t.r.Flags&block.FUA != 0 && kind == opWrite {
		t.flags = unix.RWF_DSYNC
	}
	t.begin(kind)
}

// ended implements [ender].
func (t *transfer) ended(_ *op, res int) {
	d, r := t.disk, t.r
	if !t.inline {
		d.handedOver--
	}
	if r == nil && d.flushing != t { // it was given back
		t.end(nil)
		return
	}
	if res < 0 {
		t.failed(unix.Errno(-res))
		return
	}
	switch t.kind {
	case opRead, opWrite:
		t.done += int64(res)
		switch {
		case t.done == r.Length:
			t.end(nil)
		case res == 0: // the file is shorter than it was
			t.end(&DiskError{d.path, r.Op, r.Offset, r.Length, unix.ENXIO})
		default:
			t.rest()
		}
	case opAllocate:
		if r.Flags&block.FUA != 0 {
			t.begin(opSync)
			return
		}
		t.end(nil)
	case opSync:
		t.end(nil)
	}
}

func (t *transfer) failed(e unix.Errno) {
	const most = 1000
	d, r := t.disk, t.r
	switch {
	case (e == unix.EAGAIN || e == unix.EINTR || e == unix.ECANCELED) && t.tries < most:
		// io_uring cancels a call before it begins when a signal keeps the kernel from starting a thread for it.
		t.tries++
		t.begin(t.kind)
	case t.kind == opAllocate && (e == unix.EOPNOTSUPP || e == unix.ENOSYS || e == unix.ENODEV):
		if t.flags&unix.FALLOC_FL_PUNCH_HOLE != 0 {
			d.noPunch = true
			// The kernel takes fast zeroes from a device that has refused them once, and then writes them.
			d.info.FastZero = d.info.FastZero && d.end != nil
		} else {
			d.noZeroRange = true
		}
		d.flight--
		t.release()
		d.zero(r)
	case d.flushing == t:
		t.end(&DiskError{d.path, block.Flush, 0, 0, e})
	case e == unix.ENOSPC && r.End() > d.PresentSize(): // a block device says that beyond its end, too
		t.end(d.errShrunk(d.PresentSize()))
	default:
		t.end(&DiskError{d.path, r.Op, r.Offset, r.Length, e})
	}
}

func (t *transfer) release() {
	l := t.disk.loop
	t.r, t.data, t.disk = nil, nil, nil
	t.next, l.transfers = l.transfers, t
}

// end a request, or all flushes that this one stands for.
func (t *transfer) end(err error) {
	d, r := t.disk, t.r
	isFlush := d.flushing == t
	switch {
	case r != nil:
		err = cmp.Or(err, d.lapse.tell(r.Op)) // what was read may be what the disk has gone back to
	case isFlush && err != nil:
		d.lapse = lapse{err: err}
	}
	if !isFlush && (r == nil || r.Op != block.Read) {
		d.covers = false
	}
	d.habit.wrote = !d.shared && d.flight == 1 && err == nil && r != nil && r.Op == block.Write &&
		r.Flags&block.FUA == 0
	if r != nil && r.Op == block.Zero {
		d.seeker.zeroed(r)
	}
	took := d.loop.Now() - t.begun
	if t.given {
		t.given = false
		d.silent--
	}
	t.release()
	d.flight--
	for r != nil {
		next := r.Next
		r.Next = nil
		d.counters.Count(r, took, err)
		d.loop.Complete(r, err)
		r = next
	}
	if isFlush {
		d.flushing = nil
	}
	if d.flushing == nil && (d.flushes != nil || d.habit.wrote && d.habit.pairs >= habitual && d.closed == nil) {
		d.flush()
	}
	if i := slices.IndexFunc(d.given, func(s span) bool { return s.t == t }); i >= 0 {
		d.given = slices.Delete(d.given, i, i+1)
		late := d.late
		for d.late = nil; late != nil; {
			next := late.Next
			d.Submit(late)
			late = next
		}
	}
	if d.flight == 0 && d.closed != nil {
		d.shut()
	}
}

// flush for all that wait, or will ask for it soon: R3.
func (d *Disk) flush() {
	d.covers = true
	d.flushing = d.transfer(d.flushes)
	d.flushes = nil
	d.flushing.begin(opSync)
}

// ShareCache tells the disk that it is one of several paths. It can't know then what a flush has to cover, so each
// one begins after it was asked for.
func (d *Disk) ShareCache() { d.shared = true }

// Revoke the disk: somebody else writes there now. Every request fails from now on; what the kernel has already can't be called back.
func (d *Disk) Revoke() {
	d.revoked = true
	if d.helpers != nil {
		d.helpers.revoked.Store(true)
	}
}

// Close the disk once nothing is on its way any more, and then call done. The lock
// ends with the last system call, so that whoever gets it next comes after it.
func (d *Disk) Close(done func()) {
	d.closed = done
	if d.flight == 0 {
		d.shut()
	}
}

func (d *Disk) shut() {
	done := d.closed
	d.closed = nil
	fd := d.fd
	d.fd = -1
	go func() { // closing may wait for the disk
		_ = unix.Close(fd)
		if d.backing != nil {
			_ = unix.Close(d.backing.fd)
		}
		_ = d.loop.Do(done)
	}()
}
