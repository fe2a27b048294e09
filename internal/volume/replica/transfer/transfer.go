// Package transfer lets a fiber wait for requests to disks.
package transfer

import (
	"cmp"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/onloop"
)

// A Set is requests that one fiber waits for.
type Set struct {
	fibers *onloop.Fibers
	left   int
	err    error
}

// New returns an empty set.
func New(f *onloop.Fibers) *Set { return &Set{fibers: f} }

// Submit a request as one of the set.
func (t *Set) Submit(to func(*block.Request), r *block.Request) {
	t.left++
	r.Owner = t
	to(r)
}

// Completed implements [block.Owner].
func (t *Set) Completed(r *block.Request) {
	t.left, t.err = t.left-1, cmp.Or(t.err, r.Err)
	t.fibers.Wake()
}

// Left counts the requests that are under way.
func (t *Set) Left() int { return t.left }

// Err is the first error so far.
func (t *Set) Err() error { return t.err }

// Drain waits until at most so many requests are under way.
func (t *Set) Drain(to int) error {
	if t.left > to {
		t.fibers.Until(func() bool { return t.left <= to })
	}
	return t.err
}

// Do one request, and wait for it.
func Do(f *onloop.Fibers, to func(*block.Request), r *block.Request) error {
	t := New(f)
	t.Submit(to, r)
	return t.Drain(0)
}

// Request makes one for all of some data.
func Request(op block.Op, flags block.Flags, offset int64, data []byte) *block.Request {
	return &block.Request{Op: op, Flags: flags, Offset: offset, Length: int64(len(data)), Data: data}
}

// Each runs step for each item in a fiber, and returns the first error when all have ended.
func Each[T any](f *onloop.Fibers, items []T, step func(T) error) error {
	items = slices.Clone(items) // the list may change before a fiber first runs
	return f.Together(len(items), func(i int) error { return step(items[i]) })
}
