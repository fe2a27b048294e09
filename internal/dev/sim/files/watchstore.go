package files

import (
	"maps"
	"slices"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// Like those of watch.go, these judges do not wait for a second fault. They ask what would become of a node's store if
// its client died now, or the node together with the server.

// returned lists the stored changes of a kind whose programs have their answers.
func (s *store) returned(is func(*fspb.Change) bool) (numbers []uint64) {
	for _, number := range slices.Sorted(maps.Keys(s.records)) {
		pending := s.records[number].Record.GetChange()
		if pending != nil && s.boot.kernel.requests[pending.GetRequest()] == nil && is(pending.GetChange()) {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// mustBeDurable follows a call that has promised that of these changes. A client keeps only those that may not be.
func (s *store) mustBeDurable(call string, numbers []uint64) {
	for _, number := range numbers {
		if _, kept := s.records[number]; kept {
			s.boot.w.found("%s has returned on %s, but a change depends on that node's memory", call, s.boot.name)
		}
	}
}

func isRename(c *fspb.Change) bool { return c.GetRename() != nil }

func isWriteOf(h fs.Handle) func(*fspb.Change) bool {
	return func(c *fspb.Change) bool {
		_, writes := c.GetKind().(*fspb.Change_Write)
		return writes && c.GetFile() == h
	}
}

// watchDelete comes before a record goes.
func (s *store) watchDelete(number uint64) {
	change := s.records[number].Record.GetChange().GetChange()
	isWrite := isWriteOf(change.GetFile())
	if !isWrite(change) {
		return
	}
	if kept := s.returned(isWrite); len(kept) > 0 && kept[0] < number {
		s.boot.w.found("a successor on %s would repeat a write without the one after it", s.boot.name)
	}
}

// watchRequest sees each message of a client as it is sent.
func (w *world) watchRequest(b *boot, q *fspb.Request) {
	if lock := q.GetSetLock().GetLock(); lock != nil && lock.GetKind() == locks.Unlock {
		for _, s := range b.store.records {
			if hasOwner(s.Record.GetLocks(), lock) {
				w.found("a successor on %s would claim a lock that is released", b.name)
			}
		}
	}
	if q.GetHello() == nil {
		return
	}
	for _, h := range w.holders {
		claims := func(held *fspb.OwnerLocks) bool { return hasOwner(held, h.lock) }
		if h.program.boot == b && !slices.ContainsFunc(q.GetHello().GetLocks(), claims) {
			w.found("%s does not claim a lock that one of its programs holds", b.name)
		}
	}
}

func hasOwner(held *fspb.OwnerLocks, of *fspb.Lock) bool {
	owner := locks.OwnerOf(of)
	return slices.ContainsFunc(held.GetLocks(), func(l *fspb.Lock) bool { return locks.OwnerOf(l) == owner })
}
