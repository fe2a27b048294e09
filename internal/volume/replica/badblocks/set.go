// Package badblocks remembers which blocks of a replica's volumes are bad: the replica's rule L13. Some merely can't
// be read. Others are lost: the volume lacks a write there, whatever it reads as. The caller saves the lost ones.
package badblocks

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	blockSize = 4096
	// MaxLost blocks fit the header twice. As many more are remembered that merely can't be read.
	MaxLost = 1024
)

// A Set has bad blocks. It takes none before the first Load.
type Set struct {
	// bad is true for those that are lost.
	bad              map[Address]bool
	unsaved, untried bool
}

// Len counts the blocks.
func (s *Set) Len() int { return len(s.bad) }

// All yields the blocks in any order, and whether each is lost.
func (s *Set) All() iter.Seq2[Address, bool] { return maps.All(s.bad) }

// Has reports whether a block is bad in either way.
func (s *Set) Has(p Address) bool {
	_, known := s.bad[p]
	return known
}

// IsLost reports whether a block lacks a write.
func (s *Set) IsLost(p Address) bool { return s.bad[p] }

// WouldNote reports whether NoteUnreadable would add a block.
func (s *Set) WouldNote(p Address) bool { return !s.Has(p) && len(s.bad) < MaxLost }

// NoteUnreadable adds a block if there is room. One that is lost stays so.
func (s *Set) NoteUnreadable(p Address) {
	if s.WouldNote(p) {
		s.bad[p] = false
	}
}

// Unsaved reports whether the lost blocks have changed since the last call of Saving.
func (s *Set) Unsaved() bool { return s.unsaved }

// Saving notes that the lost blocks go into the header as they are now.
func (s *Set) Saving() { s.unsaved = false }

// Untried reports whether a block was lost since the last call of Trying.
func (s *Set) Untried() bool { return s.untried }

// Trying notes that the caller begins to fetch all blocks.
func (s *Set) Trying() { s.untried = false }

// An Address names a block of 4 KiB.
type Address struct {
	Volume uint32
	Offset int64
}

// Sorted returns all blocks in order.
func (s *Set) Sorted() []Address {
	if len(s.bad) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Keys(s.bad), func(a, b Address) int {
		return cmp.Or(cmp.Compare(a.Volume, b.Volume), cmp.Compare(a.Offset, b.Offset))
	})
}

// Ranges joins neighbouring blocks.
func (s *Set) Ranges() (all []*replicapb.Range) {
	for _, p := range s.Sorted() {
		if n := len(all) - 1; n >= 0 && all[n].Volume == p.Volume && all[n].Offset+all[n].Length == p.Offset {
			all[n].Length += blockSize
		} else {
			all = append(all, &replicapb.Range{Volume: p.Volume, Offset: p.Offset, Length: blockSize})
		}
	}
	return all
}

// Lost returns the blocks that the header must have.
func (s *Set) Lost() (all []*replicapb.Cursor) {
	for _, p := range s.Sorted() {
		if s.bad[p] {
			all = append(all, &replicapb.Cursor{Volume: p.Volume, Offset: p.Offset})
		}
	}
	return all
}

// Load forgets all blocks, and takes those of a header.
func (s *Set) Load(all []*replicapb.Cursor) {
	s.bad = map[Address]bool{}
	for _, c := range all {
		s.bad[Address{c.Volume, c.Offset}] = true
	}
}

// NoteLost reports whether there is room to remember the block.
func (s *Set) NoteLost(p Address) bool {
	if s.bad[p] {
		return true
	}
	if len(s.Lost()) >= MaxLost {
		return false
	}
	s.bad[p] = true
	s.unsaved, s.untried = true, true
	return true
}

// NoteSound forgets a block.
func (s *Set) NoteSound(p Address) {
	s.unsaved = s.unsaved || s.bad[p]
	delete(s.bad, p)
}
