//go:build linux

package fusefs

import (
	"slices"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// Not even SIGKILL ends the wait for a request that the client has read. The kernel tells of the first signal, but not
// which it is, and programs expect no EINTR from files. So the client looks whether the program is dying.

// lookEvery is how often it looks. A request that is quicker ends as usual.
const lookEvery = 250 * time.Millisecond

type abandonedLock struct{ request, descriptor uint64 }

func (s *Session) interrupt(unique uint64) {
	if r := s.running[unique]; r != nil {
		r.interrupted = true
		s.watchForKills()
	}
}

func (s *Session) watchForKills() {
	if !s.watching {
		s.watching = true
		s.Runtime.After(lookEvery, s.lookForKills)
	}
}

func (s *Session) lookForKills() {
	s.watching = false
	for _, r := range s.running {
		if r.answered || !r.interrupted && r.Opcode != opFlush {
			continue
		}
		if r.seen && r.isDying() {
			s.abandon(r)
		}
		r.seen = true
		s.watchForKills()
	}
}

// abandon lets a program go. The request's procedure runs on.
func (s *Session) abandon(r *request) {
	r.answered = true
	s.Client.Abandon(r.Unique)
	if r.Opcode == opSetLock || r.Opcode == opSetLockWait {
		s.abandonedLocks = append(s.abandonedLocks, abandonedLock{r.Unique, at[fuse.LkIn](r.bytes).Fh})
	}
	_ = send(s.device, r.Unique, -int32(fs.EINTR), nil, nil) // it fails only if the file system is gone
}

// awaitAbandonedLocks keeps a close from overtaking a lock that it has to release.
func (s *Session) awaitAbandonedLocks(descriptor uint64) {
	ended := func(l abandonedLock) bool { return s.running[l.request] == nil }
	s.abandonedLocks = slices.DeleteFunc(s.abandonedLocks, ended)
	for _, l := range slices.Clone(s.abandonedLocks) {
		if l.descriptor == descriptor {
			s.Runtime.Until(func() bool { return ended(l) })
		}
	}
}
