package target

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// What happens in the simulation while nothing serves the volume: tables change, numbers of plexes are used again, and
// disks come back old.

const (
	// wide mirrors have three pages of checksums. Users have a part of each, one of them over the end of a page.
	wide       = 2*sumsPerPage*page + wideBlocks*simBlock
	wideBlocks = simBlocks / 3
)

// offset of a user's block in the mirror.
func (w *world) offset(b int) int64 {
	if w.size != wide {
		return int64(b) * simBlock
	}
	return []int64{0, sumsPerPage*page - wideBlocks/2*simBlock,
		2 * sumsPerPage * page}[b/wideBlocks] + int64(b%wideBlocks)*simBlock
}

type areas struct{ maps, sums, end int64 }

// areas of each disk behind the data.
func (w *world) areas() areas {
	maps := (8192+w.size)&^0xffff + 0x10000
	sums := maps + MapLength(w.size, simRegion)
	return areas{maps, sums, sums + SumsLength(w.size)}
}

func (w *world) mapOn(disk []byte) (*image, error) {
	a := w.areas()
	return parseMap(disk[a.maps:a.sums], ID(w.table.Root.GetMirror().Id))
}

// marked: the regions of a user's write are dirty in all maps in force before any disk has it (M3).
func (w *world) marked(r *block.Request) {
	leg, ok := r.Owner.(*writeLeg)
	if !ok {
		return
	}
	for _, p := range leg.w.m.plexes {
		if !p.active() {
			continue
		}
		im, err := w.mapOn(w.disks[p.number].Bytes())
		if err != nil {
			continue // then everything may differ
		}
		for region := (r.Offset - 8192) / simRegion; region <= (r.End()-8192-1)/simRegion; region++ {
			if !im.planes[planeActive].has(region) {
				w.fail("region %d is written, and the map of plex %d does not say so", region, p.number)
			}
		}
	}
}

// oldDisk is a copy that somebody has made of a disk.
type oldDisk struct {
	disk int
	all  []byte
}

func (w *world) save(disk int) {
	if w.history == nil && len(w.old) < 4 {
		w.say("a copy is made of disk %c", 'a'+disk)
		w.old = append(w.old, oldDisk{disk, w.disks[disk].Save()})
	}
}

// only: nothing else has what the disk of this plex has, and that is what this world is about.
func (w *world) only(i int) bool {
	if !w.last || w.history != nil || w.volume == nil || len(w.volume.mirrors) == 0 || w.preparing {
		return false
	}
	for _, p := range w.volume.mirrors[0].plexes {
		if p.inService() != (int(p.number) == i) {
			return false
		}
	}
	return true
}

// whole plexes as the process knows them that ends now.
func (w *world) whole() (all []int) {
	if w.preparing || w.volume.next != nil || w.volume.table == nil {
		return nil
	}
	for _, p := range w.volume.mirrors[0].plexes {
		if p.whole() && p.openFlushFailures == 0 {
			all = append(all, int(p.number))
		}
	}
	return all
}

// meanwhile nobody serves the volume. One plex that was whole stays as it is.
func (w *world) meanwhile(whole []int) {
	if len(whole) == 0 || w.history != nil {
		return
	}
	keep := whole[w.rand.IntN(len(whole))]
	for b := range simBlocks { // what nobody has written is whatever a disk has, and it may be another disk
		if w.volume.mirrors[0].unwritten.has(w.offset(b) / simRegion) {
			w.model.blocks[b] = history{{wild: true, ended: 1, ok: true, fua: true, media: true}}
		}
	}
	for i := range w.disks {
		if i == keep {
			continue
		}
		w.putBack(i, keep)
		if w.rand.IntN(4) > 0 {
			continue
		}
		p := w.table.Root.GetMirror().Plexes[i]
		state, why := tablepb.PlexState_PLEX_STATE_DETACHED, "away"
		switch w.rand.IntN(4) {
		case 0:
			if p.State == tablepb.PlexState_PLEX_STATE_DETACHED {
				state, why = tablepb.PlexState_PLEX_STATE_RETURNING, "returning"
			}
		case 1:
			state, why = tablepb.PlexState_PLEX_STATE_NEW, "new"
		case 2: // it was new, and its disk was away then
			why = "reused"
		}
		w.seen["start."+why]++
		w.say("plex %d: %s at the next start", i, why)
		w.table = w.with(map[int]tablepb.PlexState{i: state})
		if why == "reused" {
			w.table.Root.GetMirror().Plexes[i].Begun = w.table.Generation
			if w.rand.IntN(2) == 0 {
				w.table.Root.GetMirror().Plexes[i].State = tablepb.PlexState_PLEX_STATE_RETURNING
			}
		}
		if (why == "reused" || why == "new") && w.rand.IntN(2) == 0 {
			w.disks[i].Garbage()
		}
	}
}

// putBack an old copy of a disk, if the map of a plex that was whole can tell.
func (w *world) putBack(disk, keep int) {
	i := slices.IndexFunc(w.old, func(o oldDisk) bool { return o.disk == disk })
	if i < 0 || w.rand.IntN(3) > 0 {
		return
	}
	old := w.old[i]
	w.old = slices.Delete(w.old, i, i+1)
	knows, err := w.mapOn(w.disks[keep].Bytes())
	if err != nil {
		return
	}
	had := uint64(0)
	if im, err := w.mapOn(old.all); err == nil {
		had = im.seq
	}
	if knows.had[disk] > had {
		w.seen["start.old"]++
		w.say("disk %c is put back from an old copy", 'a'+disk)
		w.disks[disk].PutBack(old.all)
		w.trouble[keep] = trouble{} // or its map can't be read, and nobody knows
		w.oldActive = append(w.oldActive, disk)
	}
}

// noteOldDisks that a new table no longer calls ACTIVE.
func (w *world) noteOldDisks() {
	plexes := w.table.Root.GetMirror().Plexes
	w.oldActive = slices.DeleteFunc(w.oldActive, func(disk int) bool { return plexes[disk].State != active })
}

// keepWitnesses lets all maps be read at a start while the table still calls an old disk ACTIVE. Without the others, no
// mirror could tell that disk from the last good one.
func (w *world) keepWitnesses() {
	for i := range w.trouble {
		if len(w.oldActive) > 0 {
			w.trouble[i].reads = 0
		}
	}
}

// compareSums of each disk with its own data, and with those of the others.
func (w *world) compareSums() {
	m := w.volume.mirrors[0]
	if m.sums == nil {
		return
	}
	for _, p := range w.table.Root.GetMirror().Plexes {
		for _, b := range wrongSums(w.t, w.disks[p.Number].Bytes(), p, m.id[:], w.size) {
			if !m.unwritten.has(b * page / simRegion) {
				w.fail("block %d of disk %c is not what its own checksum says", b, 'a'+p.Number)
			}
		}
	}
}
