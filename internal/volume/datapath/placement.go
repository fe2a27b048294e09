package datapath

import (
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// Placement decides which loop of a node has a disk or a volume. Each loop runs its own [Path], and paths know nothing
// of each other. So all that a disk group has here must be on one loop. Loops are known by their numbers, from 0 on.
//
// The zero ID stands for no group. A vold of an older release names none.
type Placement struct {
	most int
	// loops say for each of their disks and volumes which group it belongs to.
	loops []map[target.ID]target.ID
}

// An Item is a disk or a volume that needs a loop.
type Item struct {
	ID, Group target.ID
	// Stays: it is not used here now, so it needs no move to the loop of its group.
	Stays bool
}

// NewPlacement may get so many loops. It needs its first one before anything is placed.
func NewPlacement(most int) *Placement { return &Placement{most: most} }

// AddLoop notes that another loop has started.
func (p *Placement) AddLoop() { p.loops = append(p.loops, map[target.ID]target.ID{}) }

// Limit the loops to those that run: the machine has refused another one.
func (p *Placement) Limit() { p.most = len(p.loops) }

// Keep the items that a loop still has, and forget its others.
func (p *Placement) Keep(loop int, has func(target.ID) bool) {
	maps.DeleteFunc(p.loops[loop], func(id, _ target.ID) bool { return !has(id) })
}

// Crowded says whether some groups would have to share a loop, although another one may start.
func (p *Placement) Crowded(items []Item) bool {
	if len(p.loops) >= p.most {
		return false
	}
	homeless := map[target.ID]bool{}
	for _, item := range items {
		if _, found := p.home(item); !found {
			homeless[item.Group] = true
		}
	}
	empty := 0
	for _, loop := range p.loops {
		if len(loop) == 0 {
			empty++
		}
	}
	return len(homeless) > empty
}

// Place an item, and return its loop. Another loop may have it, too, and must then give it up.
func (p *Placement) Place(item Item) int {
	loop, found := p.home(item)
	if !found {
		loop = p.emptiest()
	}
	// An item that stays is no reason for its group to come there: the group may have another loop.
	if _, known := p.loops[loop][item.ID]; !known || item.moves() {
		p.loops[loop][item.ID] = item.Group
	}
	return loop
}

func (i Item) moves() bool { return !i.Stays && i.Group != target.ID{} }

// home returns the loop that an item must have. False: any loop will do.
func (p *Placement) home(item Item) (loop int, found bool) {
	own, isPlaced := p.loopWith(item.ID)
	if isPlaced && !item.moves() {
		return own, true
	}
	if item.Group == (target.ID{}) {
		return 0, true
	}
	if loop, found := p.loopOfGroup(item.Group); found {
		return loop, true
	}
	if isPlaced {
		return own, true
	}
	// What has no group may belong to this one, and may be in use.
	return p.loopOfGroup(target.ID{})
}

func (p *Placement) loopWith(id target.ID) (loop int, found bool) {
	for loop, items := range p.loops {
		if _, found := items[id]; found {
			return loop, true
		}
	}
	return 0, false
}

func (p *Placement) loopOfGroup(group target.ID) (loop int, found bool) {
	for loop, items := range p.loops {
		for _, other := range items {
			if other == group {
				return loop, true
			}
		}
	}
	return 0, false
}

// emptiest returns the first of the loops with the fewest groups.
func (p *Placement) emptiest() (best int) {
	fewest := -1
	for loop, items := range p.loops {
		groups := map[target.ID]bool{}
		for _, group := range items {
			groups[group] = true
		}
		if fewest < 0 || len(groups) < fewest {
			best, fewest = loop, len(groups)
		}
	}
	return best
}

// PlaceVolumes that get their tables together, and return their loop. A volume never moves, so it fails if one of them
// is still on another loop.
func (p *Placement) PlaceVolumes(volumes []Item) (int, error) {
	if len(volumes) == 0 {
		return 0, nil
	}
	isPlaced := func(v Item) bool { _, found := p.loopWith(v.ID); return found }
	leader := volumes[max(slices.IndexFunc(volumes, isPlaced), 0)]
	loop := p.Place(leader)
	for _, v := range volumes {
		for other, items := range p.loops {
			if _, has := items[v.ID]; has && other != loop {
				return 0, refuse(Busy, "volume %v is still served for another disk group: try again", v.ID)
			}
		}
		p.loops[loop][v.ID] = p.loops[loop][leader.ID]
	}
	return loop, nil
}

// DiskItem is a disk that is asked for.
func DiskItem(asked *iodpb.Disk) Item {
	return Item{ID: idOrZero(asked.Id), Group: idOrZero(asked.Group)}
}

// VolumeItems are the volumes that are asked for.
func VolumeItems(q *iodpb.PrepareRequest) (items []Item) {
	for _, t := range q.Tables {
		items = append(items, Item{ID: idOrZero(t.GetVolume()), Group: idOrZero(q.Group)})
	}
	return items
}

// idOrZero leaves it to the path to refuse a malformed identity.
func idOrZero(b []byte) target.ID {
	id, _ := IDOf(b)
	return id
}
