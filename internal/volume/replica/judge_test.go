package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
)

const (
	sector  = 512
	sectors = 3 * diskSize / sector
	pending = math.MaxInt
)

// The judge knows nothing of logs. It remembers when each write was submitted and acknowledged, and every sector
// names the write that it comes from.
type judge struct {
	ticks  int
	writes []*write
	reigns []*reign
	// Counts that show what a run has come to.
	acknowledged, images, audits int
	// lenient: a member lies, so images may be anything.
	lenient bool
}

// A reign lasts while one process of a Primary takes writes.
type reign struct {
	site *site
	// base is what the volumes had at its beginning.
	base []byte
	// bySector are its writes.
	bySector [sectors][]*write
	// flushed: writes that were acknowledged before this tick are durable.
	flushed int
}

type write struct {
	reign                   *reign
	zero, fua               bool
	submitted, acknowledged int
}

// A debt is what a site must have when it next begins to reign: the writes acknowledged before a tick, and those with
// FUA before another.
type debt struct {
	reign     *reign
	all, fuas int
	why       string
	// term in which the site has got the role with this debt; 0: any. If it ends unused, another history counts.
	term uint64
}

func (j *judge) tick() int { j.ticks++; return j.ticks }

func fill(b []byte, id int) {
	for i := 0; i < len(b); i += 8 {
		binary.LittleEndian.PutUint64(b[i:], uint64(id)|0x77<<56)
	}
}

// origin of a sector: its write, or nil for zeroes.
func (j *judge) origin(b []byte) (*write, error) {
	id := binary.LittleEndian.Uint64(b)
	switch n := id &^ (0x77 << 56); {
	case !bytes.Equal(b[:sector-8], b[8:sector]) || id != 0 && (n == id || n >= uint64(len(j.writes))):
		return nil, fmt.Errorf("it has %x…, which nobody has written", b[:16])
	case id == 0:
		return nil, nil
	default:
		return j.writes[n], nil
	}
}

// fits checks one sector: no write for which needed holds has replaced what it has.
func (j *judge) fits(r *reign, n int, b []byte, needed func(*write) bool) error {
	has, err := j.origin(b)
	if err != nil {
		return err
	}
	since := -1
	if bytes.Equal(b[:sector], r.base[n*sector:][:sector]) {
		since = 0
	}
	for _, x := range r.bySector[n] {
		if x == has || has == nil && x.zero {
			since = max(since, x.acknowledged)
		}
	}
	if since < 0 {
		return fmt.Errorf("it has %x, which is from another history", b[:8])
	}
	for _, x := range r.bySector[n] {
		if x.submitted > since && needed(x) {
			return fmt.Errorf("it has %x, and lacks the write submitted at tick %d", b[:8], x.submitted)
		}
	}
	return nil
}

// judged sectors are those that are replicated from the start.
func judged(n int) bool { return n*sector < 2*diskSize && n*sector%diskSize < volumeSize }

func (j *judge) fitsAll(r *reign, image []byte, needed func(*write) bool) error {
	for n := range sectors {
		if judged(n) {
			if err := j.fits(r, n, image[n*sector:], needed); err != nil {
				return fmt.Errorf("sector %d: %w", n, err)
			}
		}
	}
	return nil
}

// isPrefix: the image has no write without all that were acknowledged before that one was submitted.
func (w *world) isPrefix(what string, image []byte) {
	w.t.Helper()
	w.images++
	var newest *write
	for n := range sectors {
		if x, _ := w.origin(image[n*sector:]); judged(n) && x != nil &&
			(newest == nil || x.submitted > newest.submitted) {
			newest = x
		}
	}
	var first error
	for _, r := range slices.Backward(w.reigns) { // a later reign may have only zeroed
		err := w.fitsAll(r, image, func(x *write) bool { return newest != nil && x.acknowledged < newest.submitted })
		if err == nil {
			return
		}
		if first == nil || newest != nil && r == newest.reign {
			first = err
		}
	}
	if first != nil && !w.lenient {
		w.t.Errorf("UNSAFE: %s is no state that a Primary had: %v", what, first)
	}
}

// has: the image has the writes of a reign that were acknowledged before a tick.
func (w *world) has(what string, image []byte, r *reign, before int) {
	w.t.Helper()
	w.pays(what, image, debt{reign: r, all: before + 1})
}

func (w *world) pays(what string, image []byte, d debt) {
	w.t.Helper()
	needed := func(x *write) bool { return x.acknowledged < d.all || x.fua && x.acknowledged < d.fuas }
	if err := w.fitsAll(d.reign, image, needed); err != nil {
		w.t.Errorf("UNSAFE: %s has lost a write %s: %v", what, d.why, err)
	}
}

// clients are the users of a site's volumes.
type clients struct {
	// reign is nil while they have not found the site to be Primary.
	reign   *reign
	debt    *debt
	opening bool
	flying  int
	term    uint64
}

type owner func(*block.Request)

func (f owner) Completed(r *block.Request) { f(r) }

func (s *site) submit(volume int, q *block.Request, then func(error)) {
	s.flying++
	q.Owner = owner(func(*block.Request) { s.flying--; then(q.Err) })
	s.volumes[volume].Submit(q)
}

func (s *site) endReign(power bool) {
	if r := s.reign; r != nil {
		s.debt = &debt{reign: r, all: s.w.tick(), why: "when its process was killed"}
	}
	if d := s.debt; d != nil && power && d.reign.site == s {
		d.all, d.fuas, d.why = d.reign.flushed, s.w.tick(), "that was flushed"
	}
	s.reign, s.opening, s.flying = nil, false, 0
}

// open the volumes if the site is Primary: its reign begins with what they have.
func (s *site) open() {
	if s.host == nil || !s.core().open {
		return
	}
	r := s.core()
	if s.reign != nil && (!r.primary() || r.Header().Term != s.term) && s.flying == 0 {
		s.reign = nil
	}
	if !r.primary() && !r.changing.Held() && s.debt != nil && s.debt.reign.site == s {
		s.debt = nil // another site's history counts
	}
	if s.reign != nil || s.opening || !r.primary() {
		return
	}
	image, left, failed, term := make([]byte, 3*diskSize), 2, error(nil), r.Header().Term
	s.opening = true
	for n := range 2 {
		s.submit(n+1, transfer.Request(block.Read, 0, 0, image[n*diskSize:][:volumeSize]), func(err error) {
			if failed, left = errors.Join(failed, err), left-1; left > 0 {
				return
			}
			if s.opening = false; failed != nil || !s.leads() || s.core().Header().Term != term {
				return
			}
			s.w.say("%s begins to reign", s.name)
			s.w.isPrefix("the beginning of "+s.name, image)
			if d := s.debt; d != nil && (d.term == 0 || d.term == term) {
				s.w.pays(s.name, image, *d)
			}
			s.reign, s.debt, s.term = &reign{site: s, base: image}, nil, term
			s.w.reigns = append(s.w.reigns, s.reign)
		})
	}
}

// write a range, or zero it.
func (s *site) write(volume int, q *block.Request, then func(error)) {
	w := s.w
	x := &write{reign: s.reign, zero: q.Op == block.Zero, fua: q.Flags&block.FUA != 0}
	x.submitted, x.acknowledged = w.tick(), pending
	fill(q.Data, len(w.writes))
	w.writes = append(w.writes, x)
	first := (int64(volume-1)*diskSize + q.Offset) / sector
	for n := range q.Length / sector {
		x.reign.bySector[first+n] = append(x.reign.bySector[first+n], x)
	}
	s.submit(volume, q, func(err error) {
		if err == nil {
			x.acknowledged = w.tick()
			w.acknowledged++
		}
		then(err)
	})
}

func (s *site) flush(then func(error)) {
	r, at := s.reign, s.w.tick()
	s.submit(1, &block.Request{Op: block.Flush}, func(err error) {
		if err == nil {
			r.flushed = max(r.flushed, at)
		}
		then(err)
	})
}

// check that a range has what was written last.
func (s *site) check(volume int, offset, length int64, then func(error)) {
	w, r, at, term := s.w, s.reign, s.w.tick(), s.term
	q := transfer.Request(block.Read, 0, offset, make([]byte, length))
	s.submit(volume, q, func(err error) {
		same := s.leads() && s.core().Header().Term == term
		for i := int64(0); err == nil && same && i < length; i += sector {
			if n := int(int64(volume-1)*diskSize+offset+i) / sector; judged(n) {
				if err := w.fits(r, n, q.Data[i:], func(x *write) bool { return x.acknowledged < at }); err != nil {
					w.t.Errorf("UNSAFE: %s reads sector %d: %v", s.name, n, err)
					return
				}
			}
		}
		then(err)
	})
}

// use the volumes once, at random.
func (s *site) use() {
	w := s.w
	if s.open(); s.reign == nil || s.flying >= 6 || !s.leads() || s.core().Header().Term != s.term {
		return
	}
	if w.loop.Now() < s.commitsUntil {
		return
	}
	if w.commits && w.rand.IntN(10) == 0 {
		s.commit(3 * habitual)
		return
	}
	volumes := s.table.Config.Volumes
	v := volumes[w.rand.IntN(len(volumes))]
	if w.thin && w.rand.IntN(6) == 0 {
		s.useThinly(v)
		return
	}
	length := int64(1+w.rand.IntN([]int{2, 16, 16, 160}[w.rand.IntN(4)])) * sector
	offset := w.rand.Int64N([]int64{length + 16<<10, v.Length, v.Length}[w.rand.IntN(3)]-length+1) / sector * sector
	q, ignore := transfer.Request(block.Write, 0, offset, make([]byte, length)), func(error) {}
	switch n := w.rand.IntN(20); {
	case n < 3:
		s.flush(ignore)
		return
	case n < 7:
		s.check(int(v.Number), offset, length, ignore)
		return
	case n < 8:
		q.Op, q.Data, q.Flags = block.Zero, nil, block.Unmap
	case n < 10:
		q.Flags = block.FUA
	}
	s.write(int(v.Number), q, ignore)
}
