package target

import (
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// close for good. Nothing is in flight.
func (m *mirror) close() {
	m.suspended = true
	for _, t := range []*block.Timer{&m.dirty.timer, &m.maps.timer, &m.copy.timer, &m.scrub.timer} {
		m.core.Loop.Stop(t)
	}
	m.maps.image.free()
	for i := range m.maps.segments {
		m.maps.segments[i].free()
	}
	for i := range m.copy.jobs {
		if b := m.copy.jobs[i].buffer; b != nil {
			m.core.Loop.Free(b)
			m.copy.jobs[i].buffer = nil
		}
	}
	for i := range m.scrub.legs {
		m.core.Loop.Free(m.scrub.legs[i].buffer)
	}
	m.scrub.legs = nil
	if m.sums == nil {
		return
	}
	m.sums.close()
	if m.sums.journal.buffer != nil {
		m.core.Loop.Free(m.sums.journal.buffer)
		m.sums.journal.buffer = nil
	}
}

// closeAll mirrors after the last flush: first the maps of each say that nothing
// is dirty, then no disk has anything of them, and then they are done.
func closeAll(c *core, all []*mirror, done func(error)) {
	end := func(err error) {
		for _, m := range all {
			m.suspended = true
		}
		c.idle = func() {
			for _, m := range all {
				m.close()
			}
			done(err)
		}
		c.notifyIfIdle()
	}
	var cleanMaps func(left []*mirror)
	cleanMaps = func(left []*mirror) {
		if len(left) == 0 {
			end(nil)
			return
		}
		m := left[0]
		if m.failing() {
			end(errors.New("a plex has failed and is not detached yet"))
			return
		}
		m.maps.closing = func(err error) {
			if err != nil {
				end(err)
				return
			}
			cleanMaps(left[1:])
		}
		rest := func() {
			if m.dirty.any() {
				m.dirty.clean()
				return
			}
			m.maps.due = true
			m.maps.kick()
		}
		if len(m.copy.copied) == 0 {
			rest()
			return
		}
		m.flushPlexes(flushed(func(err error) { // what was copied need not be copied again
			if err == nil {
				m.copy.durable()
			}
			rest()
		}))
	}
	cleanMaps(all)
}
