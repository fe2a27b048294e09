//go:build linux

package ublk

import (
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// memory is what the requests of one device have at a time. Further ones wait.
const memory = 4 * longestRequest

// A descriptor is the kernel's request for one tag.
type descriptor struct {
	opAndFlags, sectors uint32
	firstSector, _      uint64
}

// Config of a server.
type Config struct {
	Loop     *ring.Loop
	Device   block.Device
	ReadOnly bool
	// Ended is called by another goroutine when the device has been stopped, and the server has let go of it.
	Ended func()
}

// A Server answers the requests of a device. It belongs to the loop.
type Server struct {
	Config
	fd     int
	mapped [][]byte
	tags   []*tag
	// open counts the tags that the kernel has not ended, and busy those that the volume has.
	open, busy int
	// used bytes of memory, and the tags that wait for some.
	used        int
	first, last *tag
	failed      bool
}

// Serve a device that was added, or whose recovery has begun. It must not be called within the loop.
func Serve(d Device, c Config) (*Server, error) {
	info, err := d.info()
	if err != nil {
		return nil, err
	}
	path := fmt.Sprint("/dev/ublkc", uint32(d))
	s := &Server{Config: c}
	if s.fd, err = unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for queue := range info.queues {
		if err := s.mapQueue(queue, info.depth); err != nil {
			s.close()
			return nil, fmt.Errorf("%s: map queue %d: %w", path, queue, err)
		}
	}
	err = c.Loop.Call(func() {
		c.Loop.Reserve(memory) // the kernel may need this very device to free memory
		s.open = len(s.tags)
		for _, t := range s.tags {
			t.command(fetch, 0)
		}
	})
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *Server) mapQueue(queue, depth uint16) error {
	const mostDepth, size = 4096, int(unsafe.Sizeof(descriptor{}))
	pages := func(n int) int { return (n + os.Getpagesize() - 1) &^ (os.Getpagesize() - 1) }
	offset := int64(queue) * int64(pages(mostDepth*size))
	mapped, err := unix.Mmap(s.fd, offset, pages(int(depth)*size), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE)
	if err != nil {
		return err
	}
	s.mapped = append(s.mapped, mapped)
	for number := range depth {
		t := &tag{server: s, queue: queue, number: number}
		t.asked = (*descriptor)(unsafe.Pointer(&mapped[int(number)*size]))
		t.fetching.Ended = t.fetched
		s.tags = append(s.tags, t)
	}
	return nil
}

func (s *Server) close() {
	for _, m := range s.mapped {
		_ = unix.Munmap(m)
	}
	_ = unix.Close(s.fd)
}

// Fail all requests from now on, and those that the volume has not answered. The kernel removes a device only after
// them.
func (s *Server) Fail() {
	s.failed = true
	s.first, s.last = nil, nil
	for _, t := range s.tags {
		if t.owed {
			t.answer(failure(block.ErrGone))
		}
	}
}

// admit the tags that wait, as far as there is memory. If none is busy, new memory may be waiting for this device.
func (s *Server) admit() {
	for t := s.first; t != nil; t = s.first {
		n := int(t.Length)
		if s.used > 0 && (s.used+n > memory || !s.Loop.Provide(n)) {
			return
		}
		if s.first = t.next; s.first == nil {
			s.last = nil
		}
		s.used += n
		t.Data = s.Loop.Alloc(n)[:n]
		t.submit()
	}
}

func (s *Server) endIfDone() {
	if s.open > 0 || s.busy > 0 {
		return
	}
	s.Loop.Reserve(-memory)
	go func() { // closing waits for the kernel
		s.close()
		s.Ended()
	}()
}

// failure is the kernel's result for an error.
func failure(err error) int32 {
	if errors.Is(err, block.ErrNoSpace) {
		return -int32(unix.ENOSPC)
	}
	return -int32(unix.EIO)
}
