package target

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// State of a volume, for people.
type State struct {
	ID    ID
	Table *tablepb.Table // nil: none yet
	// Held is how long the volume has been held, or 0 if it is not.
	Held     time.Duration
	Counters block.Counters // since it was made
	Mirrors  []MirrorState
	Relayout *RelayoutState // nil: none
	Shifting *ShiftingState // nil: none
}

// State of the volume now.
func (v *Volume) State() State {
	s := State{ID: v.id, Table: v.table, Counters: v.counters, Relayout: v.relayout.state()}
	s.Shifting = v.shifting.state()
	if v.held {
		s.Held = max(v.Loop.Now()-v.heldSince, 1)
	}
	for _, m := range v.mirrors {
		s.Mirrors = append(s.Mirrors, m.state())
	}
	return s
}

// MirrorState is how far the copies of one mirror are alike.
type MirrorState struct {
	ID     ID
	Plexes []PlexProgress
	// Dirty regions may differ after a crash now; Regions are all.
	Dirty, Regions int64
	// Healed blocks since the start: rewritten from another plex. Lost blocks: no plex has them right, until somebody
	// writes them.
	Healed, Lost int64
	// Damaged are the first ranges of those.
	Damaged []Damaged
	// Recovering bytes may differ since a crash.
	Recovering int64
	Scrub      ScrubState
}

// PlexProgress is what one plex lacks.
type PlexProgress struct {
	Number uint32
	State  tablepb.PlexState
	// Missing bytes, still to be copied to it.
	Missing int64
	// Rate in bytes per second lately.
	Rate int64
	// Slow is true if the plex takes ten times as long as another one, and is read last.
	Slow bool
}

// ScrubState is how far a scrub has come, in bytes, and how many blocks it has found wrong.
type ScrubState struct {
	Running     bool
	Done, Total int64
	Mismatches  int64
	// Undecided blocks differ, and were left so: nothing tells which copy is right. FirstUndecided is a byte of the
	// volume.
	Undecided, FirstUndecided int64
	// Rate in bytes per second lately.
	Rate int64
}

// An Event is something that only vold can end, or wants to know.
type Event interface{ event() }

// PlexFailed reports that a write did not reach this plex. Writes that it lacks are held until a table says DETACHED.
type PlexFailed struct {
	Mirror ID
	Plex   uint32
	// Disk is the one to blame. It is zero if the plex is not a single extent.
	Disk ID
	Err  error
}

// MapFailed reports that the map of the last plex can't be written. Writes that need it are held until it can, or until
// a table names no map for this plex: then every crash means a copy of everything. Writes to the log of a replica fail
// instead.
type MapFailed struct {
	Mirror ID
	Plex   uint32
	Err    error
}

// PlexReady reports that a returning plex has everything. It may become ACTIVE.
type PlexReady struct {
	Mirror ID
	Plex   uint32
}

// Healed reports that a plex was read wrongly, and has been rewritten from another one.
type Healed struct {
	Mirror         ID
	Plex           uint32
	Offset, Length int64 // bytes of the mirror
}

// PlexSlow reports that a plex takes ten times as long as another one, or no longer.
type PlexSlow struct {
	Mirror ID
	Plex   uint32
	Disk   ID // zero: not one disk
	Over   bool
}

// DiskFailed reports that requests of users have failed because of this disk, or would.
type DiskFailed struct {
	Disk ID
	Err  error
}

func (PlexFailed) event() {}
func (MapFailed) event()  {}
func (PlexReady) event()  {}
func (Healed) event()     {}
func (PlexSlow) event()   {}
func (DiskFailed) event() {}

// Events that still wait for an answer, for a vold that has just come.
func (v *Volume) Events() []Event {
	var all []Event
	for _, m := range v.mirrors {
		all = m.waiting(all)
	}
	return all
}

// Record of a request that is done.
type Record struct {
	At, Took       time.Duration
	Op             block.Op
	Offset, Length int64
	Err            error
}

// trace keeps the last requests.
type trace struct {
	records [256]Record
	next    int
}

func (t *trace) add(r Record) {
	t.records[t.next%len(t.records)] = r
	t.next++
}

// Trace returns the last requests, the oldest first.
func (v *Volume) Trace() []Record {
	t := &v.trace
	all := make([]Record, 0, len(t.records))
	for i := max(0, t.next-len(t.records)); i < t.next; i++ {
		all = append(all, t.records[i%len(t.records)])
	}
	return all
}
