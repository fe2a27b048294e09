package snapshot

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// decisionTimeout is how long a moment that no table names waits for one that does (S2).
const decisionTimeout = time.Minute

// ErrBroken is what requests to a snapshot get whose content is lost.
var ErrBroken = fmt.Errorf("%w: the snapshot is broken", block.ErrIO)

// reason why a moment is broken. The numbers stand on disks.
type reason uint8

const (
	cacheFull reason = iota + 1
	cacheSilent
	cacheLost
	cacheDropped
	unknown
)

func (r reason) Error() string {
	switch r {
	case cacheFull:
		return "its cache was full"
	case cacheSilent:
		return "its cache failed or did not answer, and the source had to go on"
	case cacheLost:
		return "its cache is damaged, or older than the source"
	case cacheDropped:
		return "its cache was full or was replaced"
	}
	return "its source does not keep this moment"
}

func (r reason) err() error { return fmt.Errorf("%w: %w", ErrBroken, r) }

type moment struct {
	momentRecord
	// taking is true while the moment is being taken. It may have no row in the cache yet.
	taking bool
	// own is true if the moment stands for the volume itself, which is a snapshot with disks.
	own     bool
	suspect suspectRanges
	// undecided is the time until which the moment is kept although no table names it (S2).
	undecided time.Duration
	// during is the table under which the moment was taken. Any other table ends that wait.
	during *tablepb.Snapshots
}

func (m *moment) whole() bool { return m.Saved && m.Broken == 0 }

// needed reports whether somebody may read its blocks.
func (m *moment) needed() bool { return m.whole() || m.Saved && m.Spared }

func (s *source) keeps() bool { return slices.ContainsFunc(s.moments, (*moment).whole) }

func (s *source) moment(id uint64) *moment {
	for i := 0; s != nil && i < len(s.moments); i++ {
		if s.moments[i].ID == id {
			return s.moments[i]
		}
	}
	return nil
}

// cache of the source, if that is ready.
func (s *source) cache() *cache {
	if v := s.served(s.wanted.Cache); v != nil && v.cache != nil && v.cache.loaded {
		return v.cache
	}
	return nil
}

func (s *source) breakAll(moments []*moment, why reason) {
	for _, m := range moments {
		s.breakOne(m, why)
	}
}

func (s *source) breakOne(m *moment, why reason) {
	if m.whole() {
		m.Spared = s.fill.active()
		m.Broken = why
		s.needsReconcile = true
		s.edits++
	}
}

// maintainMoments keeps the moments in line with the table and the cache (S10).
func (s *source) maintainMoments() {
	for told := s.edits; ; told = s.edits {
		s.Until(func() bool { return s.closing() || s.needsReconcile })
		if s.closing() {
			return
		}
		s.needsReconcile = false
		s.reconcile()
		if s.writeHeader() != nil {
			s.needsReconcile = true
			s.Sleep(retry)
		}
		if c := s.cache(); c != nil {
			c.needsReconcile = true
		}
		if told != s.edits {
			s.Changed(s.volume.id)
		}
	}
}

// wentBack reports whether the cache has a decided moment that is newer than all of the log's. So the source's disks
// are an older copy, and its next moment would read blocks that were saved for that one.
func (s *source) wentBack(c *cache) bool {
	return slices.ContainsFunc(c.rows, func(r row) bool {
		return r.Family == s.header.Family && r.Number > s.header.Current && named(s.wanted, r.ID) != nil
	})
}

func (s *source) reconcile() {
	c, now := s.cache(), s.Loop.Now()
	if c != nil && s.wentBack(c) {
		s.breakAll(s.moments, unknown)
	}
	s.moments = slices.DeleteFunc(s.moments, func(m *moment) (gone bool) {
		was, wanted := m.momentRecord, named(s.wanted, m.ID)
		switch {
		case m.taking:
			return false
		case wanted != nil:
			m.Saved, m.undecided = m.Saved && wanted.Saved, 0
			m.own = !wanted.Saved && wanted.Name == ""
		case now < m.undecided && m.during == s.wanted:
			s.After(m.undecided-now, func() { s.needsReconcile = true })
		default:
			m.Saved, gone = false, true
			m.own = false
		}
		m.Spared = m.Spared && s.fill.active()
		if c != nil {
			if _, why := c.rowOf(m); why != 0 {
				s.breakOne(m, why)
			}
		}
		if gone || m.momentRecord != was {
			s.edits++
		}
		return gone
	})
}

// A Taking is moments of several volumes at one instant.
type Taking struct {
	// Held is called when the hold begins, unless it is nil.
	Held func()

	set      *Set
	sources  []*source
	moments  [][]*tablepb.Moment
	growsTo  int64 // the change map is to cover so many bytes
	holding  bool
	released bool
}

var errReleased = errors.New("the snapshot was cancelled")

// BeginsFill reports whether a table gives a volume that has a log another fill.
func (s *Set) BeginsFill(t *tablepb.Table) bool {
	v := s.served(t.Volume)
	next := t.Snapshots.GetFill()
	return v != nil && v.source != nil && next.GetFrom() != nil && next.Id != v.source.wanted.Fill.GetId()
}

// checkFill empties the log first: that may yet break the snapshot, and a decided restore could not end then.
func (s *Set) checkFill(t *tablepb.Table) error {
	if !s.BeginsFill(t) {
		return nil
	}
	v := s.served(t.Volume)
	from := t.Snapshots.Fill.From
	if err := cmp.Or(v.source.drainLog(), (&view{Point: from, volume: v}).intact(nil)); err != nil {
		return fmt.Errorf("volume %s keeps its content: %w", t.Name, err)
	}
	return nil
}

// Take those moments of the tables that ids names. When done is told of success, they are durable, and their volumes
// are held until Release. After Release done is not called. It also fails for a fill from a snapshot that is broken.
func (s *Set) Take(tables []*tablepb.Table, ids []uint64, done func(error)) *Taking {
	t := &Taking{set: s}
	s.Spawn(func() {
		err := t.find(tables, ids)
		for i := 0; err == nil && i < len(tables); i++ {
			err = s.checkFill(tables[i])
		}
		if err == nil {
			err = t.take()
		}
		if !t.released {
			done(err)
		}
	})
	return t
}

// Release the volumes, whether the moments are decided or not.
func (t *Taking) Release() {
	for i := 0; t.holding && i < len(t.sources); i++ {
		t.sources[i].holds--
		t.sources[i].admit()
	}
	t.holding, t.released = false, true
	t.set.Wake()
}

func (t *Taking) find(tables []*tablepb.Table, ids []uint64) error {
	for _, table := range tables {
		next := table.Snapshots
		moments := slices.DeleteFunc(slices.Clone(next.GetMoments()), func(m *tablepb.Moment) bool {
			return !slices.Contains(ids, m.Id) || m.Id == next.Fill.GetId()
		})
		if len(moments) == 0 {
			continue
		}
		v := t.set.served(table.Volume)
		if v == nil || v.source == nil || !bytes.Equal(v.source.wanted.Log, next.Log) ||
			anySaved(moments) && !bytes.Equal(v.source.wanted.Cache, next.Cache) {
			return fmt.Errorf("volume %s is not served with its log and its cache yet", table.Name)
		}
		t.sources = append(t.sources, v.source)
		t.moments = append(t.moments, moments)
	}
	return nil
}

func anySaved(moments []*tablepb.Moment) bool {
	return slices.ContainsFunc(moments, (*tablepb.Moment).GetSaved)
}

// take the moments: S1. Most of the work is done once before the hold, so that the hold is short.
func (t *Taking) take() error {
	for _, s := range t.sources {
		s.log.drainWaiters++
		defer func() { s.log.drainWaiters--; s.log.kick() }()
	}
	if err := t.each(t.prepareSource); err != nil {
		return err
	}
	t.holding = true
	if t.Held != nil {
		t.Held()
	}
	for _, s := range t.sources {
		s.holds++
	}
	if err := t.each(t.drain); err != nil {
		return err
	}
	return t.each(t.begin)
}

func (t *Taking) each(step func(*source, []*tablepb.Moment) error) error {
	err := t.set.Together(len(t.sources), func(i int) error {
		if err := step(t.sources[i], t.moments[i]); err != nil {
			return fmt.Errorf("no snapshot of volume %s: %w", t.sources[i].volume.table.Name, err)
		}
		return nil
	})
	if t.released {
		return errReleased
	}
	return err
}

func (t *Taking) wait(s *source, holds func() bool) error {
	fault := func() error { return cmp.Or(s.workErr, s.log.stuck) }
	s.Until(func() bool { return t.released || s.closing() || fault() != nil || holds() })
	if t.released || s.closing() {
		return errReleased
	}
	return fault()
}

func (t *Taking) prepareSource(s *source, moments []*tablepb.Moment) error {
	if err := t.wait(s, func() bool { return s.loaded && (s.fill.planned() || s.fill.failure() != nil) }); err != nil {
		return err
	}
	if s.fill.active() || !s.fill.planned() {
		return errors.New("it is still being filled or restored: wait for that")
	}
	if anySaved(moments) {
		c, err := s.awaitCache(cachePatience)
		if err != nil {
			return err
		}
		// A cache that hangs must show that before anybody is held.
		if err := c.commit(func(*commit) error { return c.flush(c.volume.home) }); err != nil {
			return fmt.Errorf("the snapshot cache has failed: %w", err)
		}
	}
	s.awaitBypassed()
	head := s.log.head
	if err := cmp.Or(s.volume.view.intact(nil), t.wait(s, func() bool { return s.log.start >= head })); err != nil {
		return err
	}
	return s.flushHome()
}

func (t *Taking) drain(s *source, _ []*tablepb.Moment) error {
	if err := t.wait(s, func() bool { return s.active == 0 && s.log.empty() }); err != nil {
		return err
	}
	return cmp.Or(s.flushHome(), s.cover(max(t.growsTo, s.volume.length())))
}

// begin saving and tracking. The log has the numbers before the cache does, so that none is used twice.
func (t *Taking) begin(s *source, moments []*tablepb.Moment) error {
	if t.released {
		return errReleased
	}
	invariant.Check(s.holds > 0 && s.active == 0 && s.log.empty(), "snapshot: a moment has no request under way (S1)")
	var rows []row
	for _, wanted := range moments {
		m, err := s.add(wanted.Id, wanted.Saved)
		if err != nil {
			return err
		}
		m.taking = true
		m.undecided = s.Loop.Now() + decisionTimeout
		m.during = s.wanted
		defer func() { m.taking, s.needsReconcile = false, true }()
		if m.Saved {
			rows = append(rows, row{ID: m.ID, Family: s.header.Family, Number: m.Number})
		}
	}
	if err := s.writeHeader(); err != nil || rows == nil {
		return err
	}
	c, err := s.awaitCache(0)
	if err != nil {
		return err
	}
	return c.register(rows)
}

// awaitBypassed waits for requests that the layer has not seen.
func (s *source) awaitBypassed() {
	for s.volume.body.Bypassed() && !s.closing() {
		s.Sleep(time.Millisecond)
	}
}

func (s *source) awaitCache(limit time.Duration) (*cache, error) {
	fault := func() error {
		if v := s.served(s.wanted.Cache); v != nil && v.cache != nil {
			return v.cache.workErr
		}
		return nil
	}
	s.Within(limit, func() bool { return s.closed != nil || s.cache() != nil || fault() != nil })
	if s.cache() == nil {
		return nil, fmt.Errorf("the snapshot cache is not ready: %w", cmp.Or(fault(), absent(s.wanted.Cache)))
	}
	return s.cache(), nil
}

// add a moment, now.
func (s *source) add(id uint64, saved bool) (*moment, error) {
	h := &s.header
	switch {
	case s.moment(id) != nil:
		return nil, errors.New("this moment has been taken before")
	case len(s.moments) == maxMomentRecords:
		return nil, errTooMany
	case saved && !s.keeps(): // nothing that the cache may still have is of use
		h.Family = id
	}
	if saved {
		s.saving, s.saved = true, nil
	}
	h.Current++
	h.Shift = s.changes.shift
	h.Regions = uint32(len(s.changes.values))
	m := &moment{momentRecord: momentRecord{ID: id, Length: s.volume.length(), Number: h.Current, Saved: saved}}
	s.moments, s.tracking = append(s.moments, m), true
	s.edits++
	return m, nil
}
