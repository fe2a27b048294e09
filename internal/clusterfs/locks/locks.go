// Package locks is the table of the locks on one file, with the rules of fcntl and flock.
package locks

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Kinds of locks.
const (
	Unlock    = fspb.LockKind_LOCK_KIND_NONE
	Shared    = fspb.LockKind_LOCK_KIND_SHARED
	Exclusive = fspb.LockKind_LOCK_KIND_EXCLUSIVE
)

// End is the last byte of a lock that reaches to the end of its file, however long that gets.
const End = 1<<63 - 1

// Owner of locks. Its own locks never stand in its way.
type Owner struct {
	Session, ID uint64
	Flock       bool
}

// OwnerOf a lock.
func OwnerOf(l *fspb.Lock) Owner { return Owner{l.GetSession(), l.GetOwner(), l.GetFlock()} }

// A Table lists locks. Those of one owner do not overlap. A listed lock is never changed.
type Table []*fspb.Lock

func overlap(a, b *fspb.Lock) bool { return a.First <= b.Last && b.First <= a.Last }

// Excludes says whether two locks can't both be held.
func Excludes(a, b *fspb.Lock) bool {
	if a.Kind == Unlock || b.Kind == Unlock || a.Flock != b.Flock || OwnerOf(a) == OwnerOf(b) {
		return false
	}
	return overlap(a, b) && (a.Kind == Exclusive || b.Kind == Exclusive)
}

// Blocker returns a lock that stands in the way of another one, or nil.
func (t Table) Blocker(wanted *fspb.Lock) *fspb.Lock {
	for _, held := range t {
		if Excludes(held, wanted) {
			return held
		}
	}
	return nil
}

// With returns the table after an owner has locked or unlocked a range. It does not look at other owners.
func (t Table) With(set *fspb.Lock) Table {
	next := make(Table, 0, len(t)+2)
	first, last := set.First, set.Last
	for _, old := range t {
		touches := old.First <= set.Last+1 && set.First <= old.Last+1
		switch {
		case OwnerOf(old) != OwnerOf(set) || !touches:
			next = append(next, old)
		case old.Kind == set.Kind:
			first, last = min(first, old.First), max(last, old.Last)
		default:
			if old.First < set.First {
				next = append(next, part(old, old.First, set.First-1))
			}
			if old.Last > set.Last {
				next = append(next, part(old, set.Last+1, old.Last))
			}
		}
	}
	if set.Kind != Unlock {
		next = append(next, part(set, first, last))
	}
	return next
}

// Covers says whether an owner has all of a range locked already, in whatever kind.
func (t Table) Covers(wanted *fspb.Lock) bool {
	missing := wanted.Last - wanted.First + 1
	for _, held := range t {
		if OwnerOf(held) == OwnerOf(wanted) && overlap(held, wanted) {
			missing -= min(held.Last, wanted.Last) - max(held.First, wanted.First) + 1
		}
	}
	return missing == 0
}

// Without returns the table without the locks of a session.
func (t Table) Without(session uint64) Table {
	return slices.DeleteFunc(slices.Clone(t), func(l *fspb.Lock) bool { return l.Session == session })
}

func part(l *fspb.Lock, first, last uint64) *fspb.Lock {
	return &fspb.Lock{
		Session: l.Session, Owner: l.Owner, Flock: l.Flock, Kind: l.Kind, Pid: l.Pid, First: first, Last: last,
		Exported: l.Exported,
	}
}
