//go:build linux

package fusefs

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/live"
)

const (
	// A slot holds one request from its reading until its answer.
	slots    = 4096
	slotSize = fs.MaxData + 64<<10
	// warmSlots keep their memory. A kill during a page fault would make the kernel fail the request that it copies.
	warmSlots = 8
	// Size of the file that holds the slots, after a first one that counts those ever used.
	Size = (1 + slots) * slotSize
)

// Session answers the kernel's requests.
type Session struct {
	Runtime *live.Runtime
	Client  *client.Client
	// IsKeeper says whether a thread is one that calls [Renew] and the like.
	IsKeeper func(thread uint32) bool
	// IsNFSServer says whether a thread works for the clients of an export. May be nil.
	IsNFSServer func(thread uint32) bool

	device int
	memory []byte
	// pending are the slots whose requests a predecessor has not answered.
	pending map[uint64]int

	mu    sync.Mutex
	freed sync.Cond
	// free slots, the lowest last.
	free []int

	// The runtime guards the rest. running are the requests whose procedures have not ended.
	running map[uint64]*request
	// collectors get each new request of the background.
	collectors  map[*[]*request]bool
	lockWaiters lockWaiters
	// watching: a procedure looks for killed programs.
	watching bool
	// abandonedLocks are the requests of killed programs that may still get a lock.
	abandonedLocks []abandonedLock
	lastFault      fault
}

// Open a session on the kernel's device, with a file of [Size] bytes for its requests.
func Open(device, requests int) (*Session, error) {
	memory, err := unix.Mmap(requests, 0, Size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_NORESERVE)
	if err != nil {
		return nil, fmt.Errorf("map the requests: %w", err)
	}
	s := &Session{device: device, memory: memory, pending: map[uint64]int{}, running: map[uint64]*request{}}
	s.collectors = map[*[]*request]bool{}
	s.lockWaiters.byUser = map[uint32]int{}
	s.freed.L = &s.mu
	warm := memory[slotSize:][:warmSlots*slotSize]
	if unix.Mlock(warm) != nil {
		_ = unix.Madvise(warm, unix.MADV_POPULATE_WRITE)
	}
	for slot := slots - 1; slot >= 0; slot-- {
		if slot < int(*s.used()) && s.isAwaited(at[fuse.InHeader](s.slot(slot))) {
			s.pending[at[fuse.InHeader](s.slot(slot)).Unique] = slot
		} else {
			s.free = append(s.free, slot)
		}
	}
	return s, nil
}

func (s *Session) used() *uint32 { return at[uint32](s.memory) }

func (s *Session) slot(slot int) []byte { return s.memory[(1+slot)*slotSize:][:slotSize] }

// isAwaited asks the kernel whether a request still lacks its answer. "Repeat its interrupt" is the one message about
// a request that does not end it. It also brings back an interrupt that the predecessor had read.
func (s *Session) isAwaited(h *fuse.InHeader) bool {
	const interruptBit = 1
	if h.Unique == 0 || h.Unique&interruptBit != 0 {
		return false
	}
	return !errors.Is(send(s.device, h.Unique|interruptBit, -int32(unix.EAGAIN), nil, nil), unix.ENOENT)
}

// Resumed says whether a predecessor has read from the device.
func (s *Session) Resumed() bool { return *s.used() > 0 }

// Awaited says whether a predecessor has left a request unanswered.
func (s *Session) Awaited(request uint64) bool {
	_, ok := s.pending[request]
	return ok
}

// Serve answers requests until the file system is gone.
func (s *Session) Serve() error {
	for _, unique := range slices.Sorted(maps.Keys(s.pending)) {
		s.Runtime.Do(func() { s.Runtime.Go(func() { s.dispatch(s.pending[unique]) }) })
	}
	own, err := unix.FcntlInt(uintptr(s.device), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(own), "/dev/fuse")
	defer file.Close()
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}
	ended := make(chan error)
	var next func()
	next = func() {
		slot, err := s.read(raw)
		if err != nil {
			ended <- err
			return
		}
		// The reader answers its request itself, and a new one begins when it has done so or waits.
		s.Runtime.Do(func() {
			live.Spawn(next)
			s.dispatch(slot)
		})
	}
	go next()
	if err := <-ended; !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// read the next request into a slot. It returns io.EOF when the file system is gone.
func (s *Session) read(device syscall.RawConn) (slot int, _ error) {
	slot = s.take()
	for {
		var readErr error
		err := device.Read(func(fd uintptr) bool {
			_, readErr = unix.Read(int(fd), s.slot(slot))
			return readErr != unix.EAGAIN
		})
		switch {
		case err != nil, readErr == unix.ENODEV, readErr == unix.ECONNABORTED: // polling fails likewise
			return 0, io.EOF
		case readErr == nil:
			return slot, nil
		case readErr != unix.ENOENT && readErr != unix.EINTR: // else its program was killed
			return 0, fmt.Errorf("read /dev/fuse: %w", readErr)
		}
	}
}

func (s *Session) take() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.free) == 0 {
		s.freed.Wait()
	}
	slot := s.free[len(s.free)-1]
	s.free = s.free[:len(s.free)-1]
	*s.used() = max(*s.used(), uint32(slot+1))
	return slot
}

func (s *Session) release(slot int, length uint32) {
	if slot >= warmSlots && length > 64<<10 {
		_ = unix.Madvise(s.slot(slot), unix.MADV_REMOVE) // else it only stays in use
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	place := len(s.free)
	for place > 0 && s.free[place-1] < slot {
		place--
	}
	s.free = slices.Insert(s.free, place, slot)
	s.freed.Signal()
}

// dispatch is the procedure of the request in a slot. Requests begin in the kernel's order.
func (s *Session) dispatch(slot int) {
	header := *at[fuse.InHeader](s.slot(slot))
	r := &request{InHeader: header, bytes: s.slot(slot)[:header.Length]}
	switch r.Opcode {
	case opForget, opBatchForget:
		s.forget(r)
	case opInterrupt:
		s.interrupt(at[fuse.InterruptIn](r.bytes).Unique)
	default:
		s.answer(r)
	}
	s.release(slot, r.Length)
}

func (s *Session) answer(r *request) {
	s.noteRunning(r)
	errno := s.commitForNFS(r, s.handle(r))
	s.noteAnswer(errno)
	if errno != fs.OK {
		r.out, r.data = nil, nil
	}
	if r.answered {
		s.Client.Close(r.Unique) // if it was an open, the kernel does not know of it
	} else {
		r.answered = true
		s.Runtime.Outside(func() {
			_ = send(s.device, r.Unique, -int32(errno), r.out, r.data) // it fails only if the file system is gone
		})
	}
	if r.recycle != nil {
		r.recycle()
	}
	s.Client.Finish(r.Unique)
	delete(s.running, r.Unique)
}

// forget counts no lookups, since a successor would not have the counts. The client asks the kernel instead.
func (s *Session) forget(r *request) {
	const countSize, itemSize = 8, 16
	if r.Opcode == opForget {
		s.Client.Forget(r.NodeId)
		return
	}
	for item := range slices.Chunk(after[fuse.InHeader](r.bytes)[countSize:], itemSize) {
		s.Client.Forget(*at[fs.Handle](item))
	}
}

// send writes an answer or a notice.
func send(device int, unique uint64, status int32, out, data []byte) error {
	header := fuse.OutHeader{Status: status, Unique: unique}
	header.Length = uint32(int(unsafe.Sizeof(header)) + len(out) + len(data))
	_, err := unix.Writev(device, [][]byte{bytesOf(&header), out, data})
	return err
}

// at reads the beginning of a slot's bytes as one of the kernel's structures.
func at[T any](b []byte) *T { return (*T)(unsafe.Pointer(unsafe.SliceData(b))) }

// after returns what follows one of the kernel's structures.
func after[T any](b []byte) []byte {
	var t T
	return b[unsafe.Sizeof(t):]
}

func bytesOf[T any](t *T) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(t)), unsafe.Sizeof(*t)) }
