//go:build linux

package fusefs

import (
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// Each request that waits for a lock has a slot. Beyond commonWaiters, only users with fewer than fewWaiters get one.
// The slots beyond maxWaiters are for the requests that release locks.
const (
	commonWaiters = slots * 3 / 4
	fewWaiters    = 64
	maxWaiters    = slots - 256
)

type lockWaiters struct {
	all    int
	byUser map[uint32]int
}

// enter says whether a user may wait for one more lock.
func (w *lockWaiters) enter(uid uint32) bool {
	if w.all >= maxWaiters || w.all >= commonWaiters && w.byUser[uid] >= fewWaiters {
		return false
	}
	w.all++
	w.byUser[uid]++
	return true
}

func (w *lockWaiters) leave(uid uint32) {
	w.all--
	w.byUser[uid]--
	if w.byUser[uid] == 0 {
		delete(w.byUser, uid)
	}
}

var lockKinds = map[uint32]fspb.LockKind{
	unix.F_UNLCK: locks.Unlock, unix.F_RDLCK: locks.Shared, unix.F_WRLCK: locks.Exclusive,
}

func (s *Session) handleLock(r *request) fs.Errno {
	const isFlock = 1
	in := at[fuse.LkIn](r.bytes)
	lock := &fspb.Lock{
		Owner: in.Owner, Flock: in.LkFlags&isFlock != 0, Kind: lockKinds[in.Lk.Typ], Pid: in.Lk.Pid,
		First: in.Lk.Start, Last: min(in.Lk.End, locks.End), Exported: s.fromNFS(r),
	}
	set := client.Lock{File: r.NodeId, Descriptor: in.Fh, Lock: lock}
	switch r.Opcode {
	case opGetLock:
		return s.testLock(r, lock)
	case opSetLockWait:
		return s.awaitLock(r, set)
	}
	return s.Client.SetLock(set)
}

func (s *Session) awaitLock(r *request, set client.Lock) fs.Errno {
	if s.lockWaiters.enter(r.Uid) {
		defer s.lockWaiters.leave(r.Uid)
		set.Interrupted = func() bool { return r.interrupted }
		return s.Client.SetLock(set)
	}
	errno := s.Client.SetLock(set) // a free lock needs no wait
	if errno == fs.EAGAIN {
		return fs.ENOLCK
	}
	return errno
}

func (s *Session) testLock(r *request, lock *fspb.Lock) fs.Errno {
	blocker, errno := s.Client.TestLock(r.NodeId, lock)
	out := &fuse.LkOut{Lk: fuse.FileLock{Start: blocker.GetFirst(), End: blocker.GetLast()}}
	for number, kind := range lockKinds {
		if kind == blocker.GetKind() {
			out.Lk.Typ = number
		}
	}
	if blocker.GetSession() == s.Client.Session { // the number of another node's process would mislead
		out.Lk.Pid = blocker.GetPid()
	}
	r.out = bytesOf(out)
	return errno
}
