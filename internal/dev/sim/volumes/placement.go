package volumes

import (
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// One path has all of a simulated node, where iod has one for each loop. That is the same as long as vold never asks
// for something that joins two loops. So iod's own placement runs beside the path, with a loop for each group.
type loops struct {
	placement *datapath.Placement
	count     int
	// of has the loop of each disk and volume that was asked for.
	of map[target.ID]int
}

// mostLoops is more than a simulation has groups.
const mostLoops = 64

func (d *iod) makeRoomFor(items []datapath.Item) {
	l := &d.loops
	if l.placement == nil {
		l.placement, l.of = datapath.NewPlacement(mostLoops), map[target.ID]int{}
	}
	for loop := range l.count {
		l.placement.Keep(loop, func(id target.ID) bool { return d.path.Has(id) && l.of[id] == loop })
	}
	for l.count == 0 || l.placement.Crowded(items) {
		l.placement.AddLoop()
		l.count++
	}
}

// placeDisk that is about to be opened.
func (d *iod) placeDisk(asked *iodpb.Disk, onlyShared bool) {
	item := datapath.DiskItem(asked)
	item.Stays = onlyShared
	if item.Group == (target.ID{}) {
		d.w.m.Fail("P9", "%s opens %s for no group", d.name, asked.Path)
	}
	d.makeRoomFor([]datapath.Item{item})
	loop := d.loops.placement.Place(item)
	if v := d.path.User(item.ID); v != nil && d.loops.of[v.ID] != loop {
		d.w.m.Fail("P9", "%s moves %s to another loop than its volume %s", d.name, asked.Path, v.Name())
	}
	d.loops.of[item.ID] = loop
	if asked.Way == nil {
		return
	}
	if served := target.ID(asked.Way.Volume); d.path.Has(served) && d.loops.of[served] != loop {
		d.w.m.Fail("P9", "%s looks for %s on another loop than has it", d.name, asked.Path)
	}
}

// placeVolumes that are about to be prepared.
func (d *iod) placeVolumes(q *iodpb.PrepareRequest) {
	items := datapath.VolumeItems(q)
	d.makeRoomFor(items)
	loop, err := d.loops.placement.PlaceVolumes(items)
	if err != nil {
		d.w.m.Fail("P9", "%s: %v", d.name, err)
	}
	for i, t := range q.Tables {
		d.loops.of[items[i].ID] = loop
		for id := range d.path.Disks {
			if datapath.Names(t, id) && d.loops.of[id] != loop {
				d.w.m.Fail("P9", "%s gives volume %s another loop than one of its disks", d.name, t.Name)
				return
			}
		}
	}
}
