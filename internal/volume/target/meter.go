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
