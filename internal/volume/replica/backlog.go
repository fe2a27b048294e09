package replica

import (
	"cmp"
	"slices"
)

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
	for e := range r.Index().Overlapping(v.number(), from, to) {
		all = append(all, Range{max(e.Offset, from), min(e.End(), to)})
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
