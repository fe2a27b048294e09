package replica

import (
	"iter"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A changeMap has, for each region, the end of the last batch that changed it. Too high an offset only costs a
// comparison. So regions may share an entry, and pages may reach the disk early.
type changeMap struct {
	entries []int64
	dirty   []bool // by page
}

func newChangeMap(pages uint32) changeMap {
	return changeMap{make([]int64, pages*entriesPerPage), make([]bool, pages)}
}

// of yields the entries of a range.
func (m *changeMap) of(v *replicapb.Volume, offset, length int64) iter.Seq[int] {
	return func(yield func(int) bool) {
		first := offset >> v.RegionShift
		size := int64(len(m.entries))
		for i := first; i <= (offset+length-1)>>v.RegionShift && i < first+size; i++ {
			if !yield(int((int64(v.FirstEntry) + i) % size)) {
				return
			}
		}
	}
}

func (m *changeMap) note(v *replicapb.Volume, offset, length, changed int64) {
	for i := range m.of(v, offset, length) {
		if m.entries[i] < changed {
			m.entries[i], m.dirty[i/entriesPerPage] = changed, true
		}
	}
}

// last change of a range.
func (m *changeMap) last(v *replicapb.Volume, offset, length int64) (changed int64) {
	for i := range m.of(v, offset, length) {
		changed = max(changed, m.entries[i])
	}
	return changed
}

// clamp forgets offsets of a longer history that was given up.
func (m *changeMap) clamp(end int64) {
	for i, changed := range m.entries {
		if changed > end {
			m.entries[i], m.dirty[i/entriesPerPage] = end, true
		}
	}
}

// A selection has a bit for each entry of a change map.
type selection []byte

func (m *changeMap) since(offset int64) selection {
	s := make(selection, (len(m.entries)+7)/8)
	for i, changed := range m.entries {
		if changed > offset {
			s[i/8] |= 1 << (i % 8)
		}
	}
	return s
}

// A span is a range of a volume.
type span struct {
	volume         *replicapb.Volume
	offset, length int64
}

// spans yields the runs of regions that pick chooses, by volume and offset.
func (m *changeMap) spans(c *replicapb.Config, pick func(v *replicapb.Volume, offset int64) selection) iter.Seq[span] {
	return func(yield func(span) bool) {
		for _, v := range c.GetVolumes() {
			s := span{volume: v}
			region := int64(1) << v.RegionShift
			for at := int64(0); at < v.Length; at += region {
				i := (int64(v.FirstEntry) + at>>v.RegionShift) % int64(len(m.entries))
				if pick(v, min(at+region, v.Length))[i/8]&(1<<(i%8)) == 0 {
					continue
				}
				if s.offset+s.length != at {
					if s.length > 0 && !yield(s) {
						return
					}
					s.offset, s.length = at, 0
				}
				s.length += min(region, v.Length-at)
			}
			if s.length > 0 && !yield(s) {
				return
			}
		}
	}
}

// bytesSince counts the regions that have changed after an offset.
func (m *changeMap) bytesSince(c *replicapb.Config, offset int64) (n int64) {
	size := int64(len(m.entries))
	for _, v := range c.GetVolumes() { // by entry: a volume that has grown may have far more regions
		last := (v.Length - 1) >> v.RegionShift
		for i := range min(last+1, size) {
			if m.entries[(int64(v.FirstEntry)+i)%size] <= offset {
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

func (m *changeMap) page(n int) []int64 { return m.entries[n*entriesPerPage:][:entriesPerPage] }

// mapRun is how many pages of the change map one request moves.
const mapRun = 64

// readChanges from the log. A page that is damaged says that all its regions have changed at an offset.
func (r *replica) readChanges(unknown int64) error {
	m, buffer := &r.changes, r.Loop.Alloc(mapRun*page)
	defer r.Loop.Free(buffer)
	for first := 0; first < len(m.dirty); first += mapRun {
		n := min(mapRun, len(m.dirty)-first)
		if err := r.readMapPages(first, buffer[:n*page]); err != nil {
			return err
		}
		for i := range n {
			if entries := m.page(first + i); !decodeMapPage(r.log.id, first+i, entries, buffer[i*page:]) {
				copy(entries, slices.Repeat([]int64{unknown}, entriesPerPage))
				m.dirty[first+i] = true
			}
		}
	}
	return nil
}

// writeChanges makes the change map durable.
func (r *replica) writeChanges() error {
	m := &r.changes
	if !slices.Contains(m.dirty, true) {
		return nil
	}
	buffer := r.Loop.Alloc(mapRun * page)
	defer r.Loop.Free(buffer)
	for first := 0; first < len(m.dirty); first += mapRun {
		t, run := transfer{host: r.Host}, 0
		for i, n := 0, min(mapRun, len(m.dirty)-first); i <= n; i++ {
			if i < n && m.dirty[first+i] {
				encodeMapPage(r.log.id, first+i, m.page(first+i), buffer[i*page:])
				m.dirty[first+i] = false
				run++
			} else if run > 0 {
				at := mapStart + int64(first+i-run)*page
				t.submit(r.log.below, request(block.Write, 0, at, buffer[(i-run)*page:i*page]))
				run = 0
			}
		}
		if err := t.drain(0); err != nil {
			return err
		}
	}
	return r.flushLog()
}
