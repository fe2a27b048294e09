package snapshot

import (
	"cmp"
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// A scrub compares the pages of a cache or a log with their checksums. A mirror does that by [Volume.Review].
type scrub struct {
	running, ended bool
	read, bad      int64 // pages
}

// CanScrub reports whether the volume is a cache, or the log of a source that is served.
func (v *Volume) CanScrub() bool { return v.cache != nil || v.writer != nil && !v.writer.closing() }

// Scrub a cache or a log in the background, or stop that. It goes by the index, so it can only start at the beginning.
func (v *Volume) Scrub(stop bool) {
	switch {
	case stop:
		v.scrub = nil
	case v.scrub == nil || !v.scrub.running:
		s := &scrub{running: true}
		v.scrub = s
		v.set.Spawn(func() {
			if v.cache != nil {
				s.ended = v.cache.checkPages(s)
			} else {
				s.ended = v.writer.checkLog(s, v.length())
			}
			s.running = false
			v.set.Changed(v.id)
		})
	}
}

// checkLog reports whether it came to an end. Memory has the header and the maps, so they are written again if a page
// is bad. The mover reports a damaged write when it gets there.
func (s *source) checkLog(check *scrub, length int64) bool {
	if !s.loaded {
		return false
	}
	all := make([]int64, length/page)
	for i := range all {
		all[i] = int64(i) * page
	}
	lost, err := s.repair(all)
	check.bad = int64(len(lost))
	if err != nil {
		check.bad++
	}
	if check.bad > 0 && !s.closing() {
		s.edits++
		s.changes.writeAgain()
		s.fill.plan.writeAgain()
		err = cmp.Or(s.writeHeader(), s.changes.write(), s.fill.plan.write())
	}
	return err == nil && !s.closing()
}

// checkPages reports whether it came to an end. If not, the manager asks again.
func (c *cache) checkPages(s *scrub) bool {
	p := c.Loop.Alloc(page)
	defer c.Loop.Free(p)
	wanted := func() bool { return c.volume.scrub == s && c.loaded && c.volume.closed == nil }
	err := c.eachPage(func(used ref) {
		if !wanted() {
			return
		}
		s.read++
		if c.readWith(c.volume.home, p, int64(used.Slot)*page, nil) != nil || sum(p) != used.Sum {
			s.bad++
		}
	})
	if errors.Is(err, errUnloaded) {
		return false
	}
	if err != nil { // the index hides blocks
		s.bad = max(s.bad, 1)
	}
	if s.bad > 0 && c.loaded {
		c.markAllSuspect() // reading the moments shows which of them need these pages
	}
	return wanted()
}

// ScrubState describes the scrub of a cache or a log. It returns nil if there is none.
func (v *Volume) ScrubState() *iodpb.ScrubState {
	s, length := v.scrub, v.length()
	if s == nil {
		return nil
	}
	state := &iodpb.ScrubState{
		Running: s.running, Done: min(s.read*page, length-page), Total: length, Mismatches: s.bad,
	}
	if s.ended {
		state.Done = length
	}
	return state
}
