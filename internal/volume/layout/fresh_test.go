package layout

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// TestFresh: the first and the last MiB of each column are named once, when the volume gets them, and never what it has
// already.
func TestFresh(t *testing.T) {
	const mib = 1 << 20
	places := func(g *recordpb.Group, list []*recordpb.Subdisk) string {
		var s []string
		for _, p := range list {
			s = append(s, fmt.Sprintf("%s:%d+%d", nameOf(g, p.Disk), p.Offset/mib-64, p.Length/mib))
		}
		return strings.Join(s, " ")
	}
	for _, c := range []struct {
		rules         *recordpb.Rules
		create, grown string
	}{
		{&recordpb.Rules{}, "a:0+1 a:9+1", "a:29+1"},
		{&recordpb.Rules{Mirrors: 2}, "a:0+1 a:9+1 b:0+1 b:9+1", "a:30+1 b:30+1"},
		{&recordpb.Rules{Columns: 2}, "a:0+1 a:4+1 b:0+1 b:4+1", "a:14+1 b:14+1"},
	} {
		g := group("a:1", "b:1")
		v, err := Create(g, Spec{Name: "v", Length: 10 * mib, Rules: c.rules, NoChecksums: true}, ids())
		if err != nil {
			t.Fatal(err)
		}
		if got := places(g, FreshEnds(nil, v)); got != c.create {
			t.Errorf("%v: new: %s", c.rules, got)
		}
		g.Volumes = append(g.Volumes, v)
		grown, err := Resize(g, "v", 30*mib)
		if err != nil {
			t.Fatal(err)
		}
		if got := places(g, FreshEnds(v, grown)); got != c.grown {
			t.Errorf("%v: grown: %s", c.rules, got)
		}
		if got := FreshEnds(grown, v); got != nil {
			t.Errorf("%v: a smaller volume: %s", c.rules, places(g, got))
		}
		copied := proto.CloneOf(v)
		for _, p := range copied.Plexes {
			p.State = recordpb.PlexState_PLEX_STATE_TEMP
		}
		if got := FreshEnds(nil, copied); got != nil {
			t.Errorf("%v: what is copied to: %s", c.rules, places(g, got))
		}
	}
}

// A stripe may reach beyond the volume's end, and a copy of it leaves that out.
func TestGrowthZeroesTheSlackOfAStripe(t *testing.T) {
	const mib = 1 << 20
	rules := &recordpb.Rules{Columns: 2, StripeUnit: mib}
	grown, err := Create(group("a:1", "b:1"), Spec{Name: "v", Length: 4 * mib, Rules: rules}, ids())
	if err != nil {
		t.Fatal(err)
	}
	v := proto.CloneOf(grown)
	v.Length = 3 * mib
	second := grown.Plexes[0].Columns[1].Pieces[0].GetSubdisk()
	want := &recordpb.Subdisk{Disk: second.Disk, Offset: second.Offset + mib, Length: mib}
	if got := Fresh(v, grown); len(got) != 1 || !proto.Equal(got[0], want) {
		t.Errorf("zeroed: %v, want %v", got, want)
	}
}
