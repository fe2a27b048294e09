// Package rounds writes batches of a replica's log to its volumes, many at once and yet with the effect of their order:
// L1. The replica decides when.
package rounds

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
)

// Units of the log are applied together.
const Units = 4

// ErrUnserved follows the name of a volume that the replica can't use.
var ErrUnserved = errors.New("is not served")

// A Writer keeps nothing between two rounds.
type Writer struct {
	*parts.Base
	mender  *mending.Mender
	dropped func(volume uint32) bool
}

// New returns a writer. dropped reports whether a volume was never created here, and never will be.
func New(b *parts.Base, m *mending.Mender, dropped func(volume uint32) bool) *Writer {
	return &Writer{Base: b, mender: m, dropped: dropped}
}

// Write a round that has no note. It ends early if the log closes.
func (w *Writer) Write(round []*logformat.Batch) error {
	changes, release, err := w.load(round)
	defer release()
	for _, wave := range waves(changes) {
		if err == nil && !w.Closing() {
			err = w.writeWave(wave)
		}
	}
	return err
}

// appliedAtOnce writes are on their way to the volumes.
const appliedAtOnce = 32

// Next returns durable batches that may be applied at once: writes, or one note.
func (w *Writer) Next() (round []*logformat.Batch) {
	limit := min(w.Durable(), w.Applied().Offset+Units*w.Unit, w.mender.ApplyLimit(), w.Header().Bound)
	for _, b := range w.Batches() {
		if b.End.Offset > limit || len(round) > 0 && b.Note != nil {
			break
		}
		round = append(round, b)
		if b.Note != nil {
			break
		}
	}
	return round
}

// Check a round before its batches go to the volumes.
func (w *Writer) Check(round []*logformat.Batch) {
	end := round[len(round)-1].End.Offset
	invariant.Check(round[0].From == w.Applied().Offset, "L1: the volumes get the log in its order")
	invariant.Check(end <= w.Durable(), "L2: the volumes get only what the log durably has")
	invariant.Check(end <= w.Header().Bound, "L5: the volumes get nothing beyond the durable bound")
}

// A change is an entry with its data.
type change struct {
	*logformat.Entry
	to   parts.Volume
	data []byte
}

// load the writes of a round, in their order. One that a later one repeats exactly is left out.
func (w *Writer) load(round []*logformat.Batch) (changes []change, release func(), _ error) {
	var pinned []*logformat.Batch
	var buffer []byte
	release = func() {
		for _, b := range pinned {
			w.Release(b)
		}
		if buffer != nil {
			w.Loop.Free(buffer)
		}
	}
	from, to := round[0].From, round[0].From
	for _, b := range round {
		if b.Data == nil {
			to = b.End.Offset
		} else {
			b.Users++
			pinned = append(pinned, b)
		}
	}
	if to > from {
		buffer = w.Loop.Alloc(int(to - from))
		if err := w.ReadChosen(from, buffer); err != nil {
			return nil, release, fmt.Errorf("the log can't be read: %w", err)
		}
	}
	type extent struct {
		volume, length uint32
		offset         int64
	}
	entries := 0
	for _, b := range round {
		entries += len(b.Entries)
	}
	seen, changes := make(map[extent]bool, entries), make([]change, 0, entries)
	for _, b := range slices.Backward(round) {
		data := b.Data
		if b.From < to {
			data = buffer[b.From-from:]
		}
		for i := len(b.Entries) - 1; i >= 0; i-- {
			c := change{Entry: &b.Entries[i], to: w.Volume(b.Entries[i].Volume)}
			if c.Flags&logformat.FlagZero == 0 {
				c.data = c.In(data)
				if b.From < to && logformat.Checksum(0, c.data) != c.Sum {
					w.Fail(fmt.Errorf("the log is damaged at offset %d", b.From)) // recovery finds out what is left
					return nil, release, w.Failure()
				}
			}
			switch at := (extent{c.Volume, c.Length, c.Offset}); {
			case seen[at]:
			case c.to != nil && c.to.Has(c.Offset, int64(c.Length)):
				seen[at], changes = true, append(changes, c)
			case !w.dropped(c.Volume):
				return nil, release, fmt.Errorf("volume %s %w", logformat.VolumeIn(b.End.Config, c.Volume).GetName(),
					ErrUnserved)
			}
		}
	}
	slices.Reverse(changes)
	return changes, release, nil
}

// nextWave takes changes up to the first that overlaps another, and sorts them by place: L1.
func nextWave(changes []change) (wave, rest []change) {
	for n, c := range changes {
		i, _ := slices.BinarySearchFunc(wave, c, byPlace)
		if i > 0 && wave[i-1].reaches(c) || i < len(wave) && c.reaches(wave[i]) {
			return wave, changes[n:]
		}
		wave = slices.Insert(wave, i, c)
	}
	return wave, nil
}

// waves divides changes into lists that may be written at once. Usually one sort shows that they are one.
func waves(changes []change) (all [][]change) {
	sorted := slices.Clone(changes)
	slices.SortFunc(sorted, byPlace)
	overlaps := false
	for i := 1; i < len(sorted); i++ {
		overlaps = overlaps || sorted[i-1].reaches(sorted[i])
	}
	if !overlaps {
		return append(all, sorted)
	}
	for len(changes) > 0 {
		var wave []change
		wave, changes = nextWave(changes)
		all = append(all, wave)
	}
	return all
}

func byPlace(a, b change) int {
	if a.Volume != b.Volume {
		return cmp.Compare(a.Volume, b.Volume)
	}
	return cmp.Compare(a.Offset, b.Offset)
}

// reaches reports whether a change overlaps one that does not begin before it.
func (c change) reaches(next change) bool { return c.Volume == next.Volume && c.End() > next.Offset }

func (w *Writer) writeWave(wave []change) (first error) {
	t := transfer.New(w.Fibers)
	requests := make([]block.Request, len(wave))
	for i, c := range wave {
		q := &requests[i]
		*q = (block.Request{Op: block.Write, Offset: c.Offset, Length: int64(c.Length),
			Data: c.data})
		if c.data == nil {
			q.Op = block.Zero
			if c.Flags&logformat.FlagUnmap != 0 {
				q.Flags = block.Unmap
			}
		}
		t.Submit(c.to.Submit, q)
		if t.Left() == appliedAtOnce {
			_ = t.Drain(appliedAtOnce / 2) // each request has its own error
		}
	}
	_ = t.Drain(0)
	for i, c := range wave {
		if errors.Is(requests[i].Err, block.ErrIO) && w.mender.WriteAround(c.to, &requests[i]) {
			requests[i].Err = nil
		}
	}
	for _, c := range wave {
		c.to.SetWriteError(nil)
	}
	for i, c := range wave {
		if err := requests[i].Err; err != nil {
			c.to.SetWriteError(err)
			first = cmp.Or(first, fmt.Errorf("volume %s can't be written: %w", c.to.Name(), err))
		} else {
			c.to.MarkDirty()
			w.mender.Overwritten(c.to, c.Offset, c.End())
		}
	}
	return first
}

// ClearSome of a volume from an offset on, and return how much. It leaves zeroes alone, which snapshots would copy.
func (w *Writer) ClearSome(v parts.Volume, at int64) (int64, error) {
	status := &block.Request{Op: block.Status, Offset: at, Length: min(v.Length()-at, parts.HoleUnits*w.Unit)}
	if w.Do(v.Submit, status) == nil && len(status.Extents) > 0 && status.Extents[0].Zero {
		return status.Extents[0].Length, nil
	}
	length := min(v.Length()-at, w.Unit)
	buffer := w.Loop.Alloc(int(length))
	defer w.Loop.Free(buffer)
	err := w.Do(v.Submit, transfer.Request(block.Read, 0, at, buffer))
	if err != nil && !errors.Is(err, block.ErrIO) {
		return 0, err
	}
	if err == nil && !slices.ContainsFunc(buffer, func(b byte) bool { return b != 0 }) {
		return length, nil
	}
	zero := &block.Request{Op: block.Zero, Flags: block.Unmap, Offset: at, Length: length}
	if err := w.Do(v.Submit, zero); err != nil {
		return 0, err
	}
	v.MarkDirty()
	w.mender.Overwritten(v, at, at+length)
	return length, nil
}
