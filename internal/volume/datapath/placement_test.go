package datapath

import (
	"testing"

	"pgregory.net/rapid"

	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

func groupID(n int) target.ID { return target.ID{0: 0x99, 15: byte(n)} }

// place as iod does: it starts the loops that are missing first.
func place(p *Placement, item Item) int {
	for len(p.loops) == 0 || p.Crowded([]Item{item}) {
		p.AddLoop()
	}
	return p.Place(item)
}

func TestGroupsAreSpread(t *testing.T) {
	p := NewPlacement(3)
	for group, want := range []int{0, 1, 2, 0, 1} {
		for disk := range 2 {
			if got := place(p, Item{ID: diskID(2*group + disk), Group: groupID(group)}); got != want {
				t.Errorf("disk %d of group %d has loop %d, want %d", disk, group, got, want)
			}
		}
	}
	p.Keep(1, func(target.ID) bool { return false })
	if got := place(p, Item{ID: diskID(20), Group: groupID(9)}); got != 1 {
		t.Errorf("a new group has loop %d, although 1 is empty", got)
	}
}

// What an older vold has opened may belong to any group, and may be in use.
func TestGroupsOfAnOlderVoldStayTogether(t *testing.T) {
	p := NewPlacement(4)
	place(p, Item{ID: diskID(1)})
	place(p, Item{ID: diskID(2)})
	for _, item := range []Item{{ID: diskID(3), Group: groupID(1)}, {ID: diskID(2), Group: groupID(2)}} {
		if got := place(p, item); got != 0 {
			t.Errorf("%v has loop %d", item, got)
		}
	}
}

func TestVolumeNeverMoves(t *testing.T) {
	p := NewPlacement(2)
	place(p, Item{ID: diskID(1), Group: groupID(1)})
	place(p, Item{ID: diskID(2), Group: groupID(2)})
	for _, group := range []target.ID{groupID(2), {}} {
		volumes := []Item{{ID: volumeID(2), Group: group}, {ID: volumeID(1), Group: group}}
		if loop, err := p.PlaceVolumes(volumes); loop != 1 || err != nil {
			t.Fatalf("for group %v: loop %d, %v", group, loop, err)
		}
	}
	if _, err := p.PlaceVolumes([]Item{{ID: volumeID(1), Group: groupID(1)}}); err == nil {
		t.Error("two loops have one volume")
	}
}

// P9, whatever is opened, shared, moved and closed in which order.
func TestGroupHasOneLoop(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		most := rapid.IntRange(1, 4).Draw(t, "loops")
		p := NewPlacement(most)
		loopOf, usedBy := map[target.ID]int{}, map[target.ID]target.ID{}
		for range 40 {
			disk := diskID(rapid.IntRange(0, 7).Draw(t, "disk"))
			group := groupID(rapid.IntRange(0, 4).Draw(t, "group"))
			switch rapid.SampledFrom([]string{"use", "share", "close"}).Draw(t, "step") {
			case "use":
				loopOf[disk], usedBy[disk] = place(p, Item{ID: disk, Group: group}), group
			case "share":
				before, isOpen := loopOf[disk]
				loopOf[disk] = place(p, Item{ID: disk, Group: group, Stays: true})
				if isOpen && loopOf[disk] != before {
					t.Fatal("sharing has moved a disk")
				}
			case "close":
				delete(loopOf, disk)
				delete(usedBy, disk)
			}
			for loop := range p.loops {
				p.Keep(loop, func(id target.ID) bool { at, isOpen := loopOf[id]; return isOpen && at == loop })
			}
			for a := range usedBy {
				for b := range usedBy {
					if usedBy[a] == usedBy[b] && loopOf[a] != loopOf[b] {
						t.Fatalf("group %v has loops %d and %d", usedBy[a], loopOf[a], loopOf[b])
					}
				}
			}
			if len(p.loops) > most {
				t.Fatalf("%d loops run", len(p.loops))
			}
		}
	})
}
