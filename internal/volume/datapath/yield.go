package datapath

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// A disk moves to the path of another loop when it joins a disk group that runs there. It is closed here and opened
// there. For other nodes that is like a restart of iod.

// Has says whether the path has a volume or a disk, or is opening or closing that disk.
func (p *Path) Has(id target.ID) bool {
	return p.volumes[id] != nil || p.Disks[id] != nil || p.turns[id] != nil
}

// Yielded is what a disk takes along to another path.
type Yielded struct {
	shared   bool
	returned int
	// last is the import that the gate has let in last.
	last remote.Import
}

// Yield closes what would keep another path from opening a disk: that disk, and a former one on the same device.
// closing is called just before the disk is closed.
func (p *Path) Yield(asked *iodpb.Disk, closing func(), done func(Yielded, error)) {
	id := target.ID(asked.Id)
	p.supersede(id, asked.Path, func(err error) {
		switch {
		case err != nil, p.Disks[id] == nil && p.turns[id] == nil:
			done(Yielded{}, err)
		case len(asked.Group) == 0: // only a group moves a disk, or two paths could wait for each other
			done(Yielded{}, refuse(Busy, "%s is just moving to the loop of its disk group: try again", asked.Path))
		default:
			give := func(y Yielded, err error) {
				p.give(id)
				done(y, err)
			}
			late := func() { done(Yielded{}, refuse(Busy, "%s is still being opened or closed", asked.Path)) }
			p.take(id, func() { p.yield(asked, closing, give) }, late)
		}
	})
}

func (p *Path) yield(asked *iodpb.Disk, closing func(), done func(Yielded, error)) {
	id := target.ID(asked.Id)
	disk := p.Disks[id]
	if disk == nil {
		done(Yielded{}, nil)
		return
	}
	if v := p.User(id); v != nil {
		done(Yielded{}, refuse(Busy, "%s is still used by volume %s", asked.Path, v.Name()))
		return
	}
	// The gate may know of a later import than the header does. Then that one keeps the disk.
	if err := Enter(disk, asked); err != nil {
		done(Yielded{}, err)
		return
	}
	y := Yielded{shared: slices.Contains(p.shared, id)}
	if own := OwnOf(disk); own != nil {
		y.returned = own.Returned
		if own.gate != nil {
			y.last = own.gate.Last()
		}
		if own.Gone() {
			y.returned++
		}
	}
	closing()
	p.shut([]target.ID{id}, func(waits map[target.ID]string) {
		if len(waits) > 0 {
			done(y, refuse(Busy, "%s still has requests that it does not answer", asked.Path))
			return
		}
		done(y, nil)
	})
}

// Inherit what another path has yielded with a disk. It is called just before the result of OpenDisk.
func (p *Path) Inherit(id target.ID, disk Disk, y Yielded) {
	own := OwnOf(disk)
	if own == nil || !y.shared {
		return
	}
	own.Returned = y.returned
	if y.last.Epoch >= own.last.Epoch { // another node may have its own cable, and may have written the header
		own.last = y.last
	}
	own.Share()
	if !slices.Contains(p.shared, id) {
		p.shared = append(p.shared, id)
	}
}
