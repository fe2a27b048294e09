// Package pool cuts one node's disks and directories into slices, each of which becomes a disk of one service.
//
//	P1  only the disk or directory records its slices, and a slice has its service's name from its first moment
//	P2  changes happen under one lock, and read that record again
//	P3  a new slice shows no header of what was there before
//	P4  sizes are bytes that volumes can use
//
// docs/design/pool.md has the reasons, and docs/formats/pool.md the records.
package pool

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

const (
	mib = 1 << 20
	// leastSlice keeps a pool from crumbling.
	leastSlice = 16 * mib
)

// A Pool is one node's part.
type Pool struct {
	// StateDir has the list of its members.
	StateDir string
	// Node marks a new member, since other nodes may see it too.
	Node string
}

// A store is a disk or a directory as it was just read.
type store interface {
	path() string
	slices() []*v1.PoolSlice
	gaps() []span
	// tidy finishes or undoes what a crash has interrupted.
	tidy(context.Context) error
	cut(ctx context.Context, service string, at span) error
	drop(ctx context.Context, slice string) error
	// unmark makes it count as empty again.
	unmark() error
}

// A span of raw bytes, in whole MiB.
type span struct{ start, length int64 }

// usable is what volumes can use of a slice.
func usable(length int64) int64 {
	if length < leastSlice {
		return 0
	}
	return length - ondisk.PrivateSize(length)
}

// lengthFor is that of the smallest slice with so many usable bytes.
func lengthFor(size int64) int64 {
	length := max(size/mib*mib, leastSlice)
	for usable(length) < size {
		length += mib
	}
	return length
}

// List the members. It changes nothing.
func (p Pool) List(ctx context.Context) (all []*v1.PoolDisk, _ error) {
	members, err := p.members()
	for _, m := range members {
		s, err := m.open(ctx)
		if err != nil {
			all = append(all, &v1.PoolDisk{Path: m.Path, Problem: err.Error()})
			continue
		}
		d := &v1.PoolDisk{Path: s.path(), Slices: s.slices()}
		for _, gap := range s.gaps() {
			d.Free += usable(gap.length)
		}
		d.Size = d.Free
		for _, slice := range d.Slices {
			d.Size += slice.Size
		}
		all = append(all, d)
	}
	return all, err
}

// change calls do under the lock, with the members that are there (P2).
func (p Pool) change(ctx context.Context, do func([]store) error) error {
	return p.locked(ctx, func(members []member) error {
		var stores []store
		for _, m := range members {
			s, err := m.open(ctx)
			if err != nil { // List reports it, and the others go on working
				continue
			}
			if err := s.tidy(ctx); err != nil {
				return err
			}
			stores = append(stores, s)
		}
		return do(stores)
	})
}

func slicesOf(service string, stores ...store) (paths []string, size int64) {
	for _, s := range stores {
		for _, slice := range s.slices() {
			if slice.Service == service {
				paths, size = append(paths, slice.Path), size+slice.Size
			}
		}
	}
	return paths, size
}

// Take cuts what a service lacks of a total, and returns all its slices.
func (p Pool) Take(ctx context.Context, service string, total int64) (paths []string, _ error) {
	err := p.change(ctx, func(stores []store) error {
		_, has := slicesOf(service, stores...)
		pieces, err := choose(stores, total-has)
		for _, piece := range pieces {
			if err := piece.cut(ctx, service, piece.span); err != nil {
				return err
			}
		}
		paths, _ = slicesOf(service, stores...)
		return err
	})
	return paths, err
}

type piece struct {
	store
	span
}

// choose takes the largest gaps first. That makes few slices, and spreads services over the disks.
func choose(stores []store, size int64) (chosen []piece, _ error) {
	var gaps []piece
	for _, s := range stores {
		for _, gap := range s.gaps() {
			gaps = append(gaps, piece{s, gap})
		}
	}
	slices.SortStableFunc(gaps, func(a, b piece) int { return cmp.Compare(b.length, a.length) })
	for _, gap := range gaps {
		if size > 0 && usable(gap.length) > 0 {
			gap.length = min(gap.length, lengthFor(size))
			chosen, size = append(chosen, gap), size-usable(gap.length)
		}
	}
	if size > 0 {
		return nil, fmt.Errorf("its pool lacks %s: run holdfast pool add", human.Size(size))
	}
	return chosen, nil
}

// Free a service's slices. release ends the use of one, or refuses.
func (p Pool) Free(ctx context.Context, service string, release func(path string) error) error {
	return p.change(ctx, func(stores []store) error {
		for _, s := range stores {
			paths, _ := slicesOf(service, s)
			for _, path := range paths {
				if err := release(path); err != nil {
					return err
				}
				if err := s.drop(ctx, path); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
