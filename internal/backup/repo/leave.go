package repo

import (
	"cmp"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// sparsePacks chooses packs that are mostly unused, the emptiest first. Once the new backup has moved their rest,
// pruning can delete them. They add at most a quarter to what has changed.
func sparsePacks(packs table, changed int64) (chosen []pack) {
	for _, p := range packs {
		if p.used < p.size/2 {
			chosen = append(chosen, p)
		}
	}
	slices.SortStableFunc(chosen, func(a, b pack) int {
		return cmp.Compare(uint64(a.used)*uint64(b.size), uint64(b.used)*uint64(a.size))
	})
	budget := changed / 4
	for i, p := range chosen {
		if budget -= int64(p.used); budget < 0 {
			return chosen[:i]
		}
	}
	return chosen
}

// chooseLeaving decides on which old packs the new tree must not rely: the unfit ones (K5, K6), and some sparse ones.
func (b *builder) chooseLeaving(unfit packSet, changed int64) {
	leaving := sparsePacks(b.old, changed)
	for _, p := range b.old {
		if unfit[p.packName] {
			leaving = append(leaving, p)
		}
	}
	b.leave = map[packID]bool{}
	var spans []block.Span
	for _, p := range leaving {
		b.leave[p.id] = true
		spans = append(spans, block.Span{From: int64(p.first) * leafSpan, To: (int64(p.last) + 1) * leafSpan})
	}
	b.leaving = block.Joined(spans)
}
