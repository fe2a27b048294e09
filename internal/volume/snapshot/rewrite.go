package snapshot

import (
	"bytes"
	"cmp"
	"errors"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// Above is the layers between a volume's users and its snapshots.
type Above interface {
	// Submit a request as a user does.
	Submit(r *block.Request)
	// Drain calls done when they have passed on all writes that they have acknowledged.
	Drain(done func(error))
	// EachLost tells the blocks that they lack.
	EachLost(func(offset int64))
}

var errWithdrawn = errors.New("the restore was cancelled")

// rewriter restores a source by writing to it as a user does, so that a replica logs the writes. Unlike a fill it has
// no plan: nobody uses the volume meanwhile, so a start simply compares again.
type rewriter struct {
	source *source
	// id names the rewrite that the other fields describe.
	id uint64
	// left counts the bytes that remain to be compared.
	left int64
	// total counts the bytes that the present attempt had to compare.
	total int64
	done  bool
	err   error
}

func (w *rewriter) state(wanted *tablepb.Fill) *iodpb.FillState {
	length := w.source.volume.length()
	if w.id != wanted.Id {
		return &iodpb.FillState{Id: wanted.Id, Left: length, Total: length}
	}
	return &iodpb.FillState{Id: w.id, Left: w.left, Total: w.total, Done: w.done, Error: text(w.err)}
}

// work for as long as the source lives.
func (w *rewriter) work() {
	s := w.source
	due := func() bool { return s.wanted.Rewrite != nil && (s.wanted.Rewrite.Id != w.id || !w.done) }
	for {
		s.Until(func() bool { return s.closing() || due() })
		if s.closing() {
			return
		}
		wanted := s.wanted.Rewrite
		if w.id != wanted.Id {
			*w = rewriter{source: s, id: wanted.Id, left: s.volume.length(), total: s.volume.length()}
		}
		w.err = w.run(wanted)
		w.done = w.err == nil
		s.Changed(s.volume.id)
		if !w.done {
			s.Within(time.Second, s.closing)
		}
	}
}

func (w *rewriter) run(wanted *tablepb.Fill) error {
	s := w.source
	from, err := s.volume.await(wanted.From.Volume)
	if err != nil {
		return err
	}
	if err := w.drainAbove(); err != nil { // until then the change map lacks the last writes
		return err
	}
	ranges, err := w.differences(wanted, min(from.length(), s.volume.length()))
	if err != nil {
		return err
	}
	size := int64(min(longest, s.Memory/16)) / page * page
	copier := func(int) (err error) {
		for err == nil && len(ranges) > 0 {
			piece := Range{ranges[0].Offset, min(ranges[0].Length, size)}
			ranges[0] = Range{piece.Offset + piece.Length, ranges[0].Length - piece.Length}
			if ranges[0].Length == 0 {
				ranges = ranges[1:]
			}
			err = w.copy(from, piece)
		}
		return err
	}
	return cmp.Or(s.Together(copiers, copier), s.flush(s.volume.Above.Submit))
}

func (w *rewriter) drainAbove() (err error) {
	s, drained := w.source, false
	s.volume.Above.Drain(func(failure error) {
		err, drained = failure, true
		s.Wake()
	})
	s.Until(func() bool { return drained || s.closing() })
	if !drained {
		return block.ErrGone
	}
	return err
}

// differences are what has changed since any of the points. Ranges may overlap.
func (w *rewriter) differences(wanted *tablepb.Fill, length int64) (ranges []Range, _ error) {
	total := int64(0)
	for _, p := range wanted.Since {
		v, err := w.source.volume.await(p.Volume)
		if err != nil {
			return nil, err
		}
		var changed []Range
		err = v.changes(p.Moment, Range{}, 0, length, func(from, to int64) bool {
			changed = join(changed, from, to, length)
			return true
		})
		if err != nil {
			return nil, err
		}
		if s := w.source; v == s.volume && !s.fill.active() {
			changed = s.narrowAll(s.moment(p.Moment), changed)
		}
		for _, r := range changed {
			total += r.Length
		}
		ranges = append(ranges, changed...)
	}
	add := func(from, to int64) {
		ranges = append(ranges, Range{from, to - from})
		total += to - from
	}
	w.source.eachMendable(wanted.From, length, add)
	w.source.volume.Above.EachLost(func(offset int64) {
		if offset < length {
			add(offset, min(offset+page, length))
		}
	})
	w.left, w.total = total, total
	return ranges, nil
}

// copy the blocks of a piece that differ: each write costs room in the log, in the cache and on the links.
func (w *rewriter) copy(from *Volume, piece Range) error {
	s, above := w.source, w.source.volume.Above.Submit
	withdrawn := func() bool { return s.closing() || s.wanted.Rewrite.GetId() != w.id }
	s.Until(func() bool { return withdrawn() || !s.wanted.Rewrite.Paused })
	if withdrawn() {
		return errWithdrawn
	}
	if rate := s.wanted.Rewrite.Rate; rate > 0 {
		s.Within(time.Duration(float64(copiers*piece.Length)/float64(rate)*1e9), withdrawn)
	}
	both := s.Loop.Alloc(2 * int(piece.Length))
	defer s.Loop.Free(both)
	b, old := both[:piece.Length], both[piece.Length:]
	if err := s.read(from.Submit, b, piece.Offset); err != nil {
		return err
	}
	readable := s.read(above, old, piece.Offset) == nil
	var t transfer
	for i := range piece.Length / page {
		switch at := piece.Offset + i*page; {
		case readable && bytes.Equal(pageOf(b, i), pageOf(old, i)):
		case isZero(pageOf(b, i)):
			t.add(part{block.Zero, block.Unmap, at, page, nil})
		default:
			t.write(pageOf(b, i), at, 0)
		}
	}
	if withdrawn() { // users may have the volume again
		return errWithdrawn
	}
	if err := s.run(above, &t); err != nil {
		return err
	}
	w.left -= piece.Length
	return nil
}
