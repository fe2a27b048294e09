package target

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// foundMap is what stands in the map of a plex: an image with its log in the
// active plane, or why there is none.
type foundMap struct {
	plex  *plex
	image *image
	err   error
}

// readMaps of some plexes, one after the other. What can't be read is no error:
// other plexes may have it.
func (m *mirror) readMaps(of []*plex, found []foundMap, done func([]foundMap, error)) {
	if len(of) == 0 {
		done(found, nil)
		return
	}
	used := func(all []byte) int { return mapUsed(all, m.id) }
	a := &areaReader{plex: of[0], from: of[0].maps, used: used, done: func(all []byte, err error) {
		f := foundMap{plex: of[0], err: err}
		if err == nil {
			f.image, f.err = parseMap(all, m.id)
		}
		if f.err != nil && !errors.Is(f.err, errForeign) && !errors.Is(f.err, errDamaged) && err == nil {
			done(nil, f.err) // a newer version: not to be touched
			return
		}
		m.readMaps(of[1:], append(found, f), done)
	}}
	a.next()
}

// mapUsed is how many bytes of a map's area hold something, as far as its beginning tells.
func mapUsed(all []byte, mirror ID) (end int) {
	for slot := range uint64(2) {
		im := &image{seq: slot}
		head := int(im.place(0))
		end = max(end, head+page)
		if head+page > len(all) {
			continue
		}
		if n, err := im.head(all[head:head+page], mirror, slot); err == nil {
			end = max(end, int(im.place(n-1)/page+1)*page)
		}
	}
	return end
}

// areaReader reads the used part of an area piece by piece. Most of it is unused, and an import reads hundreds.
type areaReader struct {
	block.Request
	plex  *plex
	until time.Duration
	from  block.Device
	all   []byte
	// used is how many bytes are needed, by those that were read.
	used func(all []byte) int
	done func([]byte, error)
}

func (a *areaReader) left() int { return min(a.used(a.all), int(a.from.Info().Size)) - len(a.all) }

func (a *areaReader) next() {
	m := a.plex.mirror
	if a.plex.state != tablepb.PlexState_PLEX_STATE_ACTIVE { // the volume is held, and can do without this plex
		a.until, a.Until = m.deadline(), &a.until
	}
	if a.Data == nil {
		a.Data = m.core.Loop.Alloc(imageChunk)
	}
	left := a.left()
	a.all = slices.Grow(a.all, left)
	n := min(left, imageChunk)
	a.Op = block.Read
	a.Offset = int64(len(a.all))
	a.Length = int64(n)
	a.Owner = a
	a.Data = a.Data[:n]
	m.core.busy++
	a.from.Submit(&a.Request)
}

func (a *areaReader) Completed(*block.Request) {
	core := a.plex.mirror.core
	defer core.release()
	a.all = append(a.all, a.Data...)
	if a.Err == nil && a.left() > 0 {
		a.next()
		return
	}
	core.Loop.Free(a.Data[:imageChunk])
	a.done(a.all, a.Err)
}

// parseMap of a mirror. The image that counts is the last whole one, with what was
// logged since.
func parseMap(all []byte, mirror ID) (*image, error) {
	var best *image
	why := errForeign
	for slot := uint64(0); slot < 2; slot++ {
		im, err := parseImage(all, mirror, slot)
		switch {
		case err == nil && (best == nil || im.seq > best.seq):
			best = im
		case err != nil && !errors.Is(err, errForeign):
			if !errors.Is(err, errDamaged) {
				return nil, err
			}
			why = err
		}
	}
	if best == nil {
		return nil, why
	}
	active := newBitmap(best.regions)
	active.or(best.planes[planeActive])
	var l logged
	for place := range 2 * logSegments {
		if l.decode(all[place*page:], mirror, place) != nil {
			continue // torn: nothing relies on it
		}
		if l.seq > best.seq {
			return nil, errDamaged // the image that it adds to was there
		}
		if l.seq < best.seq {
			continue
		}
		for _, r := range l.regions {
			if int64(r) >= best.regions {
				return nil, errDamaged
			}
			active.set(int64(r))
		}
		for i := range best.had { // nothing is logged before all that were to get the image have it
			if best.written&(1<<i) != 0 {
				best.had[i] = best.seq
			}
		}
	}
	best.planes[planeActive] = active
	return best, nil
}

func parseImage(all []byte, mirror ID, slot uint64) (*image, error) {
	im := &image{seq: slot}
	at := im.place(0)
	if at+page > int64(len(all)) {
		return nil, errForeign
	}
	n, err := im.head(all[at:at+page], mirror, slot)
	if err != nil {
		return nil, err
	}
	if end := im.place(n - 1); end >= int64(len(all)) {
		return nil, errDamaged
	}
	stream := make([]byte, 0, n)
	for at := int64(0); at < n; at += imageChunk {
		from := im.place(at)
		stream = append(stream, all[from:from+min(imageChunk, n-at)]...)
	}
	return im, im.body(stream)
}

// readJournals of the checksums of plexes that come into service and have all of them. Each goes with the pages beside
// it.
func (m *mirror) readJournals(of []*plex, done func()) {
	if len(of) > 0 {
		m.sums.compareAgain()
	}
	first := uint32(0) // plexes that say what the first one does
	var said []sumEntry
	var from func(i int)
	from = func(i int) {
		for i < len(of) && !(of[i].inService() && (m.summed&(1<<of[i].number) != 0 || m.sums.unsure)) {
			i++
		}
		if i == len(of) {
			done()
			return
		}
		var entries []sumEntry
		epoch := uint64(0)
		place := 0
		more := true
		decode := func(all []byte) (used int) {
			for ; more && place < len(all)/page; place++ {
				entries, more = decodeJournal(all[place*page:], m.id, &epoch, place, entries)
			}
			if !more {
				return len(all)
			}
			return min(max(2*page, 4*len(all)), sumsJournal)
		}
		a := &areaReader{plex: of[i], from: of[i].sums, used: decode, done: func(_ []byte, err error) {
			bit := uint32(1) << of[i].number
			if err != nil {
				m.summed &^= bit // what its pages lack is not known
				m.sums.unread |= bit
				from(i + 1)
				return
			}
			m.sums.journal.epoch = max(m.sums.journal.epoch, epoch)
			switch {
			case first == 0:
				first, said = bit, entries
				m.sums.replay(bit, entries)
			case slices.Equal(entries, said):
				m.sums.repeat(bit, first)
			default:
				m.sums.replay(bit, entries)
			}
			from(i + 1)
		}}
		a.next()
	}
	from(0)
}
