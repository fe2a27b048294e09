package repo

import (
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A Diff returns ranges that may have changed, from an offset on, and the offset to ask for next. That is 0 at the end.
type Diff func(offset int64) (ranges block.Spans, next int64, err error)

// errDiff marks a failure of a Diff. The backup then reads all.
var errDiff = errors.New("the changes are not known")

// changes is a window that moves along a Diff, since a large volume may have millions of ranges.
type changes struct {
	diff Diff
	// known has all ranges of the window. It ends with one behind the window, unless there is none.
	known block.Spans
	next  int64
	ended bool
}

func everything(size int64) *changes {
	return &changes{known: block.Spans{}.With(0, size), ended: true}
}

// advance the window. It never moves back.
func (c *changes) advance(from, to int64) error {
	c.known = slices.DeleteFunc(c.known, func(s block.Span) bool { return s.To <= from })
	for !c.ended && (len(c.known) == 0 || c.known[len(c.known)-1].To <= to) {
		ranges, next, err := c.diff(c.next)
		if err != nil {
			return errors.Join(errDiff, err)
		}
		if next != 0 && next <= c.next {
			return errDiff
		}
		for _, s := range ranges {
			if n := len(c.known); n > 0 && s.From < c.known[n-1].From {
				return errDiff
			}
			c.known = c.known.With(s.From, s.To)
		}
		c.next, c.ended = next, next == 0
	}
	return nil
}

// touch says whether something has changed in a range that begins in the window.
func (c *changes) touch(from, to int64) bool { return touches(c.known, from, to) }

// total is the number of bytes in the chunks that a Diff touches.
func (d Diff) total() (bytes int64, _ error) {
	counted := int64(0)
	for offset := int64(0); ; {
		ranges, next, err := d(offset)
		if err != nil || next != 0 && next <= offset {
			return 0, errors.Join(errDiff, err)
		}
		for _, s := range ranges {
			from := max(counted, s.From/ChunkSize*ChunkSize)
			counted = (s.To + ChunkSize - 1) / ChunkSize * ChunkSize
			bytes += counted - from
		}
		if offset = next; next == 0 {
			return bytes, nil
		}
	}
}
