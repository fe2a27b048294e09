package replica

import (
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// The log may lie on a mirror that can't tell which copy is right. The log's checksums can.

// readPlace reads bytes of the log's volume.
func (r *replica) readPlace(at int64, data []byte, choice *block.Choice) error {
	q := request(block.Read, 0, at, data)
	q.Choice = choice
	return r.do(r.log.below, q)
}

func (r *replica) readLogWith(offset int64, data []byte, choice *block.Choice) error {
	t := transfer{host: r.Host}
	for _, q := range r.requests(block.Read, 0, offset, data) {
		q.Choice = choice
		t.submit(r.log.below, q)
	}
	return t.drain(0)
}

// readLog reads any copy of a range. The caller verifies what it uses.
func (r *replica) readLog(offset int64, data []byte) error {
	return r.readLogWith(offset, data, &block.Choice{})
}

func (r *replica) checkedHeader(slot int64, buffer []byte) block.Checked {
	return block.Checked{
		Read: func(c *block.Choice) error { return r.readPlace(slot, buffer, c) },
		Sound: func() bool {
			_, err := decodeHeader(r.log.id, buffer)
			return !errors.Is(err, errBlank) && !errors.Is(err, errTorn)
		},
	}
}

func (r *replica) checkedMapPage(number int, p []byte) block.Checked {
	return block.Checked{
		Read:  func(c *block.Choice) error { return r.readPlace(mapStart+int64(number)*page, p, c) },
		Sound: func() bool { return decodeMapPage(r.log.id, number, nil, p) },
	}
}

func (r *replica) checkedBatchHeader(offset int64, p []byte) block.Checked {
	return block.Checked{
		Read:  func(c *block.Choice) error { return r.readLogWith(offset, p[:page], c) },
		Sound: func() bool { return batchHeader(p).at(offset, r.ring().Salt) },
	}
}

// checkedEntry is the data of an entry, in whole pages.
func (r *replica) checkedEntry(offset int64, data []byte, length, sum uint32) block.Checked {
	return block.Checked{
		Read:  func(c *block.Choice) error { return r.readLogWith(offset, data, c) },
		Sound: func() bool { return checksum(0, data[:length]) == sum },
	}
}

// eachEntry calls f with the data of each entry of a batch, and its offset in the log, for as long as f returns true.
// The batch header is sound, and data has room for the whole batch.
func (r *replica) eachEntry(data []byte, f func(offset, length int64, c block.Checked) bool) {
	h, at := batchHeader(data), int64(page)
	for i := range h.count() {
		e := h[batchFixed+i*entrySize:]
		if le.Uint32(e[20:])&flagZero != 0 {
			continue
		}
		length := le.Uint32(e[4:])
		end := at + roundUpToPage(int64(length))
		if end > min(h.length(), int64(len(data))) {
			return
		}
		if !f(h.offset()+at, end-at, r.checkedEntry(h.offset()+at, data[at:end], length, le.Uint32(e[16:]))) {
			return
		}
		at = end
	}
}

// confirm a range that was read as a part of a longer one. Only a start must leave doubtful copies alike: later reads
// know which batches there are.
func (r *replica) confirm(c block.Checked, read *block.Choice) (sound bool, err error) {
	sound = c.Sound()
	if read.Doubtful && !r.open || !sound && read.Copies > 1 {
		return c.Choose()
	}
	return sound, nil
}

// readChosen reads the batches from an offset on, each part from a sound copy if there is one.
func (r *replica) readChosen(offset int64, data []byte) error {
	choice := &block.Choice{}
	err := r.readLogWith(offset, data, choice)
	for sound := choice.Copies > 1 || choice.Doubtful; sound && err == nil && len(data) >= page; {
		sound, err = r.confirm(r.checkedBatchHeader(offset, data), choice)
		length := batchHeader(data).length()
		if !sound || length < page || length > int64(len(data)) {
			break
		}
		r.eachEntry(data, func(_, _ int64, c block.Checked) bool {
			sound, err = r.confirm(c, choice)
			return sound
		})
		offset, data = offset+length, data[length:]
	}
	return err
}

// readMapPages reads pages of the change map, each from a sound copy if there is one.
func (r *replica) readMapPages(first int, buffer []byte) error {
	choice := &block.Choice{}
	err := r.readPlace(mapStart+int64(first)*page, buffer, choice)
	for i := 0; err == nil && i < len(buffer)/page; i++ {
		_, err = r.confirm(r.checkedMapPage(first+i, buffer[i*page:][:page]), choice)
	}
	return err
}

// Review implements [block.Review] for a log.
func (v *Volume) Review(pages []int64, done func(lost []int64, err error)) {
	v.host.Spawn(func() {
		open := func() bool { return v.replica != nil && v.replica.open && !v.replica.closing() }
		v.host.Within(logWaitTimeout, func() bool { return v.closed != nil || open() })
		if !open() {
			done(nil, errors.New("the log has not been read"))
			return
		}
		r := v.replica
		r.startWorker(func() { done(r.repairPages(pages)) })
	})
}

// repairPages of the log's volume, and return those of which no copy is sound.
func (r *replica) repairPages(pages []int64) (lost []int64, err error) {
	buffer := r.Loop.Alloc(int(max(headerSlot, r.unit)))
	defer r.Loop.Free(buffer)
	var offsets []int64 // in the log
	slot, whole := int64(-1), false
	for _, at := range pages {
		sound := true
		switch {
		case at >= r.ringStart():
			if offset, used := r.offsetAt(at); used {
				offsets = append(offsets, offset)
			}
		case at >= mapStart:
			sound, err = r.checkedMapPage(int((at-mapStart)/page), buffer[:page]).Repair()
		default:
			if slot != at/headerSlot*headerSlot {
				slot = at / headerSlot * headerSlot
				whole, err = r.checkedHeader(slot, buffer[:headerSlot]).Repair()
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
		if offsets, damaged, err = r.repairBatch(offsets, buffer); err != nil {
			return nil, err
		}
		for _, offset := range damaged {
			if at, _ := r.ring().locate(offset); offset >= r.needed() {
				lost = append(lost, r.ringStart()+at)
			}
		}
	}
	return lost, nil
}

// needed is the offset from which the volumes or a Secondary may yet want the log.
func (r *replica) needed() int64 {
	from := r.header.Applied.Offset
	for _, l := range r.links {
		if l.logged {
			from = min(from, l.acked)
		}
	}
	return max(from, r.ring().oldest(r.head.offset))
}

// offsetAt returns the offset of the log that a page of its volume holds. used is false if it holds none.
func (r *replica) offsetAt(at int64) (offset int64, used bool) {
	c := r.ring()
	for offset = c.oldest(r.head.offset); offset < r.written; {
		first, run := c.locate(offset)
		if within := at - r.ringStart() - first; within >= 0 && within < min(run, r.written-offset) {
			return offset + within, true
		}
		offset += run
	}
	return 0, false
}

// repairBatch repairs those of some sorted pages that lie in the same batch as the last, and returns the others.
func (r *replica) repairBatch(offsets []int64, buffer []byte) (others, damaged []int64, err error) {
	last := offsets[len(offsets)-1]
	from := last
	least := max(last-r.unit+page, r.ring().oldest(r.head.offset))
	for found := false; ; from -= page {
		if from < least { // its header is overwritten or damaged
			return offsets[:len(offsets)-1], []int64{last}, nil
		}
		if found, err = r.findBatchHeader(from, buffer); err != nil {
			return nil, nil, err
		} else if found {
			break
		}
	}
	if from+batchHeader(buffer).length() <= last {
		return offsets[:len(offsets)-1], []int64{last}, nil
	}
	first, _ := slices.BinarySearch(offsets, from)
	_, err = r.checkedBatchHeader(from, buffer).Repair()
	if err != nil || !batchHeader(buffer).at(from, r.ring().Salt) {
		return offsets[:first], offsets[first:], err
	}
	r.eachEntry(buffer, func(offset, length int64, c block.Checked) bool {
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
func (r *replica) findBatchHeader(offset int64, p []byte) (bool, error) {
	c := r.checkedBatchHeader(offset, p)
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
