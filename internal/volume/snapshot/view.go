package snapshot

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// view reads a moment of another volume. What is written to it goes to the cache, and is durable at once.
type view struct {
	*tablepb.Point
	// volume is the one that reads through this view.
	volume *Volume
	// asTaken makes reads leave out what was written to the view.
	asTaken bool
	// active counts the requests that the view has not answered.
	active int
	// writes wait for a commit, in order. A fiber commits them while there are any.
	writes []*block.Request
	// written counts the bytes that were collected of a write which needs several commits.
	written int64
}

// checked is a user's request to a view. It fails if the snapshot is broken by the time of the answer.
type checked struct {
	block.Request
	user *block.Request
	view *view
}

// Completed implements [block.Owner].
func (c *checked) Completed(*block.Request) {
	c.user.Extents = c.Extents
	if c.Err == nil && c.Op != block.Flush {
		c.Err = c.view.intact(nil)
	}
	c.view.volume.set.Loop.Complete(c.user, c.Err)
}

// intact reports a broken moment below a view, if there is any. Those that were spared for a fill serve that one.
func (w *view) intact(filling *source) error {
	for w != nil {
		v := w.volume.set.served(w.Volume)
		if v == nil {
			return nil // who needs it finds that out
		}
		if m := v.source.moment(w.Moment); m != nil && m.Broken != 0 && (!m.Spared || v.source != filling) {
			return m.Broken.err()
		}
		w = v.view
	}
	return nil
}

// origin is where a view's blocks are.
type origin struct {
	source *source
	moment *moment
	cache  *cache
}

func (w *view) origin() (o origin, err error) {
	v, err := w.volume.await(w.Volume)
	if err != nil {
		return o, err
	}
	o.source, o.moment = v.source, v.source.moment(w.Moment)
	if o.moment == nil {
		return o, unknown.err()
	}
	if o.moment.needed() {
		if o.cache, err = o.source.awaitCache(volumeWaitTimeout); err != nil {
			return o, err
		}
	}
	_, err = o.row()
	return o, err
}

func (o origin) row() (row, error) {
	if !o.moment.needed() {
		return row{}, cmp.Or(o.moment.Broken, unknown).err()
	}
	if err := cmp.Or(o.source.closed, o.cache.volume.closed); err != nil { // their successors may know more
		return row{}, err
	}
	r, why := o.cache.rowOf(o.moment)
	if why != 0 {
		return r, why.err()
	}
	return r, nil
}

func (w *view) submit(r *block.Request) {
	s := w.volume.set
	w.active++
	switch {
	case r.Op == block.Flush:
		w.end(r, nil)
	case r.Op == block.Status:
		s.Spawn(func() { w.end(r, w.status(r)) })
	case r.Op == block.Read:
		s.Spawn(func() { w.end(r, s.readPages(r, w.read)) })
	case r.Flags&block.Fast != 0:
		w.end(r, block.ErrNotFast)
	default:
		w.writes = append(w.writes, r)
		if len(w.writes) == 1 {
			s.Spawn(w.writer)
		}
	}
}

func (w *view) end(r *block.Request, err error) {
	w.active--
	w.volume.set.Loop.Complete(r, err)
}

// read pages: what was written here, else what was saved, else what is at home.
func (w *view) read(b []byte, at int64) error {
	o, err := w.origin()
	if err != nil {
		return err
	}
	if at+int64(len(b)) > o.moment.Length {
		return block.ErrInvalid
	}
	if err = w.readAt(o, b, at); err != nil {
		o.source.markSuspect(o.moment, at, at+int64(len(b)))
	}
	return err
}

func (w *view) readAt(o origin, b []byte, at int64) (err error) {
	c := o.cache
	first := at / page
	blocks := make([]int64, len(b)/page)
	for i := range blocks {
		blocks[i] = first + int64(i)
	}
	r, _ := c.rowOf(o.moment)
	if !w.asTaken {
		if blocks, err = c.readBlocks(r.ID, 0, blocks, b, first); err != nil {
			return err
		}
	}
	commits := c.commits
	if blocks, err = c.readBlocks(r.Family, r.Number, blocks, b, first); err != nil {
		return err
	}
	var home transfer
	for _, n := range blocks {
		home.read(pageOf(b, n-first), n*page)
	}
	if err = c.run(o.source.volume.home, &home); err == nil && commits != c.commits { // S4
		_, err = c.readBlocks(r.Family, r.Number, blocks, b, first)
	}
	_, broken := o.row()
	return cmp.Or(broken, err)
}

// writer commits the writes that wait, many at a time.
func (w *view) writer() {
	s := w.volume.set
	b := s.Loop.Alloc(min(2*longest, s.Memory/8))
	defer s.Loop.Free(b)
	for len(w.writes) > 0 {
		items, n, err := w.collect(b)
		if err == nil {
			err = w.store(items)
		}
		if err != nil {
			w.written = 0
		} else if w.written > 0 {
			n-- // the last one goes on
		}
		for _, r := range w.writes[:n] {
			w.end(r, err)
		}
		w.writes = slices.Delete(w.writes, 0, n)
	}
}

// collect as many blocks as b has room for, from the first n writes.
func (w *view) collect(b []byte) (items []item, n int, err error) {
	blocks := map[int64][]byte{}
	for ; n < len(w.writes) && len(blocks) < len(b)/page; n++ {
		r := w.writes[n]
		for w.written < r.Length && len(blocks) < len(b)/page {
			at := r.Offset + w.written
			length := min(page-at%page, r.End()-at)
			p := blocks[at/page]
			if p == nil {
				p = pageOf(b, len(blocks))
				blocks[at/page] = p
				if length < page {
					if err := w.read(p, at/page*page); err != nil {
						return nil, n + 1, err
					}
				}
			}
			p = p[at%page:][:length]
			if r.Op == block.Zero {
				clear(p)
			} else {
				copy(p, r.Data[w.written:])
			}
			w.written += length
		}
		w.written %= r.Length
	}
	for _, number := range slices.Sorted(maps.Keys(blocks)) {
		items = append(items, item{number, blocks[number]})
	}
	return items, n, nil
}

// store written blocks. In a full cache they break nobody, and fail unless room is coming. But a view with a log has
// acknowledged them already, so they take room as old blocks do.
func (w *view) store(items []item) error {
	for limit := w.volume.set.Loop.Now() + volumeWaitTimeout; ; {
		o, err := w.origin()
		if err != nil {
			return err
		}
		c := o.cache
		err = c.commit(func(t *commit) error {
			if _, err := o.row(); err != nil || w.volume.closed != nil {
				return cmp.Or(err, w.volume.closed)
			}
			r := &t.rows[rowIndex(t.rows, w.Moment)]
			c.noteWritten(*r, items)
			r.Touched = true
			return t.put(w.Moment, 0, items)
		})
		switch {
		case !errors.Is(err, errFull):
			return err
		case (c.header.Sweeping || c.volume.table.Cache.Grows) && c.Loop.Now() <= limit:
			c.awaitRoom()
		case w.volume.Logged() == 0 || c.header.Sweeping:
			return err
		default:
			if c.evictMoment() != nil {
				return err
			}
		}
	}
}
