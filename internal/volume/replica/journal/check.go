package journal

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
)

// UncachedBatches returns a round of the first batches between two offsets that memory does not have.
func (l *Log) UncachedBatches(from, end, most int64) (round []*logformat.Batch) {
	for _, b := range l.batches[l.batchIndex(from):] {
		if b.Data != nil || b.End.Offset > end || len(round) > 0 && b.End.Offset-round[0].From > most {
			break
		}
		round = append(round, b)
	}
	return round
}

// batchIndex is the place in l.batches of the first batch from an offset on.
func (l *Log) batchIndex(offset int64) int {
	i, _ := slices.BinarySearchFunc(l.batches, offset, func(b *logformat.Batch, at int64) int {
		return cmp.Compare(b.From, at)
	})
	return i
}

// CheckBatches closes the log if the data of one is damaged. Recovery then finds out what is left.
func (l *Log) CheckBatches(batches []*logformat.Batch) (unread error) {
	from, to := batches[0].From, batches[len(batches)-1].End.Offset
	buffer := l.loop.Alloc(int(to - from))
	defer l.loop.Free(buffer)
	if err := l.ReadChosen(from, buffer); err != nil {
		return err
	}
	for _, b := range batches {
		if i := l.batchIndex(b.From); i == len(l.batches) || l.batches[i] != b {
			continue // it was applied or dropped meanwhile, and its place may have another batch
		}
		data := buffer[b.From-from:]
		damaged := func(e logformat.Entry) bool {
			return e.Flags&logformat.FlagZero == 0 && logformat.Checksum(0, e.In(data)) != e.Sum
		}
		if slices.ContainsFunc(b.Writes(), damaged) {
			l.owner.Fail(fmt.Errorf("the log is damaged at offset %d", b.From))
			break
		}
	}
	return nil
}

func (l *Log) checkMapped(b *logformat.Batch) {
	for _, e := range b.Writes() {
		v := logformat.VolumeIn(b.End.Config, e.Volume)
		if v == nil {
			continue
		}
		for i := range l.changes.Of(v, e.Offset, int64(e.Length)) {
			invariant.Check(l.changes.Entries[i] >= b.End.Offset, "L8: the change map names each write of the log")
		}
	}
}

// CheckMemory walks all batches, and asserts the rules of the log.
func (l *Log) CheckMemory() {
	if l.applied.Offset > l.durable || l.durable > l.written || l.written > l.head.Offset {
		invariant.Broken("applied %d, durable %d, written %d and head %d are out of order",
			l.applied.Offset, l.durable, l.written, l.head.Offset)
	}
	next, configs := l.applied.Offset, 0
	for _, b := range l.batches {
		invariant.Check(b.From == next, "the batches in memory have no gap")
		next = b.End.Offset
		if b.Note.GetConfig() != nil {
			configs++
		}
		l.checkMapped(b)
	}
	invariant.Check(next == l.head.Offset, "the batches in memory reach the end of the log")
	invariant.Check(configs == len(l.configs), "the configurations in memory are those of the batches")
}
