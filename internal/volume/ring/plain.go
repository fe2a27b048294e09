package ring

import (
	"encoding/binary"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// plain is a [machine] without io_uring: a goroutine for each system call. Those of
// disks have memory of their own, since a disk that hangs keeps it, and no loop can wait for that.
type plain struct {
	memory *arena
	ops    map[*op]struct{} // on their way
	// bells are the eventfds that cancel the receives on their way; spare ones have never rung.
	bells map[*op]bell
	spare []int
	// wakeLoop ends the loop's wait.
	wakeLoop func()

	sync.Mutex
	first, last *op // ended
	woken       chan struct{}
	timer       *time.Timer
}

type bell struct {
	fd   int
	rung bool
}

func newPlain(memory *arena) *plain {
	p := &plain{memory: memory, ops: map[*op]struct{}{}, woken: make(chan struct{}, 1), timer: time.NewTimer(time.Hour)}
	p.bells = map[*op]bell{}
	p.wakeLoop = p.wake
	p.timer.Stop()
	return p
}

func (p *plain) start(o *op) {
	p.ops[o] = struct{}{}
	does := *o
	if o.pinned = false; o.ofDisk && len(o.data) > 0 {
		if own, err := p.memory.alloc(len(o.data)); err == nil {
			if o.kind == opWrite {
				copy(own, o.data)
			}
			does.data, o.own, o.pinned = own, own, true
		}
	}
	cancelled := -1
	if o.kind == opReceive {
		cancelled = p.addBell(o)
	}
	go p.carry(o, &does, cancelled)
}

// addBell returns a descriptor that becomes readable when a call is cancelled; -1: the machine has none left.
func (p *plain) addBell(o *op) (fd int) {
	var err error
	if n := len(p.spare); n > 0 {
		fd, p.spare = p.spare[n-1], p.spare[:n-1]
	} else if fd, err = unix.Eventfd(0, unix.EFD_CLOEXEC); err != nil {
		return -1
	}
	p.bells[o] = bell{fd: fd}
	return fd
}

func (p *plain) removeBell(o *op) {
	b, has := p.bells[o]
	delete(p.bells, o)
	if has && b.rung {
		_ = unix.Close(b.fd)
	} else if has {
		p.spare = append(p.spare, b.fd)
	}
}

func (p *plain) appendPending(to []*op) []*op {
	for o := range p.ops {
		to = append(to, o)
	}
	return to
}

func (p *plain) giveUp(o *op) bool {
	if len(o.data) > 0 && !o.pinned {
		return false
	}
	o.data = nil
	return true
}

func (p *plain) cancel(o *op) bool {
	b, has := p.bells[o]
	if !has {
		_, onItsWay := p.ops[o]
		return !onItsWay
	}
	p.bells[o] = bell{fd: b.fd, rung: true}
	_, err := unix.Write(b.fd, binary.NativeEndian.AppendUint64(nil, 1))
	return err == nil
}

// awaitInput returns false if the call is cancelled before there is any.
func awaitInput(fd, cancelled int) bool {
	fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}, {Fd: int32(cancelled), Events: unix.POLLIN}}
	for {
		if _, err := unix.Poll(fds, -1); err != unix.EINTR {
			return err != nil || fds[0].Revents != 0
		}
	}
}

func (p *plain) relieve(bool) {} // each call has a thread

// carry out what a call does, and say so.
func (p *plain) carry(o, does *op, cancelled int) {
	res := -int(unix.ECANCELED)
	switch {
	case does.helpers != nil:
		res = does.helpers.call(does)
	case cancelled < 0 || awaitInput(does.fd, cancelled):
		res = call(does)
	}
	p.Lock()
	o.res, o.next = res, nil
	if p.last == nil {
		p.first = o
	} else {
		p.last.next = o
	}
	p.last = o
	p.wakeLoop() // under the lock: once the loop has seen the last call end, it may close what wakes it
	p.Unlock()
}

func (p *plain) wake() {
	select {
	case p.woken <- struct{}{}:
	default: // it will look anyhow
	}
}

func (p *plain) wait(limit time.Duration) {
	switch {
	case limit < 0:
		<-p.woken
	case limit > 0:
		p.timer.Reset(limit)
		select {
		case <-p.woken:
		case <-p.timer.C:
		}
		p.timer.Stop()
	}
	p.reap()
}

// reap tells the owners of what has ended.
func (p *plain) reap() {
	p.Lock()
	o := p.first
	p.first, p.last = nil, nil
	p.Unlock()
	for o != nil {
		next := o.next
		o.next = nil
		delete(p.ops, o)
		p.removeBell(o)
		if own := o.own; own != nil {
			if o.own = nil; o.kind == opRead && o.res > 0 {
				copy(o.data, own[:o.res])
			}
			p.memory.free(own)
		}
		o.owner.ended(o, o.res)
		o = next
	}
}

func (p *plain) close() {
	for _, fd := range p.spare {
		_ = unix.Close(fd)
	}
}

// call does what io_uring would, and returns what it would.
func call(o *op) int {
	var n int
	var err error
	for {
		switch o.kind {
		case opRead:
			n, err = unix.Pread(o.fd, o.data, o.offset)
		case opWrite:
			n, err = unix.Pwritev2(o.fd, [][]byte{o.data}, o.offset, int(o.flags))
		case opSync:
			err = unix.Fdatasync(o.fd)
		case opAllocate:
			err = unix.Fallocate(o.fd, o.flags, o.offset, o.length)
		case opReceive:
			n, err = unix.Read(o.fd, o.data)
		case opSend:
			r, _, e := unix.Syscall(unix.SYS_SENDMSG, uintptr(o.fd), uintptr(unsafe.Pointer(o.message)), unix.MSG_NOSIGNAL)
			if n, err = int(r), nil; e != 0 {
				err = e
			}
		case opPoll:
			fds := []unix.PollFd{{Fd: int32(o.fd), Events: unix.POLLIN}}
			n, err = unix.Poll(fds, -1)
		}
		if err != unix.EINTR {
			break
		}
	}
	if e, ok := err.(unix.Errno); ok {
		return -int(e)
	}
	return n
}
