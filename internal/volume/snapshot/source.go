package snapshot

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// headerPages of each copy of a log's header.
const headerPages = 2

// source is a volume that has a log.
type source struct {
	*Set
	volume *Volume
	wanted *tablepb.Snapshots

	loaded  bool
	stopped bool  // it begins no more work
	closed  error // what requests get
	workErr error // with loading or moving

	header  logHeader
	moments []*moment // oldest first
	headers doubleHeader
	// edits of header and moments, and how many of them are durable.
	edits, durableEdits  int
	headerLock, covering fiber.Lock
	// saving and tracking: some moment needs old blocks, or changes. They end only when the header says so (S5).
	saving, tracking bool
	needsReconcile   bool // the table or the cache has changed
	urgent           bool // users have waited half their patience

	log      log
	changes  regions // the number of the last moment before each region's last write
	saved    savedBits
	presaver presaver
	fill     fill
	rewrite  rewriter
	writes   int // so far

	holds       int
	held        []*block.Request
	active      int // requests of users that have begun
	logRequests int // requests at the log's volume
	freeOps     *op // not in use
	// flushFailures counts the flushes that have failed. lapse is what the next flush of a user is told.
	flushFailures int
	flushErr      error
}

func newSource(v *Volume) *source {
	s := &source{Set: v.set, volume: v}
	s.log.source = s
	s.presaver.source = s
	s.fill.source = s
	s.rewrite.source = s
	s.log.timer.Fire = s.log.append
	s.sources = append(s.sources, s)
	s.spawn(func() {
		for !s.loaded && !s.closing() {
			s.report(s.load())
		}
		s.spawn(s.fill.work)
		s.spawn(s.rewrite.work)
		s.spawn(s.mover)
		s.maintainMoments()
	})
	return s
}

func (s *source) apply(wanted *tablepb.Snapshots) {
	s.wanted, s.needsReconcile = wanted, true
	s.admit()
}

func (s *source) closing() bool { return s.stopped || s.closed != nil }

func (s *source) close(err error) {
	s.closed = err
	s.sources = remove(s.sources, s)
	s.admit()
	s.log.kick()
	s.wake()
}

// report the outcome of background work, and pause after a failure.
func (s *source) report(err error) {
	if (err == nil) != (s.workErr == nil) && !s.closing() {
		s.Changed(s.volume.id)
	}
	s.workErr = err
	s.admit()
	s.log.kick()
	if err != nil {
		s.within(retry, s.closing)
	}
}

// idle: nothing needs the log.
func (s *source) idle() bool {
	return s.loaded && !s.tracking && s.log.empty() && len(s.held) == 0 && s.fill.planned() && !s.fill.active() &&
		s.flushErr == nil
}

// toLog submits a request to the log's volume.
func (s *source) toLog(r *block.Request) {
	v := s.served(s.wanted.Log)
	if v == nil || s.closing() {
		s.Loop.Complete(r, cmp.Or(s.closed, absent(s.wanted.Log)))
		return
	}
	v.writer = s
	s.logRequests++
	r.Owner = &logRequest{s, r.Owner}
	v.home(r)
}

// logRequest counts a request at the log's volume, which may outlive its source.
type logRequest struct {
	source *source
	owner  block.Owner
}

// Completed implements [block.Owner].
func (p *logRequest) Completed(r *block.Request) {
	p.source.logRequests--
	if p.source.closing() {
		p.source.wake()
	}
	r.Owner = p.owner
	r.Owner.Completed(r)
}

// load the header, the maps and the log's index.
func (s *source) load() error {
	free := func() bool {
		v := s.served(s.wanted.Log)
		return v != nil && (v.writer == nil || v.writer == s || v.writer.closing() && v.writer.logRequests == 0)
	}
	err := absent(s.wanted.Log)
	s.within(volumeWaitTimeout, func() bool { return s.closing() || free() })
	if free() {
		err = s.loadFrom(s.served(s.wanted.Log))
	}
	if err != nil {
		return fmt.Errorf("the snapshot log can't be read: %w", err)
	}
	s.loaded = true
	for _, m := range s.moments {
		if m.Doubted {
			s.markSuspect(m, 0, m.Length)
		}
	}
	s.Changed(s.volume.id)
	return nil
}

func (s *source) loadFrom(v *Volume) error {
	s.headers = doubleHeader{envelope{Magic: logMagic, Volume: v.id}, s.Set, s.toLog, 0, headerPages * page}
	body, err := s.headers.read()
	h := logHeader{Pages: v.length() / page}
	moments := []momentRecord(nil)
	if body != nil {
		h, moments, err = decodeLog(body)
	}
	if err != nil {
		return err
	}
	if h.Pages < minLog/page || h.Pages > v.length()/page {
		return errors.New("its volume is too short")
	}
	s.header, s.moments = h, nil
	for _, m := range moments {
		s.moments = append(s.moments, &moment{momentRecord: m})
	}
	salt, at := sum(v.id[:]), int64(2*headerPages)
	area := func(pages int64, shift uint8) regions {
		at += pages
		return regions{set: s.Set, device: s.toLog, salt: salt, at: at - pages, pages: pages, shift: shift}
	}
	s.changes = area(min(h.Pages/16, 1024), h.Shift)
	s.fill.plan = area(min(h.Pages/64, 256), h.FillShift)
	if err := s.changes.read(int64(h.Regions), h.Current); err != nil && !errors.Is(err, block.ErrIO) { // S7
		return err
	}
	if err := s.fill.load(); err != nil {
		return err
	}
	if err := s.log.replay(salt, at, h.Pages-at); err != nil {
		return err
	}
	if s.log.head < h.RunFrom {
		return fmt.Errorf("it ends before writes that were flushed: %w", errDamaged)
	}
	s.header.Run, s.header.RunFrom = h.Run+1, s.log.head
	s.edits++
	return s.writeHeader()
}

// writeHeader makes the header and the moments durable, if they have changed.
func (s *source) writeHeader() error {
	defer s.fibers.Lock(&s.headerLock)()
	for s.durableEdits != s.edits {
		edits := s.edits
		s.header.Moments = uint16(len(s.moments))
		s.header.RunFrom = max(s.header.RunFrom, s.log.flushed)
		s.checkHeader()
		body := pack(s.header)
		for _, m := range s.moments {
			body = append(body, pack(m.momentRecord)...)
		}
		if err := s.headers.write(body); err != nil {
			return err
		}
		s.durableEdits = edits
	}
	s.saving = s.keeps()
	s.tracking = len(s.moments) > 0
	if !s.saving {
		s.saved = nil
	}
	return nil
}

// savedBits remembers blocks that no moment needs any more. It is bounded, and forgets: a block that it does not know
// takes the log, and the mover asks the cache.
type savedBits []*savedChunk

type savedChunk struct {
	number int64
	bits   [chunkBlocks / 64]uint64
}

const (
	chunkBlocks = 1 << 14
	// savedChunks cover 256 GiB with 9 MiB.
	savedChunks = 4096
)

func (s savedBits) has(b int64) bool {
	if s == nil {
		return false
	}
	c := s[b/chunkBlocks%savedChunks]
	return c != nil && c.number == b/chunkBlocks && c.bits[b%chunkBlocks/64]>>(b%64)&1 != 0
}

func (s *savedBits) add(b int64) {
	if *s == nil {
		*s = make(savedBits, savedChunks)
	}
	c := &(*s)[b/chunkBlocks%savedChunks]
	if *c == nil || (*c).number != b/chunkBlocks {
		*c = &savedChunk{number: b / chunkBlocks}
	}
	(*c).bits[b%chunkBlocks/64] |= 1 << (b % 64)
}
