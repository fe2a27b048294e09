package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// checkBacklog reads the batches that only the log's disk has, until a deadline. A new Primary that met damage there
// would have to give up its role.
func (r *replica) checkBacklog(deadline time.Duration) {
	end := r.written
	for from := r.applied.offset; r.Loop.Now() < deadline && !r.closing(); {
		batches := r.uncachedBatches(from, end)
		if len(batches) == 0 {
			return
		}
		from = batches[len(batches)-1].end.offset
		r.checkBatches(batches)
	}
}

// uncachedBatches returns a round of the first batches between two offsets that memory does not have.
func (r *replica) uncachedBatches(from, end int64) (round []*batch) {
	for _, b := range r.batches[r.batchIndex(from):] {
		if b.data != nil || b.end.offset > end || len(round) > 0 && b.end.offset-round[0].from > roundUnits*r.unit {
			break
		}
		round = append(round, b)
	}
	return round
}

// batchIndex is the place in r.batches of the first batch from an offset on.
func (r *replica) batchIndex(offset int64) int {
	i, _ := slices.BinarySearchFunc(r.batches, offset, func(b *batch, at int64) int { return cmp.Compare(b.from, at) })
	return i
}

// checkBatches closes the log if the data of one is damaged. Recovery then finds out what is left.
func (r *replica) checkBatches(batches []*batch) {
	from, to := batches[0].from, batches[len(batches)-1].end.offset
	buffer := r.Loop.Alloc(int(to - from))
	defer r.Loop.Free(buffer)
	if err := r.readChosen(from, buffer); err != nil {
		r.log.failedTest = err
		return
	}
	for _, b := range batches {
		if i := r.batchIndex(b.from); i == len(r.batches) || r.batches[i] != b {
			continue // it was applied or dropped meanwhile, and its place may have another batch
		}
		data := buffer[b.from-from:]
		damaged := func(e entry) bool { return e.flags&flagZero == 0 && checksum(0, e.in(data)) != e.sum }
		if slices.ContainsFunc(b.writes(), damaged) {
			r.fail(fmt.Errorf("the log is damaged at offset %d", b.from))
			return
		}
	}
}

// A Range is a part of a volume.
type Range struct{ From, To int64 }

// Unapplied returns the parts of a range that only the replica's log has written so far, in order and joined. The
// layers below know nothing of these writes.
func (v *Volume) Unapplied(from, to int64) []Range {
	r := v.owner
	switch {
	case from >= to || v.table.GetBinding() == nil || v.isReleased():
		return nil
	case r == nil || !r.open: // nobody knows what the log has
		return []Range{{from, to}}
	}
	var all []Range
	for e := range r.index.overlapping(v.number(), from, to) {
		all = append(all, Range{max(e.offset, from), min(e.end(), to)})
	}
	return Join(all)
}

// Join sorts ranges, and makes one of those that touch.
func Join(all []Range) (joined []Range) {
	slices.SortFunc(all, func(a, b Range) int { return cmp.Compare(a.From, b.From) })
	for _, x := range all {
		if last := len(joined) - 1; last >= 0 && x.From <= joined[last].To {
			joined[last].To = max(joined[last].To, x.To)
		} else {
			joined = append(joined, x)
		}
	}
	return joined
}
