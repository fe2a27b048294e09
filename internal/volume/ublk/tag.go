//go:build linux

package ublk

import (
	"errors"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// The commands of a tag.
const (
	fetch          = 3<<30 | 16<<16 | 'u'<<8 | 0x20
	commitAndFetch = 3<<30 | 16<<16 | 'u'<<8 | 0x21
)

// What a descriptor asks for.
const (
	opRead    = 0
	opWrite   = 1
	opFlush   = 2
	opDiscard = 3
	opZeroes  = 5

	flagFUA     = 1 << 13
	flagNoUnmap = 1 << 15
)

// A tag is a place for one request in a queue of the kernel.
type tag struct {
	block.Request
	server        *Server
	queue, number uint16
	asked         *descriptor
	fetching      ring.Command
	// owed is true while the kernel waits for an answer.
	owed bool
	next *tag
}

func (t *tag) command(code uint32, result int32) {
	arguments := [2]uint64{uint64(t.queue) | uint64(t.number)<<16 | uint64(uint32(result))<<32}
	t.server.Loop.Command(&t.fetching, t.server.fd, code, arguments)
}

func (t *tag) answer(result int32) {
	t.owed = false
	t.command(commitAndFetch, result)
}

// fetched is called with the tag's next request, or with an error when the device has been stopped.
func (t *tag) fetched(result int) {
	s := t.server
	if result < 0 {
		s.open--
		s.endIfDone()
		return
	}
	t.owed = true
	if s.failed { // the volume may still have the tag's last request
		t.answer(failure(block.ErrGone))
		return
	}
	if err := t.translate(); err != nil {
		t.answer(failure(err))
		return
	}
	if t.Op != block.Read && t.Op != block.Write {
		t.submit()
		return
	}
	t.next = nil
	if s.last == nil {
		s.first = t
	} else {
		s.last.next = t
	}
	s.last = t
	s.admit()
}

// translate the descriptor into the tag's request.
func (t *tag) translate() error {
	asked := *t.asked
	t.Request = block.Request{
		Offset: int64(asked.firstSector) * sectorSize, Length: int64(asked.sectors) * sectorSize, Owner: t,
	}
	if asked.opAndFlags&flagFUA != 0 {
		t.Flags = block.FUA
	}
	switch asked.opAndFlags & 0xff {
	case opRead:
		t.Op = block.Read
	case opWrite:
		t.Op = block.Write
	case opFlush:
		t.Op, t.Offset, t.Length = block.Flush, 0, 0
	case opDiscard:
		t.Op = block.Zero
		t.Flags |= block.Unmap | block.Fast | block.Hint
	case opZeroes:
		t.Op = block.Zero
		if asked.opAndFlags&flagNoUnmap == 0 {
			t.Flags |= block.Unmap
		}
	}
	info := t.server.Device.Info()
	info.ReadOnly = info.ReadOnly || t.server.ReadOnly
	return info.Check(&t.Request)
}

func (t *tag) submit() {
	s := t.server
	s.busy++
	if t.Op == block.Write {
		if err := t.copyData(unix.SYS_PREAD64); err != nil {
			s.Loop.Complete(&t.Request, err)
			return
		}
	}
	s.Device.Submit(&t.Request)
}

// copyData between the tag's memory and the kernel's pages, by a call that never waits.
func (t *tag) copyData(call uintptr) error {
	const dataAt, tagShift, queueShift = 0x80000000, 25, 41
	offset := dataAt + uintptr(t.queue)<<queueShift + uintptr(t.number)<<tagShift
	data := unsafe.Pointer(unsafe.SliceData(t.Data))
	n, _, e := unix.RawSyscall6(call, uintptr(t.server.fd), uintptr(data), uintptr(len(t.Data)), offset, 0, 0)
	if e != 0 || int(n) != len(t.Data) {
		return block.ErrIO
	}
	return nil
}

// Completed implements [block.Owner].
func (t *tag) Completed(*block.Request) {
	s, err := t.server, t.Err
	if !s.failed { // else the kernel has its answer
		if err == nil && t.Op == block.Read {
			err = t.copyData(unix.SYS_PWRITE64)
		}
		if err == nil || errors.Is(err, block.ErrNotFast) { // only a discard asks for that, and may be left out
			t.answer(int32(len(t.Data)))
		} else {
			t.answer(failure(err))
		}
	}
	if t.Data != nil {
		s.used -= len(t.Data)
		s.Loop.Free(t.Data)
		t.Data = nil
	}
	s.busy--
	s.admit()
	s.endIfDone()
}
