package target

import "time"

// A meter measures how fast a copy is.
type meter struct {
	since  time.Duration
	moved  int64 // bytes since then
	lately int64
}

// rate in bytes per second, lately.
func (m *meter) rate(now time.Duration) int64 {
	if now-m.since >= time.Second {
		m.lately = int64(float64(m.moved) / (now - m.since).Seconds())
		m.since, m.moved = now, 0
	}
	return m.lately
}

const (
	// usersLinger is how long a volume counts as in use after a request.
	usersLinger = 20 * time.Millisecond
	// longestRest of a copy: a piece that took longer has waited for something else than its disks.
	longestRest = time.Second
)

func (c *core) inUse() bool { return c.Loop.Now() < c.usedUntil }

// rested is when a copy that is not urgent goes on, after a piece that began at some time and ends now. Users have the
// disks for themselves half of the time, so their mean latency doubles at most.
func (c *core) rested(began time.Duration) time.Duration {
	now := c.Loop.Now()
	if !c.inUse() {
		return now
	}
	return now + min(now-began, longestRest)
}
