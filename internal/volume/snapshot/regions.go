package snapshot

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	// Each sector has its own checksum, so that pages can be written in place.
	perSector = sector/4 - 1
	perPage   = perSector * page / sector
	// volatile marks a value in memory that the disks may lack.
	volatile = 1 << 31
)

// regions is a durable number for each region of a volume: the change map, or the plan of a fill.
type regions struct {
	set    *Set
	device device
	salt   uint32
	// at is the page of the log's volume at which the map begins.
	at int64
	// pages is how many pages the map may use there.
	pages int64
	// shift is the binary logarithm of a region's length.
	shift uint8
	// values has a number for each region, with the bit volatile set while the disks may lack it.
	values []uint32
	// changes lists what the next write must make durable.
	changes []change
	// writing is held by the fiber that writes or repairs the map, or changes shift.
	writing fiber.Lock
}

type change struct{ region, value uint32 }

func (m *regions) capacity() int64 { return m.pages * perPage }

// count of the regions that so many bytes touch.
func (m *regions) count(length int64) int64 { return (length + 1<<m.shift - 1) >> m.shift }

// reset to no regions, of a size with which so many bytes fit.
func (m *regions) reset(length int64) {
	defer m.set.Lock(&m.writing)()
	m.values, m.changes = nil, nil
	for m.shift = m.set.finest; m.count(length) > m.capacity(); {
		m.shift++
	}
}

// extend with zeroes, as far as there is room.
func (m *regions) extend(length int64) {
	from := int64(len(m.values))
	to := min(m.count(length), m.capacity())
	m.values = append(m.values, make([]uint32, max(0, to-from))...)
	for r := from; r < to; r = (r/perPage + 1) * perPage {
		m.changes = append(m.changes, change{region: uint32(r)})
	}
}

// span is the regions that a range touches and the map has.
func (m *regions) span(from, to int64) (first, end int64) {
	return from >> m.shift, min(m.count(to), int64(len(m.values)))
}

func (m *regions) get(r int64) uint32 { return m.values[r] &^ volatile }

func (m *regions) put(r int64, value uint32) {
	m.values[r] = value | volatile
	m.changes = append(m.changes, change{uint32(r), value})
}

// raise the regions of a range to a value, and report whether that is durable.
func (m *regions) raise(from, to int64, value uint32) (durable bool) {
	durable = true
	for r, end := m.span(from, to); r < end; r++ {
		if m.get(r) < value {
			m.put(r, value)
		}
		durable = durable && m.values[r]&volatile == 0
	}
	return durable
}

// writeAgain has the next write include all pages.
func (m *regions) writeAgain() {
	for r := 0; r < len(m.values); r += perPage {
		m.changes = append(m.changes, change{region: uint32(r)})
	}
}

// write what has changed so far.
func (m *regions) write() error {
	defer m.set.Lock(&m.writing)()
	changes := m.changes
	if len(changes) == 0 {
		return nil
	}
	dirty := make([]int64, len(changes))
	for i, c := range changes {
		dirty[i] = int64(c.region / perPage)
	}
	slices.Sort(dirty)
	dirty = slices.Compact(dirty)
	b := m.set.Loop.Alloc(len(dirty) * page)
	defer m.set.Loop.Free(b)
	var t transfer
	for i, n := range dirty {
		m.encode(pageOf(b, i), n)
		t.write(pageOf(b, i), (m.at+n)*page, block.FUA)
	}
	if err := m.set.run(m.device, &t); err != nil {
		return err
	}
	for _, c := range changes {
		if m.get(int64(c.region)) == c.value {
			m.values[c.region] = c.value
		}
	}
	m.changes = slices.Clone(m.changes[len(changes):])
	return nil
}

func (m *regions) encode(p []byte, n int64) {
	clear(p)
	first := n * perPage
	for s := range slices.Chunk(p, sector) {
		for r := first; r < min(first+perSector, int64(len(m.values))); r++ {
			order.PutUint32(s[4+4*(r-first):], m.get(r))
		}
		order.PutUint32(s, m.sectorSum(s, first))
		first += perSector
	}
}

func (m *regions) sectorSum(s []byte, first int64) uint32 {
	return saltedSum(m.salt+uint32(m.at*page/sector+first/perSector), s[4:sector])
}

// read n regions. Those that can't be read get the value doubtful, and the error says why.
func (m *regions) read(n int64, doubtful uint32) error {
	m.values, m.changes = make([]uint32, n), nil
	if n == 0 {
		return nil
	}
	b := m.set.Loop.Alloc(int(n+perPage-1) / perPage * page)
	defer m.set.Loop.Free(b)
	err := m.readPages(b)
	readable := err == nil
	for first := int64(0); first < n; first += perSector {
		s := b[first/perSector*sector:]
		good := readable && order.Uint32(s) == m.sectorSum(s, first)
		if readable && !good {
			err = errDamaged
		}
		for r := first; r < min(first+perSector, n); r++ {
			m.values[r] = order.Uint32(s[4+4*(r-first):])
			if !good {
				m.put(r, doubtful)
			}
		}
	}
	return err
}

// readPages from the first on, each from a sound copy if there is one.
func (m *regions) readPages(b []byte) error {
	t := checkedTransfer()
	t.read(b, m.at*page)
	if err := m.set.run(m.device, &t); err != nil {
		return err
	}
	for n := range pageCount(int64(len(b))) {
		if c := m.checked(n, pageOf(b, n)); t.choice.Doubtful || t.choice.Copies > 1 && !c.Sound() {
			if _, err := c.Choose(); err != nil {
				return err
			}
		}
	}
	return nil
}

// checked is page n, to be read into p.
func (m *regions) checked(n int64, p []byte) block.Checked {
	return m.set.checked(m.device, p, (m.at+n)*page, func() bool {
		first := n * perPage
		for s := range slices.Chunk(p, sector) {
			if order.Uint32(s) != m.sectorSum(s, first) {
				return false
			}
			first += perSector
		}
		return true
	})
}
