// Package converge decides how a live migration comes to an end while the guest keeps changing its memory. The caller
// tells it what the hypervisor counts, and sets the pause that it answers. The hypervisor slows the guest down by
// itself when the guest writes faster than half of the stream.
//
//	C1  the pause that is asked for never falls, and never exceeds the limit
//	C2  a migration that gets no further with the longest pause and the slowest guest is given up
//	C3  a migration that still gets further is never given up
package converge

import (
	"fmt"
	"time"
)

const (
	// firstPause is aimed at first: one more pass over little memory costs nothing, and an idle guest needs no more.
	firstPause = 10 * time.Millisecond
	// slowest is the highest throttle of QEMU, in percent.
	slowest = 99
	// patience is how many passes may bring nothing at the last step.
	patience = 10
)

// Sample is what the hypervisor has counted.
type Sample struct {
	// Pass counts the hypervisor's looks at what has changed, from 1. QEMU looks at the start of each pass over the
	// memory, and from version 9.2 on also every few seconds within a long one.
	Pass int64
	// Bytes of memory: all, those that are left of this pass, and those sent in all passes.
	Total, Remaining, Sent int64
	// Rate of the stream, in bytes per second.
	Rate int64
	// Throttle is the share of time that the guest's processors lose, in percent.
	Throttle int
}

// Ladder belongs to one migration.
type Ladder struct {
	limit, pause time.Duration
	// The newest pass, and what had been sent when it was first seen.
	pass, sent int64
	// least is the least that has remained at the last step, in bytes, and vain counts the passes since.
	least int64
	vain  float64
}

// New returns a ladder for a guest that may stand still for so long.
func New(limit time.Duration) *Ladder { return &Ladder{limit: limit, pause: min(firstPause, limit)} }

// Pause is the longest one to aim at now.
func (l *Ladder) Pause() time.Duration { return l.pause }

// Step takes in a sample. An error says why the migration will never end.
func (l *Ladder) Step(s Sample) error {
	passes := s.Pass - l.pass
	if passes <= 0 {
		return nil
	}
	sent := s.Sent - l.sent
	// Passes that are shorter than the time between two samples show only in what was sent.
	remains := max(s.Remaining, sent/passes, 1)
	l.pass, l.sent = s.Pass, s.Sent
	// The first pass sends everything, and the second what has changed during that long time.
	for range min(passes, s.Pass-3) {
		l.pause = min(2*l.pause, l.limit)
	}
	switch {
	case l.pause < l.limit || s.Throttle < slowest:
		l.least, l.vain = 0, 0
	case l.least == 0 || remains < l.least-l.least/10:
		l.least, l.vain = remains, 0
	default:
		l.vain += min(float64(passes), float64(sent)/float64(l.least))
	}
	if l.vain >= patience {
		return fmt.Errorf("the guest writes its memory faster than %d MiB/s, even when slowed down by %d %%",
			s.Rate>>20, s.Throttle)
	}
	return nil
}

// String tells people how far it is.
func (s Sample) String() string {
	text := fmt.Sprintf("pass %d, %d of %d MiB left, %d MiB/s",
		max(s.Pass, 1), s.Remaining>>20, s.Total>>20, (s.Rate+1<<19)>>20)
	if s.Throttle > 0 {
		text += fmt.Sprintf(", guest slowed down by %d %%", s.Throttle)
	}
	return text
}
