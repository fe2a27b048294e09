package logformat

import (
	"iter"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A ChangeMap has, for each region, the end of the last batch that changed it. Too high an offset only costs a
// comparison. So regions may share an entry, and pages may reach the disk early.
type ChangeMap struct {
	Entries []int64
	Dirty   []bool // by Page
}

// NewChangeMap returns one in which nothing has changed.
func NewChangeMap(pages uint32) ChangeMap {
	return ChangeMap{make([]int64, pages*EntriesPerPage), make([]bool, pages)}
}

// Of yields the entries of a range.
func (m *ChangeMap) Of(v *replicapb.Volume, offset, length int64) iter.Seq[int] {
	return func(yield func(int) bool) {
		first := offset >> v.RegionShift
		size := int64(len(m.Entries))
		for i := first; i <= (offset+length-1)>>v.RegionShift && i < first+size; i++ {
			if !yield(int((int64(v.FirstEntry) + i) % size)) {
				return
			}
		}
	}
}

// Note that a range has changed at an offset of the log.
func (m *ChangeMap) Note(v *replicapb.Volume, offset, length, changed int64) {
	for i := range m.Of(v, offset, length) {
		if m.Entries[i] < changed {
			m.Entries[i], m.Dirty[i/EntriesPerPage] = changed, true
		}
	}
}

// Last change of a range.
func (m *ChangeMap) Last(v *replicapb.Volume, offset, length int64) (changed int64) {
	for i := range m.Of(v, offset, length) {
		changed = max(changed, m.Entries[i])
	}
	return changed
}

// Clamp forgets offsets of a longer history that was given up.
func (m *ChangeMap) Clamp(end int64) {
	for i, changed := range m.Entries {
		if changed > end {
			m.Entries[i], m.Dirty[i/EntriesPerPage] = end, true
		}
	}
}

// A Selection has a bit for each entry of a change map.
type Selection []byte

// Since selects the regions that have changed after an offset.
func (m *ChangeMap) Since(offset int64) Selection {
	s := make(Selection, (len(m.Entries)+7)/8)
	for i, changed := range m.Entries {
		if changed > offset {
			s[i/8] |= 1 << (i % 8)
		}
	}
	return s
}

// A Span is a range of a volume.
type Span struct {
	Volume         *replicapb.Volume
	Offset, Length int64
}

// Spans yields the runs of regions that pick chooses, by volume and offset.
func (m *ChangeMap) Spans(c *replicapb.Config, pick func(v *replicapb.Volume, offset int64) Selection) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		for _, v := range c.GetVolumes() {
			s := Span{Volume: v}
			region := int64(1) << v.RegionShift
			for at := int64(0); at < v.Length; at += region {
				i := (int64(v.FirstEntry) + at>>v.RegionShift) % int64(len(m.Entries))
				if pick(v, min(at+region, v.Length))[i/8]&(1<<(i%8)) == 0 {
					continue
				}
				if s.Offset+s.Length != at {
					if s.Length > 0 && !yield(s) {
						return
					}
					s.Offset, s.Length = at, 0
				}
				s.Length += min(region, v.Length-at)
			}
			if s.Length > 0 && !yield(s) {
				return
			}
		}
	}
}

// BytesSince counts the regions that have changed after an offset.
func (m *ChangeMap) BytesSince(c *replicapb.Config, offset int64) (n int64) {
	size := int64(len(m.Entries))
	for _, v := range c.GetVolumes() { // by entry: a volume that has grown may have far more regions
		last := (v.Length - 1) >> v.RegionShift
		for i := range min(last+1, size) {
			if m.Entries[(int64(v.FirstEntry)+i)%size] <= offset {
				continue
			}
			n += ((last-i)/size + 1) << v.RegionShift
			if i == last%size {
				n -= (last+1)<<v.RegionShift - v.Length
			}
		}
	}
	return n
}

func (m *ChangeMap) Page(n int) []int64 { return m.Entries[n*EntriesPerPage:][:EntriesPerPage] }

// Chunk names the span in a frame.
func (s Span) Chunk() *replicapb.Chunk {
	return &replicapb.Chunk{Volume: s.Volume.Number, Offset: s.Offset, Length: s.Length}
}
