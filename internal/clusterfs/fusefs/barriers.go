//go:build linux

package fusefs

import (
	"slices"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// The kernel sends last closes and a mapping's pages in the background, and a write in pieces. These functions let the
// client wait for them. Like DropPages, those that take a root are not for the client's process.

const (
	// signalName is an attribute that no file has. The kernel passes calls for it on without a check of rights.
	signalName = "trusted.holdfast.signal"
	// maxBackground is how many requests the kernel sends for which no program waits. It holds further ones back.
	maxBackground = 32
)

// Mark returns when the client has read all requests that the kernel has sent until now.
func Mark(root int) { _, _ = unix.Fgetxattr(root, signalName, nil) }

// WriteBack has the kernel begin to write all pages that mappings have changed.
func WriteBack(root int) { _ = unix.Syncfs(root) } // their programs get the errors

// PauseWrites sends the client a request under a file's lock, which each write has from its first piece to its last.
func PauseWrites(root int, h fs.Handle) {
	fd, err := openByHandle(root, h)
	if err != nil {
		return // the file is gone
	}
	defer unix.Close(fd)
	_ = unix.Removexattr(pathOf(fd), signalName)
}

// AwaitPages returns when the pages of the last [WriteBack] are written. mark has [Mark] called.
func (s *Session) AwaitPages(mark func()) { s.awaitBackground(mark, (*request).writesPages) }

// AwaitCloses returns when the client has heard of each last close of a file until now. The kernel holds one back while
// it reads ahead or writes back through that descriptor.
func (s *Session) AwaitCloses(h fs.Handle, mark func()) {
	s.awaitBackground(mark, func(r *request) bool { return r.NodeId == h })
}

// awaitBackground waits in rounds, since each answer may let the kernel send another request.
func (s *Session) awaitBackground(mark func(), wanted func(*request) bool) {
	// Busy programs always have a request. Only pages and closes pile up in the kernel, and need more rounds.
	const usualRounds, maxRounds = 3, 1000
	s.Runtime.Do(func() {
		for round := 1; round <= maxRounds; round++ {
			awaited := s.backgroundDuring(mark)
			if len(awaited) < maxBackground { // then the kernel has held none back
				awaited = slices.DeleteFunc(awaited, func(r *request) bool { return !wanted(r) })
			}
			for _, r := range awaited {
				s.Runtime.Until(func() bool { return s.running[r.Unique] == nil })
			}
			piledUp := len(awaited) >= maxBackground && slices.ContainsFunc(awaited, (*request).pilesUp)
			if len(awaited) == 0 || round >= usualRounds && !piledUp {
				return
			}
		}
	})
}

// backgroundDuring returns the requests of the background that have run at some time of a call.
func (s *Session) backgroundDuring(call func()) []*request {
	var list []*request
	for _, r := range s.running {
		if r.mayBeBackground() {
			list = append(list, r)
		}
	}
	s.collectors[&list] = true
	s.Runtime.Outside(call)
	delete(s.collectors, &list)
	return list
}

// noteRunning lists a new request.
func (s *Session) noteRunning(r *request) {
	s.running[r.Unique] = r
	if r.Opcode == opWrite {
		r.writeFlags = at[fuse.WriteIn](r.bytes).WriteFlags
	}
	if r.mayBeBackground() {
		for list := range s.collectors {
			*list = append(*list, r)
		}
	}
}

func (r *request) writesPages() bool { return r.writeFlags&fuse.WRITE_CACHE != 0 }

// writesDirectly knows such a write by its owner, which only Linux's fuse_direct_io names.
func (r *request) writesDirectly() bool { return r.writeFlags&fuse.WRITE_LOCKOWNER != 0 }

func (r *request) pilesUp() bool {
	return r.writesPages() || r.Opcode == opRelease || r.Opcode == opReleaseDir
}

func (r *request) mayBeBackground() bool {
	return r.pilesUp() || r.writesDirectly() || r.Opcode == opRead
}
