package replica

import "time"

const (
	// meterWindow is the time over which a rate is taken. What is older has no effect.
	meterWindow = 5 * time.Second
	// meterStall is how long a count may stand still before its rate is 0.
	meterStall = 2 * time.Second
)

// A meter knows by how much a count has lately risen in a second.
type meter struct {
	// samples within the window, oldest first.
	samples []sample
	// rose is when the count last rose.
	rose time.Duration
}

type sample struct {
	count int64
	at    time.Duration
}

func (m *meter) note(count int64, now time.Duration) {
	if n := len(m.samples); n > 0 {
		switch last := m.samples[n-1]; {
		case count < last.count:
			m.samples = nil
		case now-last.at < tick:
			return
		case count > last.count:
			m.rose = now
		}
	}
	m.samples = append(m.samples, sample{count, now})
	for now-m.samples[0].at > meterWindow {
		m.samples = m.samples[1:]
	}
}

func (m *meter) perSecond() int64 {
	if len(m.samples) < 2 {
		return 0
	}
	first := m.samples[0]
	last := m.samples[len(m.samples)-1]
	if last.at-m.rose >= meterStall {
		return 0
	}
	return int64(float64(last.count-first.count) / (last.at - first.at).Seconds())
}
