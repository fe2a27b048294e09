package datapath

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// DiskPatience with whoever opens or closes a disk: with the last writes of a predecessor, too.
const DiskPatience = 10 * time.Second

// OpenDisk opens the device that is asked for, and looks whether it is the disk that was meant. It may take for ever:
// P7. done is called within the loop, and not before OpenDisk has returned.
type OpenDisk func(asked *iodpb.Disk, done func(Disk, error))

// turn of whoever opens or closes a disk: one at a time.
type turn struct {
	waiting []*waiting
	revoked bool // since it was taken
}

type waiting struct {
	begin func()
	limit block.Timer
}

// take the turn of a disk. late is called instead of begin if it does not come in time.
func (p *Path) take(id target.ID, begin, late func()) {
	t := p.turns[id]
	if t == nil { // nobody has it
		p.turns[id] = &turn{}
		begin()
		return
	}
	w := &waiting{begin: begin}
	w.limit.Fire = func() {
		t.waiting = slices.DeleteFunc(t.waiting, func(x *waiting) bool { return x == w })
		late()
	}
	p.Loop.Set(&w.limit, p.Loop.Now()+DiskPatience)
	t.waiting = append(t.waiting, w)
}

// give the turn of a disk to who waits for it.
func (p *Path) give(id target.ID) {
	t := p.turns[id]
	if len(t.waiting) == 0 {
		delete(p.turns, id)
		return
	}
	w := t.waiting[0]
	t.waiting, t.revoked = t.waiting[1:], false
	p.Loop.Stop(&w.limit)
	w.begin()
}

// Open a disk for who asks, or turn to another way. A disk that says nothing has its turn until it does: whoever asks
// again is told that, or finds it open.
func (p *Path) Open(asked *iodpb.Disk, done func(Disk, error)) {
	id, err := IDOf(asked.Id)
	if err != nil {
		done(nil, err)
		return
	}
	p.take(id, func() {
		p.open(id, asked, func(disk Disk, err error) {
			p.give(id)
			done(disk, err)
		})
	}, func() { done(nil, fmt.Errorf("%s is still being opened or closed: it does not answer", asked.Path)) })
}

func (p *Path) open(id target.ID, asked *iodpb.Disk, done func(Disk, error)) {
	old := p.Disks[id]
	switch {
	case asked.Way != nil:
		done(p.follow(id, asked))
		return
	case old != nil && !old.Gone():
		if own := OwnOf(old); own != nil && own.Info().Size < asked.Size { // it has grown while another node had it
			own.measure()
		}
		p.holeMaps.Reread(old)
		done(old, Enter(old, asked))
		return
	}
	p.supersede(id, asked.Path, func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		p.OpenDisk(asked, func(disk Disk, err error) {
			if err == nil {
				if err = Enter(disk, asked); err == nil && p.turns[id].revoked {
					disk.Revoke()
					err = refuse(Impossible, "%s was given to another host while it was being opened", asked.Path)
				}
				if err != nil {
					disk.Close(func() {})
				}
			}
			if err != nil {
				done(nil, err)
				return
			}
			if old != nil {
				p.Note("a disk is back, as another device", "disk", id, "path", disk.Path(), "before", old.Path())
			}
			p.replace(id, disk)
			p.watchGone()
			done(disk, nil)
		})
	})
}

// follow a volume: on the way that is asked for, from now on.
func (p *Path) follow(id target.ID, asked *iodpb.Disk) (Disk, error) {
	if f, ok := p.Disks[id].(*Followed); ok {
		return f, f.Turn(asked)
	}
	if p.Disks[id] != nil {
		return nil, refuse(Invalid, "%v is a disk", id)
	}
	f, err := Follow(p.Loop, asked, p.openWay)
	if err != nil {
		return nil, err
	}
	p.Disks[id] = f
	return f, nil
}

// replace a disk by the device that it is now. The old one stays until nobody uses it.
func (p *Path) replace(id target.ID, disk Disk) {
	old := p.Disks[id]
	if p.Disks[id] = disk; old != nil {
		was, is := OwnOf(old), OwnOf(disk)
		if was != nil {
			was.replaced = true
		}
		if was != nil && is != nil && was.gate != nil {
			is.Returned = was.Returned + 1
			if is.Share(); p.Returned != nil {
				p.Returned(was.gate)
			}
		}
		p.replaced = append(p.replaced, old)
		p.renew(old, p.All())
	}
}

// supersede what was open by the same path as a disk is now: the device was prepared anew, or has another name. What
// nobody uses is closed, as its lock is in the way.
func (p *Path) supersede(id target.ID, path string, done func(error)) {
	var gone []target.ID
	for other, disk := range p.Disks {
		own := OwnOf(disk)
		if own == nil || other == id || own.Path() != path || own.gate != nil && own.gate.Users() > 0 ||
			p.User(other) != nil {
			continue
		}
		if !slices.ContainsFunc(p.All(), func(v *Volume) bool { return v.Uses(disk) }) {
			gone = append(gone, other)
		}
	}
	p.shut(gone, func(waits map[target.ID]string) {
		if len(waits) > 0 {
			done(fmt.Errorf("%s: requests to its previous disk have not ended", path))
			return
		}
		done(nil)
	})
}

// shut disks, and wait until nothing of them is on its way. done gets the paths of those that do not answer in time.
func (p *Path) shut(ids []target.ID, done func(waits map[target.ID]string)) {
	waits := map[target.ID]string{}
	for _, id := range ids {
		waits[id] = p.Disks[id].Path()
	}
	limit := &block.Timer{}
	over := false
	tell := func() {
		if !over {
			over = true
			p.Loop.Stop(limit)
			done(waits)
		}
	}
	if len(waits) == 0 {
		tell()
		return
	}
	limit.Fire = tell
	p.Loop.Set(limit, p.Loop.Now()+DiskPatience)
	for _, id := range ids {
		disk := p.Disks[id]
		delete(p.Disks, id)
		p.holeMaps.Drop(disk)
		disk.Close(func() {
			if delete(waits, id); len(waits) == 0 {
				tell()
			}
		})
	}
}

// Close disks that no volume uses. Those that other nodes may use stay open for them.
func (p *Path) Close(all [][]byte, done func(error)) {
	var ids []target.ID
	for _, b := range all {
		id, err := IDOf(b)
		if err != nil {
			done(err)
			return
		}
		ids = append(ids, id)
	}
	slices.SortFunc(ids, compare) // turns are taken in one order
	ids = slices.Compact(ids)
	var next func(i int)
	end := func(taken int, err error) {
		for _, id := range ids[:taken] {
			p.give(id)
		}
		done(err)
	}
	next = func(i int) {
		if i == len(ids) {
			p.release(ids, func(err error) { end(i, err) })
			return
		}
		p.take(ids[i], func() { next(i + 1) }, func() {
			end(i, refuse(Busy, "disk %v is still being opened or closed: it does not answer", ids[i]))
		})
	}
	next(0)
}

func (p *Path) release(ids []target.ID, done func(error)) {
	var close []target.ID
	for _, id := range ids {
		if v := p.User(id); v != nil {
			done(refuse(Impossible, "disk %v is used by volume %s", id, v.Name()))
			return
		}
	}
	for _, id := range ids {
		switch disk := p.Disks[id]; {
		case disk == nil:
		case Shared(disk):
			OwnOf(disk).Leave() // others may use it
		default:
			close = append(close, id)
		}
	}
	p.shut(close, func(waits map[target.ID]string) {
		for _, id := range close {
			if path := waits[id]; path != "" {
				done(refuse(Busy, "disk %v (%s) still has requests that it does not answer: it is free when they end",
					id, path))
				return
			}
		}
		done(nil)
	})
}
