package ring

import (
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// lookEvery is how often disks that hang are looked for, and requests whose time has come ([block.Request.Until]).
const lookEvery = 250 * time.Millisecond

// watchDisks while they have requests.
func (l *Loop) watchDisks() {
	if l.looking.Index == 0 {
		l.looking.Fire = l.look
		l.Set(&l.looking, l.Now()+lookEvery)
	}
}

// look for requests whose time has come, and for disks that keep others from being served.
func (l *Loop) look() {
	more, several := false, false
	var slow *Disk
	l.memory.unrenewed = 0
	l.pending = l.machine.appendPending(l.pending[:0])
	for _, o := range l.pending {
		if !o.ofDisk {
			continue
		}
		t := o.owner.(*transfer)
		d := t.disk
		more = true
		if l.Now()-t.begun < lookEvery {
			continue
		}
		several, slow = several || slow != nil && slow != d, d
		if t.r != nil && d.flushing != t && d.due(t.r) && l.machine.giveUp(o) {
			r := t.r
			t.r = nil
			if r.Op != block.Read {
				d.given = append(d.given, span{t, r.Offset, r.End()})
			}
			t.giveBack(r)
		}
		if d.flushing == t {
			t.r, d.flushes = t.giveBackDue(t.r), t.giveBackDue(d.flushes)
		}
		if t.given {
			d.late = t.giveBackDue(d.late)
		}
	}
	clear(l.pending) // or it would keep streams that have been closed
	if l.memory.unrenewed > 0 {
		l.supply.fresh = l.memory.unrenewed
		l.restock()
	}
	// Relief starts threads, which need memory. When memory is short that can wait for this loop, so it is risked only
	// when one disk may be holding up another.
	l.relieved = several || l.relieved && slow != nil
	l.machine.relieve(l.relieved)
	if more {
		l.Set(&l.looking, l.Now()+lookEvery)
	}
}

// due: the time of a request has come, or it has one and the disk is known to hang (B7).
func (d *Disk) due(r *block.Request) bool {
	return r.Until != nil && *r.Until != 0 && (*r.Until <= d.loop.Now() || d.silent > 0)
}

// giveBack a request that waits for this call.
func (t *transfer) giveBack(r *block.Request) {
	d := t.disk
	if !t.given {
		t.given = true
		d.silent++
	}
	err := fmt.Errorf("%w: %s does not answer", block.ErrGone, d.path)
	r.Next = nil
	d.counters.Count(r, d.loop.Now()-t.begun, err)
	d.loop.Complete(r, err)
}

// giveBackDue requests of a chain, and return the others.
func (t *transfer) giveBackDue(r *block.Request) (left *block.Request) {
	for r != nil {
		next := r.Next
		if t.disk.due(r) {
			t.giveBack(r)
		} else {
			r.Next, left = left, r
		}
		r = next
	}
	return left
}

// overtakes a write that was given back and is still on its way.
func (d *Disk) overtakes(r *block.Request) bool {
	if r.Op != block.Write && r.Op != block.Zero {
		return false
	}
	for _, s := range d.given {
		if s.from < r.End() && r.Offset < s.to {
			return true
		}
	}
	return false
}

// renew the memory below some addresses: it keeps its content, and the kernel keeps the old one, which it has pinned,
// as long as it needs that. The new pages are fresh ones, so nothing waits for memory.
func (a *arena) renew(data []byte) error {
	r, n := a.find(uintptr(unsafe.Pointer(&data[0])))
	if r == nil || a.grown == nil {
		return unix.EFAULT
	}
	from := int(uintptr(unsafe.Pointer(&data[0]))-r.base) &^ (page - 1)
	to := (int(uintptr(unsafe.Pointer(&data[0]))-r.base) + len(data) + page - 1) &^ (page - 1)
	mem := r.mem[from:to]
	if len(a.fresh) < len(mem) {
		a.unrenewed += len(mem)
		return unix.ENOMEM
	}
	copy(a.fresh, mem)
	size := uintptr(len(mem))
	_, err := unix.MremapPtr(unsafe.Pointer(&a.fresh[0]), size, unsafe.Pointer(&mem[0]), size,
		unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED)
	if err != nil {
		return err
	}
	a.fresh = a.fresh[len(mem):]
	a.grown(n, r.mem) // pinned anew, for what comes
	return nil
}
