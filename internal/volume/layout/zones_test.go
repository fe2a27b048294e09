package layout

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// zoned lends each disk the zone that its host's name begins with. Hosts that begin with x have none.
func zoned(g *recordpb.Group) *recordpb.Group {
	return WithZones(g, func(d *recordpb.Disk) []string {
		if strings.HasPrefix(HostOf(d), "x") {
			return nil
		}
		return []string{HostOf(d)[:1]}
	})
}

// lies returns the disks of the copies that stay.
func lies(g *recordpb.Group, v *recordpb.Volume) string {
	var names []string
	for _, d := range g.Disks {
		if slices.ContainsFunc(v.Plexes, func(p *recordpb.Plex) bool { return Stays(v, p) && PlexUses(p, d.Id) }) {
			names = append(names, d.Name)
		}
	}
	return strings.Join(names, " ")
}

func TestNewMirrorsTakeAsManyZonesAsTheyCan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var disks []string
		roomy := map[string]bool{}
		for i := range rapid.IntRange(2, 7).Draw(t, "disks") {
			zone := rapid.SampledFrom([]string{"a", "b", "c", "x"}).Draw(t, "zone")
			size := rapid.IntRange(1, 9).Draw(t, "size")
			disks = append(disks, fmt.Sprintf("d%d:%d:%s%d", i, size, zone, i))
			if size > 2 && zone != "x" {
				roomy[zone] = true
			}
		}
		mirrors := rapid.IntRange(2, 4).Draw(t, "mirrors")
		g, spec := group(disks...), Spec{Name: "v", Length: 2 * gib, Rules: &recordpb.Rules{Mirrors: uint32(mirrors)}}
		_, plainErr := Create(g, spec, ids())
		v, err := Create(zoned(g), spec, ids())
		if err != nil && plainErr == nil {
			t.Fatalf("Y9: refused for the sake of zones: %v", err)
		}
		if err != nil {
			return
		}
		g.Volumes = append(g.Volumes, v)
		if err := Check(g); err != nil || SharedDomain(g, v) != "" {
			t.Fatalf("Y2: %v on %s", err, lies(g, v))
		}
		ampleRoom := !slices.ContainsFunc(g.Disks, func(d *recordpb.Disk) bool { return d.PublicLength <= 2*gib })
		if got := newSpace(zoned(g)).zonesOfPlexes(v.Plexes...); ampleRoom && len(got) < min(mirrors, len(roomy)) {
			t.Fatalf("Y9: only zones %v, on %s", got, lies(g, v))
		}
		if sole, unknown := SoleZones(zoned(g), v, Stays); ampleRoom && len(roomy) > 1 && (len(sole) > 0 || unknown) {
			t.Fatalf("Y9: depends on %v, unknown: %v", sole, unknown)
		}
	})
}

// In each case the disk with most room is in the zone of the other copy.
func TestLaterPlacesKeepZonesApart(t *testing.T) {
	here := func([]byte) bool { return true }
	start := func(mirrors uint32) *recordpb.Group {
		g := group("a1:2:a1", "a2:9:a2", "b1:2:b1", "b2:4:b2")
		create(t, g, "v", gib, &recordpb.Rules{Mirrors: mirrors, Disks: []string{"a1", "b1"}[:mirrors]})
		g.Volumes[0].Rules.Disks = nil
		return zoned(g)
	}
	check := func(what string, g *recordpb.Group, v *recordpb.Volume, err error, want string) {
		t.Helper()
		if err != nil || lies(g, v) != want {
			t.Errorf("%s: on %s, not on %s: %v", what, lies(g, v), want, err)
		}
	}
	g := start(1)
	v, err := AddMirror(g, "v", nil, nil)
	check("another mirror", g, v, err, "a1 b2")

	g = start(2)
	v, err = Resize(g, "v", 3*gib)
	check("growth", g, v, err, "a1 a2 b1 b2")
	if sole, _ := SoleZones(g, v, Stays); len(sole) > 0 {
		t.Errorf("after its growth it depends on %v", sole)
	}

	g, _, err = Evacuation{From: []string{"b1"}}.Plan(start(2), here)
	check("evacuation", g, g.Volumes[0], err, "a1 b2")

	for spares, want := range map[string]string{"a2 b2": "a1 b2", "a2": "a1 a2"} { // any copy is better than none
		g = start(2)
		for _, d := range g.Disks {
			d.Spare = strings.Contains(spares, d.Name)
		}
		for _, p := range g.Volumes[0].Plexes {
			if PlexUses(p, g.Disks[2].Id) {
				p.State = ioFail
			}
		}
		g, _, _ = Relieve(g, here, func(*recordpb.Volume, *recordpb.Plex) bool { return true })
		check("spares "+spares, g, g.Volumes[0], nil, want)
	}
	if DropZones(g); !slices.Equal(g.Disks[0].Domains, []string{"host=a1"}) {
		t.Errorf("the records keep %v", g.Disks[0].Domains)
	}
}

func TestSoleZones(t *testing.T) {
	for disks, want := range map[string]string{
		"a1 b1": "[] false", "a1 a2": "[a] false", "a1 x1": "[] true", "a1 b1 x1": "[] false", "a1 a2 x1": "[] true",
	} {
		g, names := group("a1:2:a1", "a2:2:a2", "b1:2:b1", "x1:2:x1"), strings.Fields(disks)
		v := create(t, g, "v", gib, &recordpb.Rules{Mirrors: uint32(len(names)), Disks: names})
		if got := fmt.Sprint(SoleZones(zoned(g), v, Stays)); got != want {
			t.Errorf("on %s: %s, not %s", disks, got, want)
		}
	}
}
