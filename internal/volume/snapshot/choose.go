package snapshot

import (
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A cache or a log may lie on a mirror that can't tell which copy is right. The layer's checksums can: S12.

var errUnreviewed = errors.New("the snapshot cache or log is not loaded")

// checkedTransfer is for reads whose caller verifies every page that it uses.
func checkedTransfer() transfer { return transfer{choice: &block.Choice{}} }

func (s *Set) readWith(from device, b []byte, at int64, choice *block.Choice) error {
	t := transfer{choice: choice}
	t.read(b, at)
	return s.run(from, &t)
}

func (s *Set) checked(from device, b []byte, at int64, sound func() bool) block.Checked {
	return block.Checked{Sound: sound, Read: func(c *block.Choice) error { return s.readWith(from, b, at, c) }}
}

// confirm a range that was read as a part of a longer one, before a start relies on it.
func confirm(c block.Checked, read *block.Choice) (sound bool, err error) {
	sound = c.Sound()
	if !read.Doubtful && (sound || read.Copies < 2) {
		return sound, nil
	}
	return c.Choose()
}

// checked is a page of the cache, to be read into p.
func (c *cache) checked(p []byte, r ref) block.Checked {
	return c.Set.checked(c.volume.home, p, int64(r.Slot)*page, func() bool { return sum(p) == r.Sum })
}

// verify a page that was read, and take another copy if it is damaged.
func (c *cache) verify(p []byte, r ref) error {
	if sum(p) == r.Sum {
		return nil
	}
	sound, err := c.checked(p, r).Choose()
	if err == nil && !sound {
		return errDamaged
	}
	return err
}

// checked is the data of a record, to be read into p.
func (l *log) checked(r *record, p []byte) block.Checked {
	s := l.source
	return s.checked(s.toLog, p, l.offset(r.at), func() bool { return sum(p) == r.sum })
}

// choose another copy of a record's data, if p has a damaged one.
func (l *log) choose(r *record, p []byte) error {
	if r.kind&kindZero != 0 || r.home || sum(p) == r.sum {
		return nil
	}
	_, err := l.checked(r, p).Choose()
	return err
}

// between two offsets, of sorted pages.
func between(pages []int64, from, to int64) []int64 {
	first, _ := slices.BinarySearch(pages, from)
	end, _ := slices.BinarySearch(pages, to)
	return pages[first:end]
}

// Review implements [block.Review] for a cache or a log.
func (v *Volume) Review(pages []int64, done func(lost []int64, err error)) {
	v.set.Spawn(func() {
		cached := func() bool { return v.cache != nil && v.cache.loaded }
		logged := func() bool { return v.writer != nil && v.writer.loaded && !v.writer.closing() }
		v.set.Within(volumeWaitTimeout, func() bool { return v.closed != nil || cached() || logged() })
		switch {
		case cached():
			done(v.cache.repair(pages))
		case logged():
			done(v.writer.repair(pages))
		default:
			done(nil, errUnreviewed)
		}
	})
}

// repairs collects the outcome of a review.
type repairs struct {
	pages []int64 // that were asked about
	lost  []int64
	err   error
}

// try to repair the page at an offset, if it was asked about.
func (r *repairs) try(at int64, c block.Checked) {
	if _, asked := slices.BinarySearch(r.pages, at); !asked || r.err != nil {
		return
	}
	var sound bool
	sound, r.err = c.Repair()
	if !sound {
		r.lost = append(r.lost, at)
	}
}

func (c *cache) repair(pages []int64) (lost []int64, _ error) {
	p := c.Loop.Alloc(page)
	defer c.Loop.Free(p)
	r := repairs{pages: pages}
	unlock := c.Lock(&c.committing)
	r.lost, r.err = c.headers.repair(pages)
	for i, g := range c.space.groups {
		if !g.dirty {
			r.try(g.offset(i), c.checked(p, ref{uint32(g.offset(i) / page), g.sum}))
		}
	}
	unlock()
	if !c.loaded {
		return nil, errUnloaded
	}
	if r.err != nil || !slices.ContainsFunc(pages, func(at int64) bool { return c.disputed(at, p) }) {
		return r.lost, r.err
	}
	// Only its parent has the checksum of a page. A walk in steps holds up no commit for long.
	err := c.eachPage(func(used ref) { r.try(int64(used.Slot)*page, c.checked(p, used)) })
	if r.err != nil {
		return nil, r.err
	}
	if len(r.lost) > 0 {
		c.markAllSuspect()
	}
	return r.lost, err
}

// disputed reports whether a page is in use, and its copies differ even now. Mostly it was free when they did.
func (c *cache) disputed(at int64, p []byte) bool {
	if !c.space.has(at / page) {
		return false
	}
	choice := &block.Choice{Mode: block.Compare}
	return c.readWith(c.volume.home, p, at, &block.Choice{}) != nil ||
		c.readWith(c.volume.home, p, at, choice) != nil || choice.Differing != nil
}

// eachPage calls f with every node and block of the index, with some of them more than once.
func (c *cache) eachPage(f func(ref)) error {
	for from := (key{}); ; {
		if !c.loaded {
			return errUnloaded
		}
		done := c.reading()
		n, err := c.scanVisiting(from, f)
		for i := range n.len() {
			if n.ref(i).hasData() {
				f(n.ref(i))
			}
		}
		done()
		if err != nil || n.len() == 0 {
			return err
		}
		from = n.key(n.len() - 1).next()
	}
}

func (s *source) repair(pages []int64) (lost []int64, _ error) {
	p := s.Loop.Alloc(page)
	defer s.Loop.Free(p)
	r, l := repairs{pages: pages}, &s.log
	unlock := s.Lock(&s.headerLock)
	r.lost, r.err = s.headers.repair(pages)
	unlock()
	for _, m := range []*regions{&s.changes, &s.fill.plan} {
		unlock := s.Lock(&m.writing)
		for n := int64(0); n*perPage < int64(len(m.values)); n++ {
			r.try((m.at+n)*page, m.checked(n, p))
		}
		unlock()
	}
	for _, b := range slices.Clone(l.batches) {
		known := len(r.lost)
		r.try(l.offset(b.at), s.checked(s.toLog, p, l.offset(b.at), func() bool {
			found := decodeBatch(p, l.salt)
			return found != nil && found.sum == b.sum
		}))
		for i := range b.records {
			if x := &b.records[i]; x.kind&kindZero == 0 {
				r.try(l.offset(x.at), l.checked(x, p))
			}
		}
		if b.at < l.start { // it has gone home meanwhile
			r.lost = r.lost[:known]
		}
	}
	return r.lost, r.err
}
