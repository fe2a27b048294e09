//go:build linux

package fuse

import (
	"bytes"
	"errors"
	"fmt"
	"syscall"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	pageSize = 4096
	// MaxWrite is the longest write that the kernel sends in one request, bytes.
	MaxWrite = 1 << 20
	// maxBackground requests are outstanding at most: the queue depth of a loop device.
	maxBackground = 128
	// maxMemory of requests in service, bytes. What is beyond waits in the kernel.
	maxMemory = 4 << 20
	// copied is how many bytes of a write are copied, so that the buffer for the longest can take the next one.
	copied = 64 << 10
	// batch is how many requests are read before others in the loop get their turn.
	batch = 64
	// Memory that each session can rely on: one of the longest requests.
	Memory = MaxWrite
)

// Pool is memory that sessions of a loop share, beyond what each can rely on.
type Pool struct {
	// Limit in bytes.
	Limit int
	used  int
}

// PoolMemory is what a pool takes, with the buffer to which one session at a time reads.
const PoolMemory = 16<<20 + MaxWrite

// NewPool of PoolMemory.
func NewPool() *Pool { return &Pool{Limit: PoolMemory - MaxWrite} }

// affords: a session that has so much in service may read another request, which may be one of the longest. It gets
// half of what is left at most, so that sessions whose device hangs never keep all of it. Who has to wait goes on when
// a request of his own is done.
func (p *Pool) affords(memory int) bool { return memory == 0 || memory <= (p.Limit-p.used)/2 }

// change what a session has in service.
func (p *Pool) change(from, to int) { p.used += max(to-Memory, 0) - max(from-Memory, 0) }

// Conn is the kernel's side of a session, as a descriptor of /dev/fuse that
// does not block. Read returns one whole request, Write takes one whole answer,
// each in two parts, so that data stands alone and aligned.
type Conn interface {
	Read(head, data []byte) (int, error)
	Write(head, data []byte) (int, error)
}

// State is what a session needs besides its descriptor to be resumed.
type State struct {
	// Path of the file in its file system. It shows as the backing file of the loop device.
	Path []string
}

// ErrEnded: nobody has the file open any more, or the connection was aborted.
var ErrEnded = errors.New("fuse: the session has ended")

// ErrNoResend: the kernel cannot repeat requests, so that those of the killed server would never be answered.
var ErrNoResend = errors.New("fuse: this kernel (before Linux 6.9) cannot repeat the requests of a server that was killed")

// Session serves the file. All methods are called from within the loop.
type Session struct {
	loop block.Loop
	conn Conn
	// journal is conn, if that is one.
	journal *Journal
	// orphans: a predecessor may have left requests that do not come again.
	orphans bool
	device  block.Device
	info    block.Info
	state   State

	in     [writeHeader]byte // the next request is read to it,
	rx     []byte            // and what does not fit in, to here; nil: nothing is being read
	pool   *Pool
	idle   *call
	calls  int // in service
	memory int // of calls in service
	full   bool
	resend bool
	failed error // answer everything with it
	ended  error
	again  block.Timer
	out    [outHeaderSize + entryOutSize]byte // answers without data are made here

	// Has, unless nil, says whether the loop has n bytes at hand. The session then gets along with these: more memory
	// could have to wait for the very writes that it serves.
	Has func(n int) bool
	// Unused: nobody has written through the file, so a flush has nothing to cover. The first write ends that.
	Unused bool
	// Released, unless nil, is called when a file description of the file has been closed: maybe the last.
	Released func()
	// Ended, unless nil, is called when the session has ended and the device has no request of it any more.
	Ended func()
}

// call is a request in service.
type call struct {
	request block.Request
	session *Session
	unique  uint64
	buf     []byte // data of the request; nil: none
	next    *call
}

// writeHeader comes before the data of a write.
const writeHeader = inHeaderSize + writeInSize

// New serves a file system that was just mounted.
func New(loop block.Loop, pool *Pool, conn Conn, device block.Device, state State) *Session {
	s := &Session{loop: loop, pool: pool, conn: conn, device: device, info: device.Info(), state: state}
	s.again.Fire = func() { _ = s.Serve() }
	return s
}

// Resend makes the kernel repeat what a server that has ended has left unanswered. Its successor calls it before it
// reads anything, with the duties of the package comment. It may fail with [ErrNoResend].
func Resend(conn Conn) error {
	var note [outHeaderSize]byte
	order.PutUint32(note[:], outHeaderSize)
	order.PutUint32(note[4:], notifyResend)
	switch _, err := conn.Write(note[:], nil); {
	case errors.Is(err, syscall.EINVAL):
		return ErrNoResend
	case err != nil:
		return fmt.Errorf("fuse: ask for unanswered requests: %w", err)
	}
	return nil
}

// Record all further requests in a journal, and carry out those that it has. No request may be in service.
func (s *Session) Record(j *Journal) {
	s.conn, s.journal = j, j
	s.loop.Set(&s.again, s.loop.Now())
}

// FailOrphans is for a session whose predecessor had no journal, after [ErrNoResend]: F4. It takes effect with the next
// request, which tells the numbers of the earlier ones.
func (s *Session) FailOrphans() { s.orphans = true }

// orphanRange is how many requests before the first new one may be unanswered.
const orphanRange = 1 << 14

// failBefore answers earlier requests with an error. The kernel ignores the answers that it does not wait for.
func (s *Session) failBefore(unique uint64) {
	for range orphanRange {
		if unique <= uniqueStep {
			return
		}
		unique -= uniqueStep
		s.refuse(unique, syscall.EIO)
	}
}

// Serve reads requests and gives them to the device until there are none. The loop
// calls it whenever the descriptor is readable. ErrEnded is final.
func (s *Session) Serve() error {
	defer func() {
		if s.rx != nil { // the next session reads to it
			s.loop.Free(s.rx)
			s.rx = nil
		}
	}()
	for range batch {
		if s.ended != nil {
			return s.ended
		}
		s.full = s.calls >= maxBackground || s.memory >= maxMemory || !s.pool.affords(s.memory) ||
			s.calls > 0 && s.rx == nil && !s.has(MaxWrite) || s.journal != nil && !s.journal.hasRoom()
		if s.full {
			return nil // served again when one of them is done
		}
		if s.rx == nil {
			s.rx = s.loop.Alloc(MaxWrite)
		}
		n, err := s.conn.Read(s.in[:], s.rx)
		switch {
		case err == nil:
			s.take(n)
		case errors.Is(err, syscall.EAGAIN):
			return nil
		case errors.Is(err, syscall.EINTR), errors.Is(err, syscall.ENOENT):
			// A request was withdrawn while it was read.
		default:
			s.loop.Stop(&s.again)
			s.ended = ErrEnded
			if !errors.Is(err, syscall.ENODEV) && !errors.Is(err, syscall.ECONNABORTED) {
				s.ended = fmt.Errorf("%w: %w", ErrEnded, err)
			}
			s.settle()
			return s.ended
		}
	}
	s.loop.Set(&s.again, s.loop.Now())
	return nil
}

func (s *Session) has(n int) bool { return s.Has == nil || s.Has(n) }

// takeReceived returns the buffer to which the last request was read. The next one gets another.
func (s *Session) takeReceived() []byte {
	b := s.rx
	s.rx = nil
	return b
}

// Idle: the device has no request of this session.
func (s *Session) Idle() bool { return s.calls == 0 }

func (s *Session) settle() {
	if s.ended != nil && s.calls == 0 && s.Ended != nil {
		s.Ended()
	}
}

// Resendable says whether the kernel would repeat requests to another server. The first request tells.
func (s *Session) Resendable() bool { return s.resend }

// SetDevice puts a larger device in the place of the one before; requests in service stay with theirs.
func (s *Session) SetDevice(device block.Device) error {
	if s.ended != nil {
		return s.ended // the number of its descriptor may be another's by now
	}
	s.device, s.info = device, device.Info()
	if err := s.announceSize(); err != nil && !errors.Is(err, syscall.ENOENT) {
		return fmt.Errorf("fuse: announce the new size: %w", err)
	}
	return nil
}

// announceSize extends the file by storing its last byte in the kernel's cache, which direct I/O never reads.
//
// It is not enough that the kernel asks for the size anew. It forgets the answer if a write has ended meanwhile, and
// reads beyond the former end then fail.
func (s *Session) announceSize() error {
	last := uint64(s.info.Size - 1)
	store := s.notice(notifyStore, 24+1)
	order.PutUint64(store[outHeaderSize:], s.file())
	order.PutUint64(store[outHeaderSize+8:], last)
	order.PutUint32(store[outHeaderSize+16:], 1)
	if _, err := s.conn.Write(store, nil); err != nil {
		return err
	}
	// Drop that byte again: each direct write has more to do while the file has a cached page.
	drop := s.notice(notifyInvalInode, 24)
	order.PutUint64(drop[outHeaderSize:], s.file())
	order.PutUint64(drop[outHeaderSize+8:], last)
	_, err := s.conn.Write(drop, nil)
	return err
}

// Fail answers every further request with an error, so that whoever waits can end.
func (s *Session) Fail(err error) { s.failed = err }

// notice of n bytes after the header, which are zero.
func (s *Session) notice(code uint32, n int) []byte {
	b := s.out[:outHeaderSize+n]
	clear(b)
	order.PutUint32(b, uint32(len(b)))
	order.PutUint32(b[4:], code)
	return b
}

// file is the number of the file's node: the root has 1, each name in the path one more.
func (s *Session) file() uint64 { return uint64(1 + len(s.state.Path)) }

func (s *Session) attributes(node uint64) attributes {
	if node != s.file() {
		return attributes{node: node, directory: true, blockSize: s.info.BlockSize}
	}
	return attributes{node: node, size: s.info.Size, blockSize: s.info.BlockSize, readOnly: s.info.ReadOnly}
}

// take a request of n bytes.
func (s *Session) take(n int) {
	if n < inHeaderSize {
		return
	}
	h, body := parseHeader(s.in[:]), s.in[inHeaderSize:min(n, writeHeader)]
	if s.orphans && h.unique&interruptBit == 0 {
		s.orphans = false
		s.failBefore(h.unique)
	}
	if int(h.length) != n {
		s.refuse(h.unique, syscall.EIO)
		return
	}
	switch h.op {
	case opRead, opWrite, opFsync, opFallocate:
		if h.node != s.file() || len(body) < bodySize(h.op) {
			s.refuse(h.unique, syscall.EINVAL)
			return
		}
		s.data(h, body, n-writeHeader)
	default:
		if n > writeHeader {
			body = append(bytes.Clone(body), s.rx[:n-writeHeader]...)
		}
		s.name(h, body)
	}
}

func bodySize(op uint32) int {
	switch op {
	case opFsync:
		return 16
	case opFallocate:
		return 32
	}
	return writeInSize
}

// data requests go to the device. So many bytes of a write are in rx.
func (s *Session) data(h header, body []byte, payload int) {
	c := s.idle
	if c == nil {
		c = &call{session: s}
	} else {
		s.idle = c.next
	}
	c.unique, c.next = h.unique, nil
	c.request = block.Request{Owner: c}
	r := &c.request
	var refused error
	switch h.op {
	case opRead:
		at := parseSpan(body)
		r.Op, r.Offset, r.Length = block.Read, int64(at.offset), int64(at.size)
		if refused = s.info.Check(r); refused == nil && at.size > MaxWrite {
			refused = block.ErrInvalid
		}
		if refused == nil {
			if s.has(int(at.size)) {
				c.buf = s.loop.Alloc(int(at.size))
			} else {
				c.buf = s.takeReceived()
			}
			r.Data = c.buf[:at.size]
		}
	case opWrite:
		at := parseSpan(body)
		r.Op, r.Offset, r.Length = block.Write, int64(at.offset), int64(at.size)
		if at.flags&(syscall.O_DSYNC|syscall.O_SYNC) != 0 {
			r.Flags = block.FUA
		}
		if refused = s.info.Check(r); refused == nil && payload != int(at.size) {
			refused = block.ErrInvalid
		}
		if refused == nil {
			if payload <= copied && s.has(payload) {
				c.buf = s.loop.Alloc(payload)
				copy(c.buf, s.rx)
			} else {
				c.buf = s.takeReceived()
			}
			r.Data = c.buf[:payload]
		}
	case opFsync:
		r.Op = block.Flush
	case opFallocate:
		r.Op, r.Offset, r.Length = block.Zero, int64(order.Uint64(body[8:])), int64(order.Uint64(body[16:]))
		switch order.Uint32(body[24:]) {
		case fallocPunchHole | fallocKeepSize:
			r.Flags = block.Unmap
			// This is a discard, or zeroes that the kernel writes itself if it is refused. A loop device that was
			// refused once may stop asking, so a device that is slow only for now is not asked to be fast.
			if !s.device.Info().FastZero {
				r.Flags |= block.Fast
			}
			refused = s.info.Check(r)
		case fallocZeroRange | fallocKeepSize:
			refused = s.info.Check(r)
		default:
			refused = errors.ErrUnsupported
		}
	}
	if refused == nil {
		refused = s.failed
	}
	s.calls++
	s.hold(len(c.buf))
	s.Unused = s.Unused && (r.Op == block.Read || r.Op == block.Flush)
	if refused != nil || s.Unused && r.Op == block.Flush {
		s.loop.Complete(r, refused)
		return
	}
	s.device.Submit(r)
}

// hold so many bytes more.
func (s *Session) hold(n int) {
	s.pool.change(s.memory, s.memory+n)
	s.memory += n
}

// Completed answers the kernel. It implements [block.Owner].
func (c *call) Completed(r *block.Request) {
	s := c.session
	head, data := s.out[:outHeaderSize], []byte(nil)
	switch err := errno(r.Err); {
	case err != 0:
		putOut(head, c.unique, err, 0)
	case r.Op == block.Read:
		data = r.Data
		putOut(head, c.unique, 0, len(data))
	case r.Op == block.Write:
		head = s.out[:outHeaderSize+writeOutSize]
		putOut(head, c.unique, 0, writeOutSize)
		order.PutUint64(head[outHeaderSize:], 0)
		order.PutUint32(head[outHeaderSize:], uint32(len(r.Data)))
	default:
		putOut(head, c.unique, 0, 0)
	}
	s.send(head, data)
	s.calls--
	s.hold(-len(c.buf))
	if c.buf != nil {
		s.loop.Free(c.buf)
		c.buf = nil
	}
	r.Data = nil
	c.next, s.idle = s.idle, c
	if s.full {
		s.full = false
		s.loop.Set(&s.again, s.loop.Now())
	}
	s.settle()
}

// send an answer. The kernel knows none if the request was withdrawn or the connection has ended, which the next read will tell.
func (s *Session) send(head, data []byte) { _, _ = s.conn.Write(head, data) }

func (s *Session) refuse(unique uint64, err syscall.Errno) {
	putOut(s.out[:], unique, err, 0)
	s.send(s.out[:outHeaderSize], nil)
}

// errno that the kernel is told.
func errno(err error) syscall.Errno {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, block.ErrNoSpace):
		return syscall.ENOSPC
	case errors.Is(err, block.ErrReadOnly):
		return syscall.EROFS
	case errors.Is(err, block.ErrInvalid):
		return syscall.EINVAL
	case errors.Is(err, errors.ErrUnsupported), errors.Is(err, block.ErrNotFast):
		return syscall.EOPNOTSUPP
	}
	return syscall.EIO
}
