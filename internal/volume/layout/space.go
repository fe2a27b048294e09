package layout

import (
	"cmp"
	"encoding/hex"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Unit is what everything on a disk is aligned to, bytes: larger than any erase
// block or array stripe that matters, small enough to waste nothing.
const Unit = 1 << 20

// kept free at the end of a disk: what users write to the end of a volume, such as the labels of a ZFS pool, is never
// at the end of the disk, where others would take the disk for the volume.
const kept = Unit

func roundUp(n, unit int64) int64 { return (n + unit - 1) / unit * unit }

// A run is free space: bytes from the beginning of the device.
type run struct{ offset, length int64 }

// A disk with what is free on it.
type disk struct {
	record *recordpb.Disk
	free   []run // sorted by offset
}

func (d *disk) id() string { return string(d.record.Id) }

func (d *disk) total() (n int64) {
	for _, r := range d.free {
		n += r.length
	}
	return n
}

// space is the free space of a group. Taking from it is undone with undo.
type space struct {
	disks []*disk // sorted by name
	taken []taking
	// keptFast is true once a fast disk was left out for the sake of tier policies.
	keptFast bool
}

type taking struct {
	d      *disk
	before []run
}

// newSpace of a group: all public regions without what any volume uses.
func newSpace(g *recordpb.Group) *space { return spaceAround(g, nil) }

// spaceAround is newSpace without the places of some deleted volumes.
func spaceAround(g *recordpb.Group, spared []*recordpb.DeletedVolume) *space {
	used := map[string][]run{}
	for _, v := range withDeleted(g, spared) {
		walk(v, func(s *recordpb.Subdisk) {
			used[string(s.Disk)] = append(used[string(s.Disk)], run{s.Offset, s.Length})
		})
	}
	eachIdle(g, func(_ *recordpb.Shifting, s *recordpb.Subdisk) {
		used[string(s.GetDisk())] = append(used[string(s.GetDisk())], run{s.GetOffset(), s.GetLength()})
	})
	s := &space{}
	for _, r := range g.Disks {
		d := &disk{record: r}
		if !r.Removed {
			d.free = gaps(roundUp(r.PublicOffset, Unit), (r.PublicOffset+r.PublicLength)/Unit*Unit-kept, used[d.id()])
		}
		s.disks = append(s.disks, d)
	}
	return s
}

// gaps between what is used from begin to end.
func gaps(begin, end int64, used []run) []run {
	slices.SortFunc(used, func(a, b run) int { return cmp.Compare(a.offset, b.offset) })
	var free []run
	for _, u := range used {
		if u.offset > begin {
			free = append(free, run{begin, u.offset - begin})
		}
		begin = max(begin, roundUp(u.offset+u.length, Unit))
	}
	if end > begin {
		free = append(free, run{begin, end - begin})
	}
	return free
}

// take length bytes of a disk: the shortest run that has them, or the first part of the longest.
// What it returns may be shorter than asked for; nil: nothing is free.
func (s *space) take(d *disk, length int64) *recordpb.Subdisk {
	best := -1
	for i, r := range d.free {
		if best < 0 {
			best = i
			continue
		}
		b := d.free[best]
		if r.length >= length && (b.length < length || r.length < b.length) || b.length < length && r.length > b.length {
			best = i
		}
	}
	if best < 0 {
		return nil
	}
	return s.cut(d, best, min(length, d.free[best].length))
}

// extend takes length bytes right behind sd, if they are free.
func (s *space) extend(sd *recordpb.Subdisk, length int64) bool {
	for _, d := range s.disks {
		if d.id() != string(sd.Disk) {
			continue
		}
		for i, r := range d.free {
			if r.offset == sd.Offset+sd.Length && r.length >= length {
				s.cut(d, i, length)
				sd.Length += length
				return true
			}
		}
	}
	return false
}

func (s *space) cut(d *disk, i int, length int64) *recordpb.Subdisk {
	s.taken = append(s.taken, taking{d, d.free})
	r := d.free[i]
	d.free = slices.Clone(d.free)
	if rest := (run{r.offset + length, r.length - length}); rest.length > 0 {
		d.free[i] = rest
	} else {
		d.free = slices.Delete(d.free, i, i+1)
	}
	return &recordpb.Subdisk{Disk: d.record.Id, Offset: r.offset, Length: length}
}

// undo everything taken since len(s.taken) was mark.
func (s *space) undo(mark int) {
	for i := len(s.taken) - 1; i >= mark; i-- {
		s.taken[i].d.free = s.taken[i].before
	}
	s.taken = s.taken[:mark]
}

// walk visits all subdisks of a volume, those below layered ones, of maps and of checksums included.
func walk(v *recordpb.Volume, visit func(*recordpb.Subdisk)) {
	for _, p := range v.Plexes {
		walkPlex(p, visit)
	}
	if to := v.GetRelayout().GetTo(); to != nil {
		walk(to, visit)
	}
}

func walkPlex(p *recordpb.Plex, visit func(*recordpb.Subdisk)) {
	each(p.GetSums().GetSubdisks(), visit)
	each(p.GetMap().GetSubdisks(), visit)
	for _, c := range p.Columns {
		for _, piece := range c.Pieces {
			if v := piece.GetVolume(); v != nil {
				walk(v, visit)
			} else if s := piece.GetSubdisk(); s != nil {
				visit(s)
			}
		}
	}
}

func each(subdisks []*recordpb.Subdisk, visit func(*recordpb.Subdisk)) {
	for _, s := range subdisks {
		visit(s)
	}
}

// UsesDisk says whether a volume has anything on a disk.
func UsesDisk(v *recordpb.Volume, disk []byte) bool {
	found := false
	walk(v, func(s *recordpb.Subdisk) { found = found || string(s.Disk) == string(disk) })
	return found
}

// Free bytes of each disk of a group for new volumes, by the disk's name.
func Free(g *recordpb.Group) map[string]int64 {
	free := map[string]int64{}
	for _, d := range newSpace(g).disks {
		free[d.record.Name] = d.total()
	}
	return free
}

func nameOf(g *recordpb.Group, id []byte) string {
	for _, d := range g.Disks {
		if string(d.Id) == string(id) {
			return d.Name
		}
	}
	return hex.EncodeToString(id)
}

// A Use is a run of a disk's public region.
type Use struct {
	Offset, Length int64
	// Volume or part of one; empty: free.
	Volume string
	Plex   uint32
	Kind   string // "data", "checksums", "map", or "move": the other place of a shift
}

// Uses of a disk, in order and without gaps.
func Uses(g *recordpb.Group, d *recordpb.Disk) []Use {
	var used []Use
	add := func(v *recordpb.Volume, p *recordpb.Plex, kind string) func(*recordpb.Subdisk) {
		return func(s *recordpb.Subdisk) {
			if string(s.Disk) == string(d.Id) {
				used = append(used, Use{s.Offset, s.Length, v.Name, p.Number, kind})
			}
		}
	}
	for _, v := range g.Volumes {
		for _, part := range Parts(v) {
			for _, p := range part.Plexes {
				for _, c := range p.Columns {
					for _, piece := range c.Pieces {
						add(part, p, "data")(piece.GetSubdisk())
					}
				}
				each(p.GetSums().GetSubdisks(), add(part, p, "checksums"))
				each(p.GetMap().GetSubdisks(), add(part, p, "map"))
			}
		}
	}
	eachIdle(g, func(s *recordpb.Shifting, place *recordpb.Subdisk) {
		if v := ByID(g, s.Volume); v != nil && !Void(g, s) {
			add(v, &recordpb.Plex{}, "move")(place)
		}
	})
	slices.SortFunc(used, func(a, b Use) int { return cmp.Compare(a.Offset, b.Offset) })
	var all []Use
	at, end := d.PublicOffset, d.PublicOffset+d.PublicLength
	for _, u := range append(used, Use{Offset: end}) {
		if u.Offset > at {
			all = append(all, Use{Offset: at, Length: u.Offset - at})
		}
		if u.Length > 0 {
			all = append(all, u)
		}
		at = u.Offset + u.Length
	}
	return all
}
