package journal

import (
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
)

// RepairPages of the log's volume, and return those of which no copy is sound.
func (l *Log) RepairPages(pages []int64) (lost []int64, err error) {
	buffer := l.loop.Alloc(int(max(logformat.HeaderSlot, l.unit)))
	defer l.loop.Free(buffer)
	var offsets []int64 // in the log
	slot, whole := int64(-1), false
	for _, at := range pages {
		sound := true
		switch {
		case at >= l.ringStart():
			if offset, used := l.offsetAt(at); used {
				offsets = append(offsets, offset)
			}
		case at >= logformat.MapStart:
			sound, err = l.checkedMapPage(int((at-logformat.MapStart)/page), buffer[:page]).Repair()
		default:
			if slot != at/logformat.HeaderSlot*logformat.HeaderSlot {
				slot = at / logformat.HeaderSlot * logformat.HeaderSlot
				whole, err = l.checkedHeader(slot, buffer[:logformat.HeaderSlot]).Repair()
			}
			sound = whole
		}
		if err != nil {
			return nil, err
		}
		if !sound {
			lost = append(lost, at)
		}
	}
	slices.Sort(offsets)
	for len(offsets) > 0 {
		var damaged []int64
		if offsets, damaged, err = l.repairBatch(offsets, buffer); err != nil {
			return nil, err
		}
		for _, offset := range damaged {
			if at, _ := l.Ring().Locate(offset); offset >= l.owner.Needed() {
				lost = append(lost, l.ringStart()+at)
			}
		}
	}
	return lost, nil
}

// offsetAt returns the offset of the log that a page of its volume holds. used is false if it holds none.
func (l *Log) offsetAt(at int64) (offset int64, used bool) {
	c := l.Ring()
	for offset = c.Oldest(l.head.Offset); offset < l.written; {
		first, run := c.Locate(offset)
		if within := at - l.ringStart() - first; within >= 0 && within < min(run, l.written-offset) {
			return offset + within, true
		}
		offset += run
	}
	return 0, false
}

// repairBatch repairs those of some sorted pages that lie in the same batch as the last, and returns the others.
func (l *Log) repairBatch(offsets []int64, buffer []byte) (others, damaged []int64, err error) {
	last := offsets[len(offsets)-1]
	from := last
	least := max(last-l.unit+page, l.Ring().Oldest(l.head.Offset))
	for found := false; ; from -= page {
		if from < least { // its header is overwritten or damaged
			return offsets[:len(offsets)-1], []int64{last}, nil
		}
		if found, err = l.findBatchHeader(from, buffer); err != nil {
			return nil, nil, err
		} else if found {
			break
		}
	}
	if from+logformat.BatchHeader(buffer).Length() <= last {
		return offsets[:len(offsets)-1], []int64{last}, nil
	}
	first, _ := slices.BinarySearch(offsets, from)
	_, err = l.checkedBatchHeader(from, buffer).Repair()
	if err != nil || !logformat.BatchHeader(buffer).At(from, l.Ring().Salt) {
		return offsets[:first], offsets[first:], err
	}
	l.eachEntry(buffer, func(offset, length int64, c block.Checked) bool {
		begin, _ := slices.BinarySearch(offsets, offset)
		end, _ := slices.BinarySearch(offsets, offset+length)
		sound := true
		if begin < end {
			sound, err = c.Repair()
		}
		if !sound {
			damaged = append(damaged, offsets[begin:end]...)
		}
		return err == nil
	})
	return offsets[:first], damaged, err
}

// findBatchHeader reports whether any copy has a batch header at an offset. It changes no copy: the page may be data.
func (l *Log) findBatchHeader(offset int64, p []byte) (bool, error) {
	c := l.checkedBatchHeader(offset, p)
	for choice := (block.Choice{Mode: block.ReadOne}); choice.Copy < max(choice.Copies, 1); choice.Copy++ {
		err := c.Read(&choice)
		if err == nil && c.Sound() {
			return true, nil
		}
		if err != nil && !errors.Is(err, block.ErrIO) {
			return false, err
		}
	}
	return false, nil
}
