package datapath

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// openPatience with disks that say nothing at all: who asks for several must not wait for those.
const openPatience = DiskPatience + time.Second

// OpenAll disks, and wait for them for a while. What is late goes on: who asks again may find the disk open.
func (p *Path) OpenAll(asked []*iodpb.Disk, done func([]*iodpb.DiskState)) {
	states, left := make([]*iodpb.DiskState, len(asked)), len(asked)+1
	limit := &block.Timer{}
	limit.Fire = func() {
		left = 0
		p.Loop.Stop(limit)
		done(slices.Clone(states))
	}
	answered := func() {
		if left--; left == 0 {
			limit.Fire()
		}
	}
	p.Loop.Set(limit, p.Loop.Now()+openPatience)
	for i, a := range asked {
		states[i] = &iodpb.DiskState{Id: a.Id, Path: a.Path, Error: a.Path + " does not answer"}
		p.Open(a, func(disk Disk, err error) {
			if err == nil {
				states[i] = diskState(target.ID(a.Id), disk)
			} else {
				states[i] = &iodpb.DiskState{Id: a.Id, Path: a.Path, Error: err.Error()}
				states[i].ErrorTags = errtag.Of(err).Wire()
			}
			answered()
		})
	}
	answered()
}

// Share disks of this machine with other nodes: these, and no more. One that has gone is opened anew.
func (p *Path) Share(asked []*iodpb.Disk, done func(error)) {
	p.OpenAll(ForNoImport(asked), func(states []*iodpb.DiskState) {
		p.ShareOpen(states)
		done(Unopened(states))
	})
}

// ForNoImport returns disks as they are opened for other nodes.
func ForNoImport(asked []*iodpb.Disk) (own []*iodpb.Disk) {
	for _, a := range asked {
		own = append(own, &iodpb.Disk{Id: a.Id, Path: a.Path, Paths: a.Paths})
	}
	return own
}

// ShareOpen shares those of the disks that are open on this path, and no others.
func (p *Path) ShareOpen(states []*iodpb.DiskState) {
	p.shared = nil
	for _, s := range states {
		if s.Error != "" {
			continue
		}
		if disk := OwnOf(p.Disks[target.ID(s.Id)]); disk != nil {
			disk.Share()
			p.shared = append(p.shared, target.ID(s.Id))
		}
	}
}

// Unopened returns why some disks can't be shared.
func Unopened(states []*iodpb.DiskState) error {
	var faults []error
	for _, s := range states {
		if s.Error != "" {
			faults = append(faults, refuse(Busy, "%s", s.Error))
		}
	}
	return errors.Join(faults...)
}

// Unshare disks that no volume uses here, and puts other nodes out. The next Close then frees the devices.
func (p *Path) Unshare(ids [][]byte) {
	for _, b := range ids {
		id, err := IDOf(b)
		if err != nil || !Shared(p.Disks[id]) || p.User(id) != nil {
			continue // Close says why
		}
		own := OwnOf(p.Disks[id])
		own.Leave()
		own.gate.Keep(func(string) bool { return false })
		own.unshared = true
		p.shared = slices.DeleteFunc(p.shared, func(other target.ID) bool { return other == id })
	}
}

// SharedDisks are those that other nodes may use.
func (p *Path) SharedDisks() (list []*remote.Shared) {
	for _, id := range p.shared {
		if own := OwnOf(p.Disks[id]); own != nil && own.gate != nil {
			list = append(list, &remote.Shared{
				ID: id, Path: own.Path(), Device: own.forScans(), Gate: own.gate, Returned: own.Returned,
			})
		}
	}
	return list
}
