package target

import "slices"

// lock orders what overlaps: writes, and reads that write back. Plain reads wait
// for those that they overlap, so that nobody reads new data first and then old
// (M2). Requests are granted in the order in which they came.
type lock struct {
	entries []lockEntry
	waiting int
}

type lockEntry struct {
	from, to int64
	holder   locker
	// blockers counts the earlier exclusive entries that overlap this one. The range is granted when it is 0.
	blockers int
	// shared is true for an entry that only waits, and blocks nobody.
	shared bool
}

type locker interface{ locked() }

// acquire the range: true, or locked is called later.
func (l *lock) acquire(from, to int64, holder locker, shared bool) bool {
	blockers := 0
	for i := range l.entries {
		if e := &l.entries[i]; e.from < to && from < e.to && !e.shared {
			blockers++
		}
	}
	if blockers > 0 {
		l.waiting++
	} else if shared {
		return true
	}
	l.entries = append(l.entries, lockEntry{from, to, holder, blockers, shared})
	return blockers == 0
}

// release what holder has, and grant what waited for it alone.
func (l *lock) release(holder locker) {
	i := slices.IndexFunc(l.entries, func(e lockEntry) bool { return e.holder == holder })
	from, to := l.entries[i].from, l.entries[i].to
	l.entries = slices.Delete(l.entries, i, i+1)
	if l.waiting == 0 {
		return
	}
	// Those behind it have counted it. Granting one may change the entries, so it is done last.
	var granted []locker
	for j := i; j < len(l.entries); j++ {
		e := &l.entries[j]
		if e.blockers == 0 || e.from >= to || from >= e.to {
			continue
		}
		e.blockers--
		if e.blockers == 0 {
			l.waiting--
			granted = append(granted, e.holder)
			if e.shared {
				l.entries = slices.Delete(l.entries, j, j+1)
				j--
			}
		}
	}
	for _, g := range granted {
		g.locked()
	}
}
