package target

import (
	"bytes"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A crash under load can leave terabytes in recovery, of which a few blocks differ. So readers and the copier compare
// the plexes there first, and write only if they differ.

// A likeness compares what one plex has with all others in service. The caller has the range for itself.
type likeness struct {
	m    *mirror
	data []byte
	legs []likenessLeg
	left int
	// failures is the sum of the plexes' flushFailures when the comparison began.
	failures int
	differs  bool
	until    time.Duration
	then     func(alike bool)
}

type likenessLeg struct {
	block.Request
	of   *likeness
	plex *plex
}

// comparable reports whether a range is in recovery on several plexes, of which none is known to lack it.
func (m *mirror) comparable(from, to int64) bool {
	inService := 0
	for _, p := range m.plexes {
		if !p.inService() {
			continue
		}
		if !p.active() || p.openFlushFailures > 0 || m.lacking(p, from, to) {
			return false
		}
		inService++
	}
	return inService > 1 && !m.suspended && m.inRecovery(from, to)
}

// compareOthers with the data that was read from a source. The range is comparable.
func (m *mirror) compareOthers(source *plex, from int64, data []byte, then func(alike bool)) {
	c := &likeness{m: m, data: data, failures: m.flushFailures(), until: m.deadline(), then: then}
	for _, p := range m.plexes {
		if p != source && p.inService() {
			c.legs = append(c.legs, likenessLeg{of: c, plex: p})
		}
	}
	c.left = len(c.legs)
	m.core.busy += c.left
	for i := range c.legs {
		l := &c.legs[i]
		l.Request = block.Request{Op: block.Read, Offset: from, Length: int64(len(data)), Until: &c.until, Owner: l}
		l.Flags = block.Background
		l.Data = m.core.Loop.Alloc(len(data))
		l.plex.data.Submit(&l.Request)
	}
}

// Completed implements [block.Owner].
func (l *likenessLeg) Completed(*block.Request) {
	c, m := l.of, l.of.m
	c.differs = c.differs || l.Err != nil || !bytes.Equal(l.Data, c.data)
	m.core.Loop.Free(l.Data)
	c.left--
	if c.left == 0 {
		c.then(!c.differs && m.flushFailures() == c.failures)
	}
	m.core.release()
}

func (m *mirror) flushFailures() (sum int) {
	for _, p := range m.plexes {
		sum += p.flushFailures
	}
	return sum
}

// unsettle notes that a plex's cache may have something in recovery that a power failure would take from that plex
// alone. Plexes that look alike prove nothing until the next flush (M1).
func (m *mirror) unsettle() { m.unsettled = m.dirty.epoch }

// settled reports whether plexes that are alike in a range stay so through a power failure.
func (m *mirror) settled(from, to int64) bool {
	for r := from >> m.shift; r <= (to-1)>>m.shift; r++ {
		if m.copy.given.has(r) { // the copier's writes wait for a flush
			return false
		}
	}
	return m.dirty.flushed > m.unsettled
}
