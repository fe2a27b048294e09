package target

import (
	"encoding/binary"
	"slices"
)

// wrongBlock is one that some plexes have otherwise than its checksum says.
type wrongBlock struct {
	at     int64 // bytes of the mirror
	plexes uint32
}

// addWrongBlock notes that a plex has a wrong block.
func addWrongBlock(all []wrongBlock, at int64, plex uint32) []wrongBlock {
	i := slices.IndexFunc(all, func(w wrongBlock) bool { return w.at == at })
	if i < 0 {
		i = len(all)
		all = append(all, wrongBlock{at: at})
	}
	all[i].plexes |= 1 << plex
	return all
}

// mended reports that a plex has got the data of the others for a range. Blocks that are known to have been wrong are
// counted and told one by one; what could not be read counts as one.
func (m *mirror) mended(p *plex, wrong []wrongBlock, from, length int64) {
	e := Healed{Mirror: m.id, Plex: p.number}
	for _, w := range wrong {
		if w.plexes&(1<<p.number) == 0 {
			continue
		}
		m.healed++
		m.clearDamage(w.at, w.at+page)
		if e.Length > 0 && w.at == e.Offset+e.Length {
			e.Length += page
			continue
		}
		if e.Length > 0 {
			m.core.Event(e)
		}
		e.Offset, e.Length = w.at, page
	}
	if e.Length == 0 {
		m.healed++
		e.Offset, e.Length = from, length
	}
	m.core.Event(e)
}

// damage is the blocks that no plex has right, and which plexes had wrong data. They stay until somebody writes them,
// or a plex has them right after all. The maps have the first ones.
type damage map[int64]uint32

const (
	// mostDamage is how many blocks are remembered of a mirror, keptDamage how many ranges its maps have,
	// toldDamage how many ranges are reported.
	mostDamage = 1 << 16
	keptDamage = 256
	toldDamage = 64
)

// Damaged is a range that no plex has right.
type Damaged struct {
	Offset, Length int64 // bytes of the mirror
	// Plexes have a bit each that have something else than was written.
	Plexes uint32
}

func (m *mirror) recordDamage(at int64, plexes uint32) {
	b := at / page
	had, known := m.damage[b]
	if had|plexes == had && known || !known && len(m.damage) >= mostDamage {
		return
	}
	if m.damage == nil {
		m.damage = damage{}
	}
	m.damage[b] = had | plexes
	m.core.damages++
	m.maps.due = true
	m.maps.kick()
}

// clearDamage notes that the blocks of a range are right now.
func (m *mirror) clearDamage(from, to int64) {
	for _, b := range m.damage.within(from, to) {
		delete(m.damage, b)
		m.maps.repairs.made++
		m.maps.due = true
		m.maps.kick()
	}
}

// has the block with this byte.
func (d damage) has(at int64) bool {
	_, has := d[at/page]
	return has
}

// within finds the damaged blocks that begin in a range, in any order.
func (d damage) within(from, to int64) (found []int64) {
	if len(d) == 0 {
		return nil
	}
	first, last := (from+page-1)/page, (to-1)/page
	if last-first < int64(len(d)) {
		for b := first; b <= last; b++ {
			if d.has(b * page) {
				found = append(found, b)
			}
		}
		return found
	}
	for b := range d {
		if first <= b && b <= last {
			found = append(found, b)
		}
	}
	return found
}

func (d damage) blocks() []int64 {
	all := make([]int64, 0, len(d))
	for b := range d {
		all = append(all, b)
	}
	slices.Sort(all)
	return all
}

// ranges that are damaged: the first ones, in order.
func (d damage) ranges(most int) (all []Damaged) {
	for _, b := range d.blocks() {
		if n := len(all) - 1; n >= 0 && all[n].Offset+all[n].Length == b*page && all[n].Plexes == d[b] {
			all[n].Length += page
			continue
		}
		if len(all) == most {
			break
		}
		all = append(all, Damaged{b * page, page, d[b]})
	}
	return all
}

// runShift is where the length of a range stands above its first block, in the maps.
const runShift = 48

// encode what the maps keep: a number of ranges, and the blocks and plexes of each.
func (d damage) encode(b []byte) {
	le := binary.LittleEndian
	kept := d.ranges(keptDamage)
	le.PutUint32(b, uint32(len(kept)))
	for i, r := range kept {
		le.PutUint64(b[4+12*i:], uint64(r.Offset/page)|uint64(r.Length/page-1)<<runShift)
		le.PutUint32(b[12+12*i:], r.Plexes)
	}
}

func decodeDamage(b []byte) damage {
	le := binary.LittleEndian
	n := le.Uint32(b)
	if n == 0 || n > keptDamage {
		return nil
	}
	d := damage{}
	for i := range int(n) {
		run := le.Uint64(b[4+12*i:])
		for k := range min(int64(run>>runShift)+1, int64(mostDamage-len(d))) {
			d[int64(run&(1<<runShift-1))+k] = le.Uint32(b[12+12*i:])
		}
	}
	return d
}

// EachDamaged calls f with every byte of the volume at which a block begins that no plex has right.
func (v *Volume) EachDamaged(f func(offset int64)) {
	for _, m := range v.mirrors {
		for _, b := range m.damage.blocks() {
			offset, found := outerOffset(v.table.GetRoot(), m.id, b*page)
			if found {
				f(offset)
			}
		}
	}
}

// Damages counts how often a block was found damaged, also by an earlier process.
func (v *Volume) Damages() int64 { return v.damages }
