package layout

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const gib = 1 << 30

func ids() func() []byte {
	n := uint64(1 << 32)
	return func() []byte {
		n++
		return binary.BigEndian.AppendUint64(make([]byte, 8), n)
	}
}

// group of disks, each "name:GiB" or "name:GiB:host".
func group(disks ...string) *recordpb.Group {
	g := &recordpb.Group{Name: "dg", Id: ids()(), Lineage: ids()()}
	for i, d := range disks {
		parts := strings.Split(d, ":")
		var size int64
		fmt.Sscan(parts[1], &size)
		r := &recordpb.Disk{Name: parts[0], Id: binary.BigEndian.AppendUint64(make([]byte, 8), uint64(i+1)), Size: size*gib + 64<<20, BlockSize: 512, PublicOffset: 64 << 20, PublicLength: size * gib}
		if len(parts) > 2 {
			r.Domains = []string{"host=" + parts[2]}
		}
		g.Disks = append(g.Disks, r)
	}
	return g
}

func create(t *testing.T, g *recordpb.Group, name string, length int64, rules *recordpb.Rules) *recordpb.Volume {
	t.Helper()
	newID := ids()
	for range 100 * len(g.Volumes) {
		newID()
	}
	v, err := Create(g, Spec{Name: name, Length: length, Rules: rules}, newID)
	if err != nil {
		t.Fatal(err)
	}
	g.Volumes = append(g.Volumes, v)
	if err := Check(g); err != nil {
		t.Fatalf("unsound: %v\n%v", err, v)
	}
	return v
}

// shape of a volume for people who read tests: plexes, columns and the disks below.
func shape(g *recordpb.Group, v *recordpb.Volume) string {
	var plexes []string
	for _, p := range v.Plexes {
		var columns []string
		for _, c := range p.Columns {
			var pieces []string
			for _, piece := range c.Pieces {
				if below := piece.GetVolume(); below != nil {
					pieces = append(pieces, "("+shape(g, below)+")")
				} else {
					pieces = append(pieces, nameOf(g, piece.GetSubdisk().Disk))
				}
			}
			columns = append(columns, strings.Join(pieces, "+"))
		}
		plexes = append(plexes, strings.Join(columns, "/"))
	}
	return strings.Join(plexes, " = ")
}

// TestLayouts is R 2.04 and R 2.12: what lies where unless somebody says otherwise.
func TestLayouts(t *testing.T) {
	for _, c := range []struct {
		name   string
		disks  []string
		length int64
		rules  *recordpb.Rules
		want   string
	}{
		{"one disk", []string{"a:10", "b:20"}, 5 * gib, nil, "b"},
		{"over several disks", []string{"a:10", "b:20"}, 25 * gib, nil, "b+a"},
		{"stripe", []string{"a:10", "b:10", "c:10"}, 9 * gib, &recordpb.Rules{Columns: 3}, "a/b/c"},
		{"mirror", []string{"a:10", "b:10"}, 5 * gib, &recordpb.Rules{Mirrors: 2}, "a = b"},
		{"one mirror on a large disk, one on two small ones", []string{"a:10", "b:20", "c:10"}, 15 * gib, &recordpb.Rules{Mirrors: 2}, "b = a+c"},
		{"mirrored columns by default", []string{"a:10", "b:10", "c:10", "d:10"}, 4 * gib, &recordpb.Rules{Mirrors: 2, Columns: 2}, "(a = b)/(c = d)"},
		{"columns share disks where there are too few", []string{"a:10", "b:10", "c:10"}, 6 * gib, &recordpb.Rules{Mirrors: 2, Columns: 3}, "(a = b)/(c = a)/(b = c)"},
		{"mirrored stripes when asked for", []string{"a:10", "b:10", "c:10", "d:10"}, 4 * gib, &recordpb.Rules{Layout: MirrorStripe}, "a/b = c/d"},
		{"hosts apart", []string{"a:10:n1", "b:10:n1", "c:10:n2"}, 5 * gib, &recordpb.Rules{Mirrors: 2, Apart: []string{"host"}}, "a = c"},
		{"hosts apart by default, where there are enough", []string{"a:10:n1", "b:10:n1", "c:5:n2"}, 4 * gib, &recordpb.Rules{Mirrors: 2}, "a = c"},
		{"one host is no reason", []string{"a:10:n1", "b:10:n1"}, 5 * gib, &recordpb.Rules{Mirrors: 2}, "a = b"},
		{"hosts together when asked for", []string{"a:10:n1", "b:10:n1", "c:5:n2"}, 4 * gib, &recordpb.Rules{Mirrors: 2, Apart: []string{"disk"}}, "a = b"},
		{"stripes within hosts", []string{"a:10:n1", "b:10:n2", "c:10:n1", "d:10:n2"}, 5 * gib, &recordpb.Rules{Layout: MirrorStripe, Apart: []string{"host"}}, "a/c = b/d"},
		{"only on some disks", []string{"a:10", "b:20", "c:10"}, 5 * gib, &recordpb.Rules{Mirrors: 2, Disks: []string{"!b"}}, "a = c"},
		{"on a host", []string{"a:10:n1", "b:20:n2"}, 5 * gib, &recordpb.Rules{Disks: []string{"host=n1"}}, "a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := group(c.disks...)
			v := create(t, g, "v", c.length, c.rules)
			if got := shape(g, v); got != c.want {
				t.Errorf("is %s, want %s", got, c.want)
			}
			if v.Length < c.length || v.Length > c.length+64*Unit {
				t.Errorf("has %d bytes, %d were asked for", v.Length, c.length)
			}
			if _, err := Table(g, v); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestRefusals say what was needed. Parity without a log is R 2.08.
func TestRefusals(t *testing.T) {
	full := group("a:10:n1", "b:10:n1")
	full.Disks[1].Reserve = true
	for _, c := range []struct {
		spec Spec
		want string
	}{
		{Spec{Name: "v", Length: 11 * gib}, "needs 11 GiB, and 14 MiB beside it for checksums and maps; free: a 10 GiB"},
		{Spec{Name: "v", Length: gib, Rules: &recordpb.Rules{Mirrors: 2, Disks: []string{"a", "b"}, Apart: []string{"host"}}},
			"2 times 1 GiB on one disk, each on disks of its own and with another host (--apart disk: only with another disk), and 4 MiB beside it for checksums and maps; free: host=n1 (a 10 GiB, b 10 GiB)"},
		{Spec{Name: "v", Length: gib, Rules: &recordpb.Rules{Layout: "raid5"}}, `layout "raid5"; there are concat, stripe, mirror, mirror-stripe, stripe-mirror`},
		{Spec{Name: "v", Length: gib, Rules: &recordpb.Rules{Layout: Concat, Mirrors: 2}}, "layout concat has one copy"},
		{Spec{Name: "v", Length: gib, Rules: &recordpb.Rules{Columns: 2, StripeUnit: 5000}},
			"stripe unit of 5000 bytes; use a power of two"},
		{Spec{Name: "v", Length: gib, Rules: &recordpb.Rules{Disks: []string{"x"}}},
			`"x" is neither a disk of group dg`},
		{Spec{Name: "../v", Length: gib}, `volume "../v": a name has`},
		{Spec{Name: "v", Length: -1}, "a length of -1 bytes"},
	} {
		_, err := Create(full, c.spec, ids())
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v, want %q", c.spec, err, c.want)
		}
		if !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrNoSpace) {
			t.Errorf("%v is of no class", err)
		}
	}
}

// TestChanges makes random changes to random groups: whatever is returned is sound (Y1, Y2), nothing that stands
// is moved (Y3), and the group that was given is as it was.
func TestChanges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var disks []string
		for i := range rapid.IntRange(1, 8).Draw(t, "disks") {
			disks = append(disks, fmt.Sprintf("d%d:%d:n%d", i, rapid.IntRange(1, 20).Draw(t, "size"), rapid.IntRange(0, 3).Draw(t, "host")))
		}
		g, newID := group(disks...), ids()
		for range rapid.IntRange(1, 30).Draw(t, "changes") {
			if rapid.IntRange(0, 9).Draw(t, "relabel") == 0 { // copies that were apart may now share a host
				disk := rapid.SampledFrom(g.Disks).Draw(t, "disk")
				disk.Domains = rapid.SampledFrom(g.Disks).Draw(t, "like").Domains
			}
			before := proto.CloneOf(g)
			var pick *recordpb.Volume
			if len(g.Volumes) > 0 {
				pick = g.Volumes[rapid.IntRange(0, len(g.Volumes)-1).Draw(t, "volume")]
			}
			length := rapid.Int64Range(1, 12*gib).Draw(t, "length")
			var v *recordpb.Volume
			var err error
			op := rapid.SampledFrom([]string{"create", "create", "resize", "add mirror", "remove mirror", "delete"}).Draw(t, "change")
			switch {
			case pick == nil || op == "create":
				pick = nil
				rules := &recordpb.Rules{Layout: rapid.SampledFrom(Layouts).Draw(t, "layout")}
				if rapid.Bool().Draw(t, "apart") {
					rules.Apart = []string{"host"}
				}
				v, err = Create(g, Spec{Name: fmt.Sprintf("v%d", len(before.Volumes)), Length: length, Rules: rules, NoChecksums: rapid.Bool().Draw(t, "plain")}, newID)
			case op == "resize":
				v, err = Resize(g, pick.Name, length)
			case op == "add mirror":
				v, err = AddMirror(g, pick.Name, nil, nil)
			case op == "remove mirror":
				v, err = RemoveMirror(g, pick.Name, uint32(rapid.IntRange(0, 3).Draw(t, "plex")))
			}
			if !proto.Equal(g, before) {
				t.Fatalf("%s changed the group that it was given", op)
			}
			if err != nil {
				continue
			}
			if pick != nil {
				if v != nil && (op == "resize" || op == "add mirror") {
					stays(t, pick, v)
				}
				g.Volumes = slices.DeleteFunc(slices.Clone(g.Volumes), func(v *recordpb.Volume) bool { return v.Name == pick.Name })
			}
			if v != nil {
				for _, part := range below(v) { // copied meanwhile
					for _, p := range part.Plexes {
						p.State = recordpb.PlexState_PLEX_STATE_ACTIVE
					}
				}
				g.Volumes = append(g.Volumes, v)
				table, err := Table(g, v)
				if err != nil {
					t.Fatal(err)
				}
				if table.Root.Length != v.Length {
					t.Fatalf("the table has %d bytes, the volume %d", table.Root.Length, v.Length)
				}
			}
			for i, v := range g.Volumes {
				v.Name = fmt.Sprintf("v%d", i)
			}
			if err := Check(g); err != nil {
				t.Fatalf("after %s: %v", op, err)
			}
		}
	})
}

// stays: the first bytes of each column are where they were.
func stays(t *rapid.T, old, now *recordpb.Volume) {
	a, b := below(old), below(now)
	for i := range a {
		for j, p := range a[i].Plexes {
			for k, c := range p.Columns {
				x, y := c.Pieces[0].GetSubdisk(), b[i].Plexes[j].Columns[k].Pieces[0].GetSubdisk()
				if string(x.Disk) != string(y.Disk) || x.Offset != y.Offset {
					t.Fatalf("column %d of plex %d was moved", k, p.Number)
				}
			}
		}
	}
}

func TestLargest(t *testing.T) {
	g := group("a:10", "b:10", "c:5")
	for _, rules := range []*recordpb.Rules{{}, {Mirrors: 2}, {Columns: 3}} {
		most, err := Largest(g, rules, true)
		if err != nil || most == 0 {
			t.Fatal(most, err)
		}
		if _, err := Create(g, Spec{Name: "v", Length: most, Rules: rules}, ids()); err != nil {
			t.Errorf("%v: the largest volume does not fit: %v", rules, err)
		}
		if _, err := Create(g, Spec{Name: "v", Length: most + Unit, Rules: rules}, ids()); err == nil {
			t.Errorf("%v: a larger one than the largest fits", rules)
		}
	}
}

func TestReplaceDisk(t *testing.T) {
	g := group("a:10", "b:10")
	create(t, g, "mirrored", gib, &recordpb.Rules{Mirrors: 2})
	create(t, g, "plain", gib, &recordpb.Rules{Disks: []string{"a"}})
	with := proto.CloneOf(g.Disks[0])
	with.Id = []byte("another device..")
	with.Name = "other"
	g.Disks[0].Domains, with.Domains = []string{"host=n1", "rack=a"}, []string{"host=n3"}
	next, lost, err := ReplaceDisk(g, "a", with)
	if err != nil {
		t.Fatal(err)
	}
	if got := next.Disks[0].Domains; !slices.Equal(got, []string{"host=n3", "rack=a"}) {
		t.Errorf("the new disk has the domains %v", got)
	}
	if err := Check(next); err != nil {
		t.Error(err)
	}
	if !slices.Equal(lost, []string{"plain"}) || next.Disks[0].Name != "a" {
		t.Errorf("lost %v, disk %s", lost, next.Disks[0].Name)
	}
	next.Volumes[0].Limits = &recordpb.Limits{Iops: 7}
	table, err := Table(next, next.Volumes[0])
	if err != nil {
		t.Fatal(err)
	}
	if table.Limits.GetIops() != 7 {
		t.Errorf("iod is told of other limits: %v", table.Limits)
	}
	if p := table.Root.GetMirror().Plexes[0]; p.State != tablepb.PlexState_PLEX_STATE_NEW || string(p.Data.GetExtent().Disk) != string(with.Id) {
		t.Errorf("the plex on the new disk is %v", p)
	}
	with.PublicLength = gib / 2
	if _, _, err := ReplaceDisk(g, "a", with); !errors.Is(err, ErrNoSpace) {
		t.Errorf("too small a device: %v", err)
	}
}

// TestCheckFinds breaks sound records in each way that Check knows.
func TestCheckFinds(t *testing.T) {
	for want, harm := range map[string]func(*recordpb.Group){
		"both have byte": func(g *recordpb.Group) { g.Volumes[1].Plexes[0].Columns[0].Pieces[0].GetSubdisk().Offset -= Unit },
		"both on disk": func(g *recordpb.Group) {
			g.Volumes[0].Plexes[1] = proto.CloneOf(g.Volumes[0].Plexes[0])
			g.Volumes[0].Plexes[1].Number = 1
		},
		"whose public region": func(g *recordpb.Group) {
			g.Volumes[0].Plexes[0].Columns[0].Pieces[0].GetSubdisk().Offset = 0
		},
		"is there twice":   func(g *recordpb.Group) { g.Volumes[1].Name = g.Volumes[0].Name },
		"not in the group": func(g *recordpb.Group) { g.Disks = g.Disks[1:] },
		"plex number":      func(g *recordpb.Group) { g.Volumes[0].Plexes[0].Number = 32 },
		"the volume":       func(g *recordpb.Group) { g.Volumes[0].Length += 4096 },
		"has no identity":  func(g *recordpb.Group) { g.Volumes[0].Id = nil },
		"empty piece": func(g *recordpb.Group) {
			g.Volumes[0].Plexes[0].Columns[0].Pieces = []*recordpb.Piece{{}}
		},
		"room for its map":     func(g *recordpb.Group) { g.Volumes[0].Plexes[0].Map = nil },
		"has state 0":          func(g *recordpb.Group) { g.Volumes[0].Plexes[0].State = 0 },
		"too little room for ": func(g *recordpb.Group) { g.Volumes[0].Plexes[0].Sums = nil },
	} {
		g := group("a:10", "b:10")
		create(t, g, "v", gib, &recordpb.Rules{Mirrors: 2})
		create(t, g, "w", gib, nil)
		harm(g)
		if err := Check(g); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q was found as: %v", want, err)
		}
	}
}

func TestRefusedMirrorNamesTheDisksOfItsVolume(t *testing.T) {
	g := group("a:10", "b:10")
	create(t, g, "v", gib, &recordpb.Rules{Disks: []string{"a"}})
	_, err := AddMirror(g, "v", nil, nil)
	if err == nil || !strings.Contains(err.Error(), "keeps to a: name others with --disk") {
		t.Errorf("got %v", err)
	}
}

// TestBlockSize of a volume never changes: its file system relies on it.
func TestBlockSize(t *testing.T) {
	g := group("a:10", "b:10", "c:10")
	g.Disks[1].BlockSize = 4096
	v := create(t, g, "v", 8*gib, &recordpb.Rules{Disks: []string{"a"}})
	is := func(g *recordpb.Group, v *recordpb.Volume, want uint32) {
		t.Helper()
		if table, err := Table(g, v); err != nil || table.BlockSize != want {
			t.Errorf("blocks of %d bytes, want %d: %v", table.GetBlockSize(), want, err)
		}
	}
	is(g, v, 512)
	if _, err := AddMirror(g, "v", []string{"b"}, nil); !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), "larger blocks than the 512 bytes") {
		t.Errorf("a mirror with other blocks: %v", err)
	}
	mirrored, err := AddMirror(g, "v", []string{"b", "c"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	is(g, mirrored, 512)
	v.Rules.Disks = nil
	grown, err := Resize(g, "v", 12*gib)
	if err != nil {
		t.Fatal(err)
	}
	is(g, grown, 512)
	if s := shape(g, grown); strings.Contains(s, "b") {
		t.Errorf("grown on %s", s)
	}
	with := proto.CloneOf(g.Disks[1])
	with.Id = []byte("another device..")
	if _, _, err := ReplaceDisk(g, "a", with); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "volume v was made with 512") {
		t.Errorf("a device with other blocks: %v", err)
	}
	is(g, create(t, g, "w", gib, &recordpb.Rules{Disks: []string{"b"}}), 4096)
}

// TestPlexStates is R 3.15: what out of service was is complete again only by way of a copy.
func TestPlexStates(t *testing.T) {
	for _, c := range []struct {
		from, to [2]recordpb.PlexState
		ok       bool
	}{
		{[2]recordpb.PlexState{active, active}, [2]recordpb.PlexState{active, stale}, true},
		{[2]recordpb.PlexState{active, stale}, [2]recordpb.PlexState{active, returning}, true},
		{[2]recordpb.PlexState{active, returning}, [2]recordpb.PlexState{active, active}, true},
		{[2]recordpb.PlexState{active, stale}, [2]recordpb.PlexState{active, active}, false},
		{[2]recordpb.PlexState{active, ioFail}, [2]recordpb.PlexState{active, active}, false},
		{[2]recordpb.PlexState{active, offline}, [2]recordpb.PlexState{active, active}, false},
		{[2]recordpb.PlexState{active, active}, [2]recordpb.PlexState{active, returning}, true}, // an old disk
		{[2]recordpb.PlexState{active, stale}, [2]recordpb.PlexState{stale, active}, true},      // by force
		{[2]recordpb.PlexState{ioFail, stale}, [2]recordpb.PlexState{temp, active}, true},       // by force
	} {
		old := group("a:10", "b:10")
		old.Generation = 7
		v := create(t, old, "v", gib, &recordpb.Rules{Mirrors: 2})
		next := proto.CloneOf(old)
		for i := range c.from {
			v.Plexes[i].State, next.Volumes[0].Plexes[i].State = c.from[i], c.to[i]
		}
		if err := Change(old, next); (err == nil) != c.ok {
			t.Errorf("from %v to %v: %v", c.from, c.to, err)
		}
		for i, p := range next.Volumes[0].Plexes {
			if c.ok && (c.to[i] == temp) != (p.Begun == 8) {
				t.Errorf("from %v to %v: plex %d began with generation %d", c.from, c.to, i, p.Begun)
			}
		}
	}
	old := group("a:10", "b:10")
	create(t, old, "v", gib, nil)
	next := proto.CloneOf(old)
	v, err := AddMirror(old, "v", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	next.Volumes[0] = v
	if err := Change(old, next); err != nil {
		t.Error(err)
	}
	v.Plexes[1].State = active
	if err := Change(old, next); err == nil {
		t.Error("a new mirror is complete at once")
	}
}

// TestMostGrowth: what the data path would refuse is refused here, with what to do.
func TestMostGrowth(t *testing.T) {
	g := group("a:6000")
	create(t, g, "v", gib, nil)
	if _, err := Resize(g, "v", 4<<40); err != nil {
		t.Error(err)
	}
	if _, err := Resize(g, "v", 4<<40+gib); !errors.Is(err, ErrInvalid) ||
		!strings.Contains(err.Error(), "cover only 4 TiB") {
		t.Errorf("beyond its maps: %v", err)
	}
}

// TestFlags: what people or errors have said of a disk keeps new volumes away, unless it is named.
func TestFlags(t *testing.T) {
	for name, flag := range map[string]func(*recordpb.Disk){
		"spare": func(d *recordpb.Disk) { d.Spare = true }, "reserved": func(d *recordpb.Disk) { d.Reserve = true }, "failing": func(d *recordpb.Disk) { d.Failing = true },
	} {
		g := group("a:10", "b:20", "c:5")
		flag(g.Disks[1])
		if got := shape(g, create(t, g, "v", gib, nil)); got != "a" {
			t.Errorf("with b %s a volume lies on %s", name, got)
		}
		if _, err := AddMirror(g, "v", nil, nil); err != nil {
			t.Error(err)
		}
		if _, err := Create(g, Spec{Name: "w", Length: 12 * gib}, ids()); err != nil {
			t.Errorf("with b %s: %v", name, err)
		} else if _, err := Create(g, Spec{Name: "w", Length: 16 * gib}, ids()); !errors.Is(err, ErrNoSpace) {
			t.Errorf("with b %s, what needs it: %v", name, err)
		}
		if got := shape(g, create(t, g, "named", gib, &recordpb.Rules{Disks: []string{"b"}})); got != "b" {
			t.Errorf("%s b was named, and a volume lies on %s", name, got)
		}
	}
}

// TestNoRoomToGrow: what is free is what was free before it was tried.
func TestNoRoomToGrow(t *testing.T) {
	g := group("a:10")
	create(t, g, "v", 4*gib, nil)
	if _, err := Resize(g, "v", 20*gib); !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), "(a 6 GiB)") {
		t.Errorf("grown beyond the disk: %v", err)
	}
}

func TestCopiesThatShareADomainDoNotGrow(t *testing.T) {
	g := group("a:10:n1", "b:10:n2")
	create(t, g, "v", 4*gib, &recordpb.Rules{Mirrors: 2, Apart: []string{"host"}})
	g.Disks[1].Domains = g.Disks[0].Domains
	if _, err := Resize(g, "v", 5*gib); !errors.Is(err, errFewDisks) || !strings.Contains(err.Error(), "share a host") {
		t.Errorf("grown: %v", err)
	}
}

func TestRulesForDisksThatAreGoneBlockNothing(t *testing.T) {
	g := group("a:10:n1", "b:10:n2", "c:10:n3", "d:10:n4", "e:10:n1")
	create(t, g, "v", gib, &recordpb.Rules{Mirrors: 2, Disks: []string{"host=n1", "host=n2", "host=n3"}})
	Find(g, "v").Rules.Disks = []string{"host=n1", "host=n2", "host=n3", "host=n9", "!gone"}
	if _, err := Resize(g, "v", 2*gib); err != nil {
		t.Error("resize:", err)
	}
	if _, err := Evacuate(g, "b", func([]byte) bool { return true }); err != nil {
		t.Error("evacuate:", err)
	}
	if v, err := AddMirror(g, "v", nil, nil); err != nil || UsesDisk(v, g.Disks[3].Id) {
		t.Error("another mirror within the other rules:", err)
	}
	if _, err := AddMirror(g, "v", []string{"host=n9"}, nil); !errors.Is(err, ErrInvalid) {
		t.Error("a new wish for an unknown host:", err)
	}
}
