package layout

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// TestRelayoutBetweenAll layouts: each step is valid, the size stays, and the result can grow and get a mirror.
func TestRelayoutBetweenAll(t *testing.T) {
	all := []*recordpb.Rules{
		{Layout: Concat}, {Layout: Mirror, Mirrors: 3}, {Layout: Stripe, Columns: 3, StripeUnit: 4 << 20},
		{Layout: Stripe, Columns: 2, StripeUnit: 4096}, {Layout: MirrorStripe, Columns: 3, Mirrors: 2},
		{Layout: StripeMirror, Columns: 3, Mirrors: 2},
	}
	for _, from := range all {
		for _, to := range all {
			g := group("a:4", "b:4", "c:4", "d:4", "e:4", "f:4", "g:4", "h:4", "i:4")
			old := create(t, g, "v", 1000<<20, from)
			put := func(v *recordpb.Volume, err error) *recordpb.Volume {
				t.Helper()
				if g.Volumes[0] = v; err == nil {
					_, err = Table(g, v)
					err = errors.Join(err, Check(g))
				}
				if err != nil {
					t.Fatalf("%v to %v: %v", from, to, err)
				}
				return v
			}
			n := byte(0)
			v, err := Relayout(g, old, to, 0, func() []byte { n++; return []byte{0: 0xee, 15: n} })
			if from == to && errors.Is(err, ErrInvalid) {
				continue
			}
			Advance(put(v, err))
			back := proto.CloneOf(v)
			for back.Relayout.Reverse = true; back.Relayout != nil; put(back, nil) {
				Advance(back)
			}
			for ; v.Relayout != nil; put(v, nil) {
				Advance(v)
			}
			if !proto.Equal(back, old) || v.Length != old.Length || v.Rules.Layout != to.Layout {
				t.Errorf("%v to %v makes %v, and reversed %v", from, to, v, back)
			}
			put(AddMirror(g, "v", nil, nil))
			put(Resize(g, "v", 1500<<20))
			put(Resize(g, "v", 100<<20))
		}
	}
}

func TestRelayoutKeepsWhatIsNotNamed(t *testing.T) {
	old := &recordpb.Rules{Layout: MirrorStripe, Mirrors: 3, Columns: 4, StripeUnit: 8192}
	for want, wish := range map[string]*recordpb.Rules{
		"mirror-stripe (2 columns, unit 8 KiB, 3 copies)": {Columns: 2},
		"stripe-mirror (4 columns, unit 8 KiB, 3 copies)": {Layout: StripeMirror},
		"stripe (4 columns, unit 8 KiB)":                  {Mirrors: 1},
		"mirror (3 copies)":                               {Columns: 1},
		"concat":                                          {Layout: Concat},
	} {
		if got, err := Complete(inherit(old, wish)); Describe(got) != want {
			t.Errorf("%v: %s, %v; want %s", wish, Describe(got), err, want)
		}
	}
}

// R 6.04
func TestEvacuateHost(t *testing.T) {
	g := group("a:4:n1", "b:4:n1", "c:4:n2", "d:4:n2", "e:2:n3", "f:2:n3")
	create(t, g, "v", 1<<30, &recordpb.Rules{Mirrors: 2, Columns: 2, Disks: []string{"host=n1", "host=n2"}})
	for want, e := range map[string]Evacuation{
		"no disk may be used":        {From: []string{"host=n1"}, To: []string{"host=n2"}},
		"is neither a disk of group": {From: []string{"host=n9"}},
		"has no other disk":          {From: []string{"host=n1", "host=n2", "host=n3"}},
		"has no volume w":            {From: []string{"a"}, Volumes: []string{"w"}},
		"name the disks":             {},
	} {
		if _, _, err := e.Plan(g, always); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", e, err, want)
		}
	}
	e := Evacuation{From: []string{"host=n1"}, To: []string{"host=n3"}, Remove: true}
	g, moves, err := e.Plan(g, always)
	if err != nil || Check(g) != nil || len(moves) != 2 || copies(g.Volumes[0]) != 2 {
		t.Fatal(moves, err)
	}
	if sameDisks(moves[0].To, moves[1].To) {
		t.Error("two columns share a disk")
	}
	if _, moves, err := e.Plan(g, always); len(moves) > 0 || err != nil {
		t.Errorf("asked again: %v, %v", moves, err)
	}
	g = complete(t, g)
	if _, err := Resize(g, "v", 2<<30); err != nil || len(g.Disks) != 4 || copies(g.Volumes[0]) != 2 {
		t.Errorf("afterwards: %s, %v", disksOf(g), err)
	}
}

func TestRelayoutGivesUpNoCopy(t *testing.T) {
	for _, had := range []uint32{1, 2} {
		g := group("a:4", "b:4", "c:4", "d:4")
		old := create(t, g, "v", 1<<30, &recordpb.Rules{Mirrors: had})
		v, err := Relayout(g, old, &recordpb.Rules{Layout: StripeMirror}, 0, ids())
		if err != nil || Weakens(v) {
			t.Fatal(v, err)
		}
		if below(v.Relayout.To)[1].Plexes[0].State = stale; Weakens(v) != (had == 2) {
			t.Errorf("from %d copies to 1: waits %t", had, Weakens(v))
		}
	}
}

// TestSchedulesFollowVolumes out of a group, and back into it.
func TestSchedulesFollowVolumes(t *testing.T) {
	g := group("a:4", "b:4")
	v := create(t, g, "v", 1<<30, &recordpb.Rules{Disks: []string{"a"}})
	w := create(t, g, "w", 1<<30, &recordpb.Rules{Disks: []string{"b"}})
	g.VolumeSets = []*recordpb.VolumeSet{{Name: "set", Volumes: []string{"w"}}}
	g.Schedules = []*recordpb.Schedule{
		{Name: "all"}, {Name: "both", Volumes: [][]byte{v.Id, w.Id}}, {Name: "set", VolumeSet: "set"},
	}
	before := proto.CloneOf(g)
	cargo, err := Unload(g, []string{"set"}, false)
	if err != nil || len(g.Schedules) != 2 || len(cargo.Schedules) != 3 || len(cargo.Schedules[0].Volumes) != 1 {
		t.Fatal(g.Schedules, cargo.GetSchedules(), err)
	}
	if Load(g, cargo); !proto.Equal(g, before) {
		t.Errorf("joined again: %v", g.Schedules)
	}
}
