package fair

import "time"

// A volume's writes also go to its helpers: its logs, and the cache of its snapshots. These are volumes with their own
// shares. They must not count as its neighbours, or a volume would give way to itself.

// A client is the volume for which a helper has worked last.
type client struct {
	share *Share
	// until is when that work counts as over. The same time for all earlier clients is othersUntil.
	until, othersUntil time.Duration
}

// SetHelpers names the volumes that work for this one. A helper may work for several.
func (s *Share) SetHelpers(helpers []*Share) { s.helpers = helpers }

// Enter notes that a request has reached the volume. Each one ends with a call of Leave.
func (s *Share) Enter() {
	s.inside++
	for _, h := range s.helpers {
		c := &h.client
		if c.share != s {
			c.share = s
			c.othersUntil = c.until
		}
		c.until = s.disks.loop.Now() + linger
	}
}

// Leave notes that the volume has answered a request.
func (s *Share) Leave() { s.inside-- }

// origin is the volume that causes the requests of a share. A helper that works for several at once, or for none, is
// its own origin.
func (s *Share) origin(now time.Duration) *Share {
	if c := s.client; now < c.until && now >= c.othersUntil {
		return c.share
	}
	return s
}

// hasAlone reports whether the disk works only for the origin of an active flow: Q1.
func (q *queue) hasAlone(f *flow, now time.Duration) bool {
	origin := f.share.origin(now)
	for _, other := range q.active {
		if other.background != f.background || other.share.origin(now) != origin {
			return false
		}
	}
	return true
}
