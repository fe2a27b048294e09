package ring

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The part of linux/io_uring.h that is used here.
const (
	setupCQSize       = 1 << 3
	setupClamp        = 1 << 4
	setupSubmitAll    = 1 << 7
	setupTaskrunFlag  = 1 << 9
	setupLongEntries  = 1 << 10
	setupSingleIssuer = 1 << 12
	setupDeferTaskrun = 1 << 13

	offSQRing = 0
	offCQRing = 0x8000000
	offSQEs   = 0x10000000

	enterGetEvents = 1 << 0
	enterExtArg    = 1 << 3

	sqCQOverflow = 1 << 1
	sqTaskrun    = 1 << 2

	registerBuffers2      = 15
	registerBuffersUpdate = 16
	registerSparse        = 1
	registerClock         = 29
	registerMostWorkers   = 19

	codeFsync      = 3
	codeReadFixed  = 4
	codeWriteFixed = 5
	codePoll       = 6
	codeSendmsg    = 9
	codeCancel     = 14
	codeFallocate  = 17
	codeRead       = 22
	codeWrite      = 23
	codeRecv       = 27
	codeCommand    = 46

	fsyncDataSync = 1
)

type setupParams struct {
	sqEntries, cqEntries, flags, sqThreadCPU, sqThreadIdle, features, wqFD uint32
	resv                                                                   [3]uint32
	sq                                                                     struct {
		head, tail, ringMask, ringEntries, flags, dropped, array, resv uint32
		userAddr                                                       uint64
	}
	cq struct {
		head, tail, ringMask, ringEntries, overflow, cqes, flags, resv uint32
		userAddr                                                       uint64
	}
}

// entry is a submission.
type entry struct {
	code     uint8
	flags    uint8
	priority uint16
	fd       int32
	offset   uint64
	address  uint64
	length   uint32
	opFlags  uint32
	user     uint64
	buffer   uint16
	_        uint16
	_        uint32
	// arguments of a driver's command.
	arguments [2]uint64
}

type completion struct {
	user  uint64
	res   int32
	flags uint32
}

type waitArgument struct {
	mask     uint64
	maskSize uint32
	_        uint32
	time     uint64
}

// uring is a [machine] of one io_uring. Its kernel side works only while the
// loop's thread asks for events (DEFER_TASKRUN): a busy thread is not interrupted,
// and one flag in shared memory tells a spinning one that there is something to
// ask for.
type uring struct {
	fd      int
	entries []entry
	cqes    []completion
	mapped  [][]byte

	sqHead, sqTail, sqFlags *uint32
	cqHead, cqTail          *uint32
	sqMask, cqMask          uint32
	tail                    uint32 // of the submissions
	submitted               uint32 // up to here

	ops  []*op    // on their way
	free []uint32 // places in ops
	// inline has the calls that the next wait makes itself.
	inline, spareInline []*op
	argument            waitArgument
	timeout             unix.Timespec
	idle                bool // nothing has come for a while

	memory  *arena
	event   int // wakes the loop
	counter []byte
	waking  op

	// Disks and clients are waited for by different habits: a disk needs no processor, and its answer may be worth
	// looking for where a client's next request is not.
	forDisks, forClients spinner
	disks                int // calls on their way to disks

	// The kernel has few threads for calls that wait, as flushes do, and a disk that hangs keeps those that it has got.
	workers, extra uint32 // as at the start, and beside them while a disk hangs
}

func newUring(memory *arena, spin time.Duration) (*uring, error) {
	p := setupParams{
		flags:     setupCQSize | setupClamp | setupSubmitAll | setupTaskrunFlag | setupSingleIssuer | setupDeferTaskrun,
		cqEntries: 4096,
	}
	fd, _, e := unix.Syscall(unix.SYS_IO_URING_SETUP, 512, uintptr(unsafe.Pointer(&p)), 0)
	if e != 0 {
		return nil, fmt.Errorf("io_uring_setup: %w", e)
	}
	u := &uring{fd: int(fd), memory: memory, event: -1, forDisks: spinner{limit: spin}, forClients: spinner{limit: spin}}
	if err := u.open(&p); err != nil {
		u.close()
		return nil, err
	}
	return u, nil
}

func (u *uring) mapRings(p *setupParams) (err error) {
	mapping := func(offset int64, size uint32) []byte {
		if err != nil {
			return nil
		}
		var b []byte
		b, err = unix.Mmap(u.fd, offset, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_POPULATE)
		if err == nil {
			u.mapped = append(u.mapped, b)
		}
		return b
	}
	sq := mapping(offSQRing, p.sq.array+p.sqEntries*4)
	cq := mapping(offCQRing, p.cq.cqes+p.cqEntries*uint32(unsafe.Sizeof(completion{})))
	entrySize := uint32(unsafe.Sizeof(entry{}))
	if p.flags&setupLongEntries != 0 {
		entrySize *= 2
	}
	sqes := mapping(offSQEs, p.sqEntries*entrySize)
	if err != nil {
		return fmt.Errorf("mapping the ring: %w", err)
	}
	word := func(b []byte, offset uint32) *uint32 { return (*uint32)(unsafe.Pointer(&b[offset])) }
	u.sqHead, u.sqTail, u.sqFlags = word(sq, p.sq.head), word(sq, p.sq.tail), word(sq, p.sq.flags)
	u.cqHead, u.cqTail = word(cq, p.cq.head), word(cq, p.cq.tail)
	u.sqMask, u.cqMask = *word(sq, p.sq.ringMask), *word(cq, p.cq.ringMask)
	u.entries = unsafe.Slice((*entry)(unsafe.Pointer(&sqes[0])), p.sqEntries)
	u.cqes = unsafe.Slice((*completion)(unsafe.Pointer(&cq[p.cq.cqes])), p.cqEntries)
	array := unsafe.Slice(word(sq, p.sq.array), p.sqEntries)
	for i := range array {
		array[i] = uint32(i)
	}
	return nil
}

func (u *uring) open(p *setupParams) (err error) {
	if err := u.mapRings(p); err != nil {
		return err
	}
	u.registerMemory()
	// Timers count suspended time, as [Loop.Now] does. Before Linux 6.12 they are late after a suspension.
	clock := [4]uint32{unix.CLOCK_BOOTTIME}
	_ = u.register(registerClock, unsafe.Pointer(&clock), 0)
	if u.event, err = unix.Eventfd(0, unix.EFD_CLOEXEC); err != nil {
		return err
	}
	if u.counter, err = u.memory.alloc(8); err != nil {
		return err
	}
	u.waking = op{owner: u, kind: opRead, fd: u.event, data: u.counter, length: 8}
	u.start(&u.waking)
	return nil
}

// registerMemory pins the arena once, not at each request.
func (u *uring) registerMemory() {
	const most = 64
	register := struct {
		count, flags uint32
		_            uint64
		data, tags   uint64
	}{count: most, flags: registerSparse}
	if u.register(registerBuffers2, unsafe.Pointer(&register), unsafe.Sizeof(register)) != nil {
		return
	}
	u.memory.grown = func(n int, mem []byte) {
		iov := unix.Iovec{Base: &mem[0], Len: uint64(len(mem))}
		update := struct {
			offset, _  uint32
			data, tags uint64
			count, _   uint32
		}{offset: uint32(n), data: uint64(uintptr(unsafe.Pointer(&iov))), count: 1}
		// A limit on locked memory may refuse a large region, and allow a later small one.
		u.memory.regions[n].registered = n < most &&
			u.register(registerBuffersUpdate, unsafe.Pointer(&update), unsafe.Sizeof(update)) == nil
	}
	for i, r := range u.memory.regions {
		u.memory.grown(i, r.mem)
	}
}

// relieve implements [machine].
func (u *uring) relieve(hangs bool) {
	if !hangs && u.extra == 0 {
		return
	}
	most := [2]uint32{}
	if u.workers == 0 { // zeroes ask only
		if u.register(registerMostWorkers, unsafe.Pointer(&most), uintptr(len(most))) != nil {
			return
		}
		u.workers = most[0]
	}
	extra := uint32(0)
	if hangs {
		extra = max(u.extra, uint32(u.disks))
	}
	if extra == u.extra {
		return
	}
	if most = [2]uint32{u.workers + extra}; u.register(registerMostWorkers, unsafe.Pointer(&most),
		uintptr(len(most))) != nil {
		return
	}
	if u.extra = extra; hangs {
		_ = u.stir()
	}
}

// stir the kernel's threads: it starts those that it may have when a call comes that needs one.
func (u *uring) stir() error {
	file, err := unix.MemfdCreate("ring", unix.MFD_CLOEXEC)
	if err != nil {
		return err
	}
	first := &firstCall{op: op{kind: opSync, fd: file}}
	first.owner = first
	u.start(&first.op)
	return nil
}

// oneWorker has the kernel start the only thread that it may use beside this one,
// for calls that wait, as flushes do. Started later, when memory is short, it could wait for us.
func (u *uring) oneWorker() error {
	most := [2]uint32{1, 1} // for files, and for what is none
	if err := u.register(registerMostWorkers, unsafe.Pointer(&most), uintptr(len(most))); err != nil {
		return fmt.Errorf("limit the kernel's threads: %w", err)
	}
	return u.stir()
}

type firstCall struct{ op }

func (f *firstCall) ended(*op, int) { _ = unix.Close(f.fd) }

func (u *uring) register(code int, arg unsafe.Pointer, size uintptr) error {
	_, _, e := unix.Syscall6(unix.SYS_IO_URING_REGISTER, uintptr(u.fd), uintptr(code), uintptr(arg), size, 0, 0)
	if e != 0 {
		return e
	}
	return nil
}

func (u *uring) wake() {
	one := [8]byte{1}
	_, _ = unix.Write(u.event, one[:]) // full is awake, too
}

// ended: the loop was woken.
func (u *uring) ended(o *op, res int) { u.start(o) }

func (u *uring) start(o *op) {
	if o.inline {
		u.inline = append(u.inline, o)
		return
	}
	slot := uint32(len(u.ops))
	if n := len(u.free); n > 0 {
		slot, u.free = u.free[n-1], u.free[:n-1]
		u.ops[slot] = o
	} else {
		u.ops = append(u.ops, o)
	}
	if o.ofDisk {
		u.disks++
	}
	for u.tail-u.submitted == uint32(len(u.entries)) {
		u.enter(0, 0)
	}
	o.pinned = false
	e := &u.entries[u.tail&u.sqMask]
	*e = entry{fd: int32(o.fd), user: uint64(slot)}
	switch o.kind {
	case opRead, opWrite:
		e.code, e.offset, e.opFlags = codeRead, uint64(o.offset), o.flags
		fixed := uint8(codeReadFixed)
		if o.kind == opWrite {
			e.code, fixed = codeWrite, codeWriteFixed
		}
		e.address, e.length = uint64(uintptr(unsafe.Pointer(&o.data[0]))), uint32(len(o.data))
		if r, n := u.memory.find(uintptr(e.address)); r != nil && r.registered {
			e.code, e.buffer, o.pinned = fixed, uint16(n), true
		}
	case opSync:
		e.code, e.opFlags = codeFsync, fsyncDataSync
	case opAllocate:
		e.code, e.offset, e.address, e.length = codeFallocate, uint64(o.offset), uint64(o.length), o.flags
	case opReceive:
		e.code, e.address, e.length = codeRecv, uint64(uintptr(unsafe.Pointer(&o.data[0]))), uint32(len(o.data))
	case opSend:
		e.code, e.address, e.length, e.opFlags = codeSendmsg, uint64(uintptr(unsafe.Pointer(o.message))), 1, unix.MSG_NOSIGNAL
	case opPoll:
		e.code, e.opFlags = codePoll, unix.POLLIN
	case opCancel:
		e.code, e.address = codeCancel, uint64(o.offset)
	case opCommand:
		e.code, e.offset, e.arguments = codeCommand, uint64(o.offset), o.arguments
	default:
		panic(fmt.Sprintf("ring: no system call for %d", o.kind))
	}
	u.tail++
	atomic.StoreUint32(u.sqTail, u.tail)
}

func (u *uring) appendPending(to []*op) []*op {
	for _, o := range u.ops {
		if o != nil {
			to = append(to, o)
		}
	}
	return to
}

func (u *uring) giveUp(o *op) bool {
	return len(o.data) == 0 || o.pinned && u.memory.renew(o.data) == nil
}

func (u *uring) cancel(o *op) bool {
	if i := slices.Index(u.ops, o); i >= 0 {
		u.start(&op{owner: cancelled{}, kind: opCancel, offset: int64(i)})
	}
	return true
}

// cancelled is told that a call could be ended, or had ended: its own owner knows.
type cancelled struct{}

func (cancelled) ended(*op, int) {}

func (u *uring) wait(limit time.Duration) {
	called := u.callInline()
	if u.reap() || called {
		limit = 0
	}
	spin := &u.forClients
	if u.disks > 0 {
		spin = &u.forDisks
	}
	if limit != 0 && spin.wanted() {
		// What is to be submitted must be on its way before anything can come of it.
		if u.submitted != u.tail {
			u.enter(0, enterGetEvents)
			if u.reap() {
				return
			}
		}
		if u.look(limit, spin) {
			limit = 0
		}
	}
	switch {
	case limit == 0:
		if u.submitted != u.tail || u.ready() {
			u.enter(0, enterGetEvents)
		}
	case limit < 0:
		u.enter(1, enterGetEvents)
	default:
		u.timeout = unix.NsecToTimespec(int64(limit))
		u.enter(1, enterGetEvents|enterExtArg)
	}
	u.reap()
}

// look busily for events, for a short time.
func (u *uring) look(limit time.Duration, spin *spinner) bool {
	if limit < 0 || limit > spin.limit {
		limit = spin.limit
	}
	for start := time.Now(); ; {
		for range 16 {
			if u.ready() {
				spin.found()
				return true
			}
		}
		if time.Since(start) > limit {
			spin.missed()
			return false
		}
	}
}

// ready: asking the kernel for events will bring some.
func (u *uring) ready() bool {
	return atomic.LoadUint32(u.sqFlags)&(sqTaskrun|sqCQOverflow) != 0 || atomic.LoadUint32(u.cqTail) != *u.cqHead
}

// enter the kernel: it takes what was submitted, and waits for so many ends.
func (u *uring) enter(ends uint32, flags uint32) {
	var argument unsafe.Pointer
	var size uintptr
	if flags&enterExtArg != 0 {
		u.argument.time = uint64(uintptr(unsafe.Pointer(&u.timeout)))
		argument, size = unsafe.Pointer(&u.argument), unsafe.Sizeof(u.argument)
	}
	// Go takes its processor away from a goroutine that it sees in a system call, and gives it back with the help of other
	// threads: every 20 µs, once one goroutine has done nothing else for 10 ms. So a busy loop does not tell Go that
	// it waits. When Go wants something of this thread, such as to collect garbage, or just finds that it does
	// not move, it sends a signal; that ends the call, and the next one waits as Go likes it.
	call := unix.RawSyscall6
	if ends > 0 && u.idle {
		call = unix.Syscall6
	}
	_, _, e := call(unix.SYS_IO_URING_ENTER, uintptr(u.fd), uintptr(u.tail-u.submitted), uintptr(ends), uintptr(flags), uintptr(argument), size)
	if ends > 0 {
		u.idle = e == unix.EINTR
	}
	switch e {
	case 0, unix.EINTR, unix.ETIME, unix.EBUSY, unix.EAGAIN:
		u.submitted = atomic.LoadUint32(u.sqHead)
	default:
		panic(fmt.Sprintf("ring: io_uring_enter: %v", e))
	}
}

// reap tells the owners of what has ended.
func (u *uring) reap() bool {
	head := *u.cqHead
	tail := atomic.LoadUint32(u.cqTail)
	if head == tail {
		return false
	}
	for ; head != tail; head++ {
		c := &u.cqes[head&u.cqMask]
		slot, res := uint32(c.user), int(c.res)
		atomic.StoreUint32(u.cqHead, head+1)
		o := u.ops[slot]
		if o.ofDisk {
			u.disks--
		}
		u.ops[slot] = nil
		u.free = append(u.free, slot)
		o.owner.ended(o, res)
	}
	return true
}

func (u *uring) close() {
	u.unmap() // ends the read of event, too
	if u.event >= 0 {
		_ = unix.Close(u.event)
	}
	u.memory.grown = nil
}

func (u *uring) unmap() {
	_ = unix.Close(u.fd)
	for _, m := range u.mapped {
		_ = unix.Munmap(m)
	}
}
