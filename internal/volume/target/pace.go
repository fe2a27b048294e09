package target

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A disk that is dying often still does everything, ten times slower than its twin. Its plex is told of then, and read
// last.

const (
	// muchSlower is how many times as long as the best one a plex takes, for slowFor; below slowLeast nobody cares.
	// It is below ten, as the measurement of a disk that is ten times slower wavers.
	muchSlower = 8
	slowLeast  = 5 * time.Millisecond
	slowFor    = 5 * time.Second
	// probeEvery is the pause between reads that all plexes get, as long as somebody uses them: readers are not sent to
	// one that seems slow.
	// While a plex seems slow, the pause is probeSoon.
	probeEvery = 10 * time.Second
	probeSoon  = time.Second
)

// pace of a plex: how long it has taken lately, ns, smoothed, for what others have done, too.
type pace struct {
	read, write int64
	since       time.Duration // when it began to be much slower; 0: it is not
	slow        bool
}

func smooth(old *int64, took time.Duration) {
	if *old == 0 {
		*old = int64(took)
	}
	*old += (int64(took) - *old) / 8
}

// behind reports whether a plex takes so many times as long as the best other one.
func (m *mirror) behind(p *plex, times int64) bool {
	read, write := int64(0), int64(0)
	for _, q := range m.plexes {
		if q == p || !q.active() {
			continue
		}
		if q.pace.read > 0 && (read == 0 || q.pace.read < read) {
			read = q.pace.read
		}
		if q.pace.write > 0 && (write == 0 || q.pace.write < write) {
			write = q.pace.write
		}
	}
	least := int64(slowLeast) * times / muchSlower
	return read > 0 && p.pace.read > max(times*read, least) || write > 0 && p.pace.write > max(times*write, least)
}

// updateSlow decides whether a plex is slow, after it has answered a request.
func (m *mirror) updateSlow(p *plex, took time.Duration) {
	x := &p.pace
	if took < slowLeast && !x.slow && x.since == 0 || !p.active() {
		return
	}
	now := m.core.Loop.Now()
	switch {
	case x.slow && !m.behind(p, muchSlower/2):
		x.slow, x.since = false, 0
		m.core.Event(m.slowness(p))
	case x.slow:
	case !m.behind(p, muchSlower):
		x.since = 0
	case x.since == 0:
		x.since = now
	case now-x.since >= slowFor:
		x.slow = true
		m.core.Event(m.slowness(p))
	}
}

func (m *mirror) slowness(p *plex) PlexSlow {
	return PlexSlow{Mirror: m.id, Plex: p.number, Disk: onlyDisk(p.table.GetData()), Over: !p.pace.slow}
}

// probe all plexes with the same read.
func (m *mirror) probe() {
	now := m.core.Loop.Now()
	if m.probing > 0 || now < m.probeNext || len(m.plexes) < 2 {
		return
	}
	first := m.probeNext == 0
	m.probed, m.probeNext = now, now+probeEvery
	if first {
		return
	}
	at := m.turns * 7919 % max(m.size/page, 1) * page // what no cache has
	for _, p := range m.plexes {
		if !p.active() {
			continue
		}
		r := &paceRead{m: m, plex: p, until: m.deadline()}
		r.Op = block.Read
		r.Flags = block.Probe
		r.Offset = at
		r.Length = min(page, m.size-at)
		r.Owner = r
		r.Until = &r.until
		r.Data = m.core.Loop.Alloc(page)[:r.Length]
		m.probing++
		m.core.busy++
		p.data.Submit(&r.Request)
	}
}

type paceRead struct {
	block.Request
	m     *mirror
	plex  *plex
	until time.Duration
}

// Completed implements [block.Owner].
func (r *paceRead) Completed(*block.Request) {
	m, p := r.m, r.plex
	m.probing--
	m.core.Loop.Free(r.Data[:page])
	m.failIfGone(p, r.Err)
	if r.Err == nil {
		took := m.core.Loop.Now() - m.probed
		smooth(&p.pace.read, took)
		if p.pace.slow { // probes are rare: at the usual weight, one stall would count for over a minute
			smooth(&p.pace.read, took)
		}
		p.latency += (int64(took) - p.latency) / 8
		m.updateSlow(p, took)
		if p.pace.slow || p.active() && m.behind(p, 2) {
			m.probeNext = m.probed + probeSoon
		}
	}
	m.core.release()
}
