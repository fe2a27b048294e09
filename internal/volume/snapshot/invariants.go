package snapshot

import (
	"bytes"
	"math/bits"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
)

// Each check here runs before the write that a broken rule would spoil.

// checkBatch before it is written at the head.
func (l *log) checkBatch(b *batch) {
	invariant.Check(b.at == l.head && b.previous == l.previous, "snapshot: a batch follows the head of the log")
	invariant.Check(b.end <= l.start+l.pages, "snapshot: a batch overwrites none that is not home (S6)")
	invariant.Check(b.at%l.pages+b.end-b.at <= l.pages, "snapshot: no batch wraps around")
}

// checkHome before the records of the first n batches are written home.
func (s *source) checkHome(n int, records []*record) {
	invariant.Check(n <= s.log.ready, "snapshot: a home is overwritten only after its old block is saved (S3)")
	if !invariant.Thorough || !s.tracking {
		return
	}
	for _, r := range records {
		first, end := s.changes.span(r.block*page, (r.block+1)*page)
		if r.kind&kindFilled == 0 && first < end && s.changes.get(first) < s.header.Current {
			invariant.Broken("snapshot: block %d goes home, and the change map does not name it (S7)", r.block)
		}
	}
}

// checkHeader before it is written.
func (s *source) checkHeader() {
	h, l := &s.header, &s.log
	invariant.Check(l.start <= h.Start && h.Start <= l.head, "snapshot: the header starts within the log")
	invariant.Check(len(s.moments) <= maxMomentRecords, "snapshot: the header has room for all moments")
	before := uint32(0)
	for _, m := range s.moments {
		invariant.Check(before < m.Number && m.Number <= h.Current, "snapshot: moments have ascending numbers")
		before = m.Number
	}
}

// check a commit before its header is written.
func (t *commit) check() {
	s := &t.cache.space
	for i := 1; i < len(t.rows); i++ {
		invariant.Check(t.rows[i-1].Number <= t.rows[i].Number, "snapshot: rows are in the order of their numbers")
	}
	root := t.header.Root
	invariant.Check(t.header.Height == 0 || s.has(int64(root.Slot)), "snapshot: the root of the index is a used page")
	if !invariant.Thorough {
		return
	}
	used := int64(0)
	for _, g := range s.groups {
		for i := 0; i < page; i += 8 {
			used += int64(bits.OnesCount64(order.Uint64(g.bits[i:])))
		}
	}
	if used != s.used {
		invariant.Broken("snapshot: the bitmaps have %d pages, and %d are counted", used, s.used)
	}
}

// check a node before it is written.
func (n node) check() {
	invariant.Check(0 < n.len() && n.len() <= fanout, "snapshot: a node fills a part of one page")
	for i := 1; invariant.Thorough && i < n.len(); i++ {
		before, k := n.key(i-1), n.key(i)
		invariant.Check(bytes.Compare(before[:], k[:]) < 0, "snapshot: the keys of a node ascend")
	}
}
