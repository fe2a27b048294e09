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

	// loaded is true once the header, the maps and the log's index are read. Requests wait until then.
	loaded bool
	// stopped is set by Stop. The source then begins no more background work.
	stopped bool
	// closed is the error that all requests get once the source is closed, or nil.
	closed error
	// workErr is why the last attempt to load the log, or to move it home, has failed. It is nil after a success.
	workErr error

	header logHeader
	// moments are sorted by their numbers, the oldest first.
	moments []*moment
	headers doubleHeader
	// edits counts the changes of header and moments. Whoever makes one that must be durable raises it.
	edits int
	// durableEdits is how many of these changes the disks have.
	durableEdits int
	// headerLock is held by the fiber that writes or repairs the header.
	headerLock fiber.Lock
	// covering is held by the fiber that extends the change map.
	covering fiber.Lock
	// saving is true while some moment needs old blocks. It becomes false only after the header says so (S5).
	saving bool
	// tracking is true while some moment needs the change map. It, too, becomes false only after the header says so.
	tracking bool
	// needsReconcile asks maintainMoments to compare the moments with the table and the cache.
	needsReconcile bool
	// urgent is true once users have waited half of cachePatience. The mover then no longer waits for the cache to
	// grow.
	urgent bool

	log log
	// changes has, for each region, the number of the last moment before the region's last write.
	changes regions
	// saved has blocks whose old content the cache is known to have. Only these may bypass the log while saving is true
	// (S3).
	saved    savedBits
	presaver presaver
	fill     fill
	rewrite  rewriter
	// writes counts the attempts to write, so that coarsen notices one that has come meanwhile.
	writes int

	// holds counts the callers that keep users out. New requests wait in held while it is above 0.
	holds int
	// held has the requests of users that wait for the load, a hold, or the plan of a fill.
	held []*block.Request
	// active counts the requests of users that have begun and not ended. It is 0 when a moment is taken (S1).
	active int
	// logRequests counts the requests that the log's volume has. No other source loads that log until it is 0.
	logRequests int
	// freeOps is a list of unused ops.
	freeOps *op
	// flushFailures counts the flushes that have failed. Work that sees it change repeats its writes.
	flushFailures int
	// flushErr reports a failed flush to the next flush of a user, once.
	flushErr error
}

func newSource(v *Volume) *source {
	s := &source{Set: v.set, volume: v}
	s.log.source = s
	s.presaver.source = s
	s.fill.source = s
	s.rewrite.source = s
	s.log.timer.Fire = s.log.append
	s.sources = append(s.sources, s)
	s.Spawn(func() {
		for !s.loaded && !s.closing() {
			s.report(s.load())
		}
		s.Spawn(s.fill.work)
		s.Spawn(s.rewrite.work)
		s.Spawn(s.mover)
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
	s.Wake()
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
		s.Within(retry, s.closing)
	}
}

// idle reports whether nothing needs the log.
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
		p.source.Wake()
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
	s.Within(volumeWaitTimeout, func() bool { return s.closing() || free() })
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
	if s.log.head < h.RunFrom || s.log.flushedBeyondHead() {
		return fmt.Errorf("it ends before writes that were flushed: %w", errDamaged)
	}
	s.header.Run, s.header.RunFrom = h.Run+1, s.log.head
	s.edits++
	return s.writeHeader()
}

// writeHeader makes the header and the moments durable, if they have changed.
func (s *source) writeHeader() error {
	defer s.Lock(&s.headerLock)()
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
