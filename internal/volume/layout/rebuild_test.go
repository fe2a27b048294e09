package layout

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func TestLostFastDiskNeedsRoomOnlyForItsPieces(t *testing.T) {
	x := tiered(t, 700*Unit, 16*Unit, &recordpb.Rules{Mirrors: 2},
		"a:1:n1", "b:1:n2", "ssd1:1:n1", "ssd2:1:n2", "ssd3:1:n1", "ssd4:1:n2")
	g, v := x.Group, x.Volumes[0]
	for _, d := range g.Disks[4:] {
		d.Spare, d.PublicLength = true, 40*Unit
	}
	x.warm("v", hotAt(3, 4, 90))
	x.settle(t)
	here := func(id []byte) bool { return nameOf(g, id) != "ssd1" }
	evacuate := func(to ...string) *recordpb.Group {
		next, _, _ := Evacuation{From: []string{"ssd1"}, To: to}.Plan(g, here)
		return next
	}
	v.Plexes[0].State = stale
	relieved, _, _ := Relieve(g, here, func(*recordpb.Volume, *recordpb.Plex) bool { return true })
	removed, _ := Evacuate(g, "ssd1", here)
	for name, c := range map[string]struct {
		next *recordpb.Group
		want string
	}{
		"spare": {relieved, "[a ssd3]"}, "evacuate": {evacuate(), "[a]"}, "to": {evacuate("ssd3"), "[a ssd3]"},
		"remove": {removed, "[a]"},
	} {
		if c.next == nil {
			t.Errorf("%s: refused", name)
			continue
		}
		p := c.next.Volumes[0].Plexes[0]
		var disks []string
		for _, d := range g.Disks {
			if PlexUses(p, d.Id) {
				disks = append(disks, d.Name)
			}
		}
		if err := Check(c.next); err != nil || fmt.Sprint(disks) != c.want || p.State != temp {
			t.Errorf("%s: the plex is %s on %v: %v", name, StateName(p.State), disks, err)
		}
	}
	if evacuate("ssd4") != nil {
		t.Error("UNSAFE: the copy goes to the host of the other one")
	}
	v.Plexes[1].State = stale
	if evacuate() != nil {
		t.Error("UNSAFE: a copy is given up, and no other is complete")
	}
}

func TestTiersNameTheDiskThatIsOut(t *testing.T) {
	for _, c := range []struct {
		home, out string
		limit     int64
	}{{"hdd", "ssd", 4 * Unit}, {"ssd", "hdd", 0}} {
		x := tiered(t, 8*Unit, c.limit, &recordpb.Rules{Disks: []string{c.home}}, "hdd:1", "ssd:1")
		x.warm("v", hotAt(1))
		x.Usable = func(id []byte) bool { return nameOf(x.Group, id) != c.out }
		if why := fmt.Sprint(x.Plan().Obstacles); !strings.Contains(why, "disk "+c.out+" is missing") {
			t.Error(why)
		}
		out, _ := find(x.Group, c.out)
		out.Failing = true
		if why := fmt.Sprint(x.Plan().Impossible); !strings.Contains(why, "disk "+c.out+" is failing") {
			t.Error(why)
		}
	}
}
