package layout

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// copies is how many complete copies the weakest part of a volume has.
func copies(v *recordpb.Volume) int {
	least := MaxMirrors
	for _, part := range below(v) {
		n := 0
		for _, p := range part.Plexes {
			if p.State == active {
				n++
			}
		}
		least = min(least, n)
	}
	return least
}

// complete all copies that are under way, as the data path does.
func complete(t interface{ Fatal(...any) }, g *recordpb.Group) *recordpb.Group {
	next := proto.CloneOf(g)
	for _, v := range next.Volumes {
		for _, part := range below(v) {
			for _, p := range part.Plexes {
				if p.State == temp {
					p.State = active
				}
			}
		}
	}
	Settle(next)
	if err := errors.Join(Change(g, next), Check(next)); err != nil {
		t.Fatal(err)
	}
	return next
}

func always([]byte) bool { return true }

func disksOf(g *recordpb.Group) string {
	var names []string
	for _, d := range g.Disks {
		names = append(names, d.Name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// TestExchange: a disk that works stays in service until the new one has everything, also where it has the only copy.
func TestExchange(t *testing.T) {
	for layout, c := range map[string]struct {
		rules        *recordpb.Rules
		while, after string
	}{
		"plain":         {&recordpb.Rules{Disks: []string{"a"}}, "a-old1 = a", "a"},
		"mirror":        {&recordpb.Rules{Mirrors: 2, Disks: []string{"a", "b"}}, "a-old1 = b = a", "b = a"},
		"stripe":        {&recordpb.Rules{Columns: 2, Disks: []string{"a", "b"}}, "a-old1/b = a/b", "a/b"},
		"stripe-mirror": {&recordpb.Rules{Columns: 2, Mirrors: 2}, "(b = c)/(a-old1 = d = a)", "(b = c)/(d = a)"},
	} {
		t.Run(layout, func(t *testing.T) {
			g := group("a:10", "b:10", "c:10", "d:10")
			v := create(t, g, "v", gib, c.rules)
			v.ReadPolicy = "prefer:0"
			with := proto.CloneOf(g.Disks[0])
			with.Id, with.Name = []byte("another device.."), "whatever"
			next, err := Exchange(g, "a", with, always)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(Change(g, next), Check(next)); err != nil {
				t.Fatal(err)
			}
			if got := shape(next, next.Volumes[0]); got != c.while && layout != "stripe-mirror" {
				t.Errorf("while it is copied: %s", got)
			}
			if copies(next.Volumes[0]) != copies(v) || disksOf(next) != "a a-old1 b c d" {
				t.Errorf("%d complete copies, not %d; disks %s", copies(next.Volumes[0]), copies(v), disksOf(next))
			}
			if _, err := Create(next, Spec{Name: "w", Length: gib, Rules: &recordpb.Rules{Disks: []string{"a-old1"}}},
				ids()); !errors.Is(err, ErrNoSpace) {
				t.Errorf("a disk that leaves got something new: %v", err)
			}
			next = complete(t, next)
			if got := shape(next, next.Volumes[0]); got != c.after && layout != "stripe-mirror" {
				t.Errorf("then: %s", got)
			}
			if copies(next.Volumes[0]) != copies(v) || disksOf(next) != "a b c d" ||
				next.Volumes[0].Rules.Mirrors != v.Rules.Mirrors {
				t.Errorf("then %d complete copies, disks %s, %v", copies(next.Volumes[0]), disksOf(next),
					next.Volumes[0].Rules)
			}
			if i := slices.IndexFunc(next.Disks,
				func(d *recordpb.Disk) bool { return d.Name == "a" }); string(next.Disks[i].Id) != string(with.Id) {
				t.Error("the old device is still there")
			}
		})
	}
}

// TestExchangeTwice: the new device fails before it has everything, and another one takes its place. Nothing is left of
// it.
func TestExchangeTwice(t *testing.T) {
	g := group("a:10")
	create(t, g, "v", gib, nil)
	for i := range 2 {
		with := proto.CloneOf(g.Disks[0])
		with.Id = fmt.Appendf(nil, "device number %02d", i)
		next, err := Exchange(g, "a", with, always)
		if err != nil {
			t.Fatal(err)
		}
		g = next
	}
	if got := shape(g, g.Volumes[0]); got != "a-old1 = a" || disksOf(g) != "a a-old1" {
		t.Errorf("%s on %s", got, disksOf(g))
	}
	if g = complete(t, g); shape(g, g.Volumes[0]) != "a" || disksOf(g) != "a" {
		t.Errorf("then %s on %s", shape(g, g.Volumes[0]), disksOf(g))
	}
}

// TestSpares take the place of what has failed, by the rules of domains, and give it back.
func TestSpares(t *testing.T) {
	due := func(*recordpb.Volume, *recordpb.Plex) bool { return true }
	begin := func(t *testing.T, disks ...string) *recordpb.Group {
		g := group(disks...)
		for _, d := range g.Disks {
			d.Spare = strings.HasPrefix(d.Name, "s")
		}
		create(t, g, "v", gib, &recordpb.Rules{Mirrors: 2, Disks: []string{"a", "b"}})
		for _, p := range g.Volumes[0].Plexes {
			if PlexUses(p, g.Disks[0].Id) {
				p.State, g.Disks[0].Failing = ioFail, true
			}
		}
		return g
	}
	g := begin(t, "a:10:n1", "b:10:n2", "sb:10:n2", "sa:10:n1")
	next, moved, _ := Relieve(g, always, due)
	if err := errors.Join(Change(g, next), Check(next)); err != nil {
		t.Fatal(err)
	}
	if got := shape(next, next.Volumes[0]); got != "b = a = sa" ||
		!slices.Equal(moved, []string{"plex 1 of v from disk a"}) {
		t.Errorf("%s: %q", got, moved)
	}
	if again, moved, _ := Relieve(next, always, due); moved != nil || !proto.Equal(again, next) {
		t.Errorf("once more: %q", moved)
	}
	returned := proto.CloneOf(next)
	returned.Volumes[0].Plexes[1].State = active
	if Settle(returned); shape(returned, returned.Volumes[0]) != "b = a" {
		t.Errorf("the disk is back before the spare has everything: %s", shape(returned, returned.Volumes[0]))
	}
	next = complete(t, next)
	if got := shape(next, next.Volumes[0]); got != "b = sa" {
		t.Errorf("relieved: %s", got)
	}
	if _, err := GoHome(next, "a"); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "replace it first") {
		t.Errorf("back to a failed disk: %v", err)
	}
	if _, err := GoHome(next, "b"); !errors.Is(err, ErrInvalid) {
		t.Errorf("back to a disk that has lost nothing: %v", err)
	}
	next.Disks[0].Failing = false
	RenameDisk(next, next.Disks[0], "z")
	if got := next.Volumes[0].Rules.Disks; !slices.Equal(got, []string{"z", "b"}) {
		t.Errorf("the volume's rules name a disk that has another name now: %q", got)
	}
	home, err := GoHome(next, "z")
	if err != nil {
		t.Fatal(err)
	}
	if copies(home.Volumes[0]) != 2 {
		t.Errorf("%d copies while it goes home", copies(home.Volumes[0]))
	}
	if home = complete(t, home); shape(home, home.Volumes[0]) != "b = z" || home.Volumes[0].Plexes[1].Home != "" {
		t.Errorf("at home: %s", shape(home, home.Volumes[0]))
	}

	next, _, _ = Relieve(begin(t, "a:10:n1", "b:10:n2", "s1:10:n1", "s2:5:n1"), always, due)
	next.Volumes[0].Plexes[2].State, next.Disks[2].Failing = ioFail, true
	next, _, _ = Relieve(next, always, due)
	if next = complete(t, next); shape(next, next.Volumes[0]) != "b = s2" || next.Volumes[0].Plexes[1].Home != "a" {
		t.Errorf("the first spare has failed, too: %s", shape(next, next.Volumes[0]))
	}

	for why, g := range map[string]*recordpb.Group{
		"the other copy's host": begin(t, "a:10:n1", "b:10:n2", "sb:10:n2"),
		"no spare":              begin(t, "a:10:n1", "b:10:n2", "c:10:n3"),
		"too small":             begin(t, "a:10:n1", "b:10:n2", "s:0:n3"),
	} {
		next, moved, unfit := Relieve(g, always, due)
		if moved != nil || !proto.Equal(g, next) {
			t.Errorf("%s: %s", why, shape(next, next.Volumes[0]))
		}
		if (len(unfit) == 0) != (why == "no spare") {
			t.Errorf("%s: the reasons are %v", why, unfit)
		}
	}
	g.Volumes[0].Rules.Disks = []string{"!sa"}
	if _, moved, _ := Relieve(g, always, due); moved != nil {
		t.Errorf("on a disk that the volume excludes: %q", moved)
	}
	g.Volumes[0].Rules.Disks = nil
	here := func(id []byte) bool { return string(id) != string(g.Disks[3].Id) }
	if _, moved, _ := Relieve(g, here, due); moved != nil {
		t.Errorf("on a disk that is not here: %q", moved)
	}
}

// TestMovesKeepCopies: whatever is moved in whatever order, no volume ever has fewer complete copies than before, and
// the records are sound.
func TestMovesKeepCopies(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := group("a:4:n1", "b:4:n1", "c:4:n2", "d:4:n2", "e:4:n3", "f:4:n3")
		newID := ids()
		want := map[string]int{}
		for i := range rapid.IntRange(1, 5).Draw(t, "volumes") {
			rules := &recordpb.Rules{Mirrors: rapid.Uint32Range(1, 2).Draw(t, "mirrors"),
				Columns: rapid.Uint32Range(1, 2).Draw(t, "columns")}
			v, err := Create(g, Spec{Name: fmt.Sprint("v", i), Length: rapid.Int64Range(1, 1000).Draw(t, "MiB") << 20,
				Rules: rules, NoChecksums: rapid.Bool().Draw(t, "plain")}, newID)
			if err != nil {
				continue
			}
			g.Volumes = append(g.Volumes, v)
			want[v.Name] = copies(v)
		}
		for i := range 8 {
			d := rapid.SampledFrom(g.Disks).Draw(t, "disk")
			var next *recordpb.Group
			var err error
			switch rapid.SampledFrom([]string{"exchange", "evacuate", "complete"}).Draw(t, "move") {
			case "exchange":
				with := proto.CloneOf(d)
				with.Id, with.Leaving = fmt.Appendf(nil, "device number %02d", i), false
				next, err = Exchange(g, d.Name, with, always)
			case "evacuate":
				next, err = Evacuate(g, d.Name, always)
			default:
				next = complete(t, g)
			}
			if err != nil {
				if !errors.Is(err, ErrNoSpace) {
					t.Fatal(err)
				}
				continue
			}
			if err := errors.Join(Change(g, next), Check(next)); err != nil {
				t.Fatal(err)
			}
			for _, v := range next.Volumes {
				if copies(v) != want[v.Name] {
					t.Fatalf("%s has %d complete copies, not %d: %s", v.Name, copies(v), want[v.Name], shape(next, v))
				}
			}
			if len(next.Disks) == 0 {
				return
			}
			g = next
		}
	})
}
