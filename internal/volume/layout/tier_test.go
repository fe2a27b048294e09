package layout

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// tiered is a group whose disks are fast if their names begin with "ssd", and its volume v with a policy.
func tiered(t *testing.T, length, limit int64, rules *recordpb.Rules, disks ...string) Tiering {
	g := group(disks...)
	if rules == nil {
		rules = &recordpb.Rules{}
	}
	named := len(rules.Disks) > 0
	for _, d := range g.Disks {
		if strings.HasPrefix(d.Name, "ssd") {
			d.DeviceTier = Fast
		} else if !named {
			rules.Disks = append(rules.Disks, d.Name)
		}
	}
	v := create(t, g, "v", length, rules)
	v.Rules.Disks = nil
	v.TierPolicy = &recordpb.TierPolicy{FastLimit: limit, HalfLife: 3600}
	x := Tiering{Group: g, Pool: PoolOf(g, v), Heat: map[string]Heat{}, Usable: func([]byte) bool { return true }}
	x.warm("v", func(int) float32 { return 0 })
	return x
}

// warm a volume for a day, with as many counters as iod has.
func (t Tiering) warm(name string, accesses func(i int) float32) {
	length := Find(t.Group, name).Length
	h := Heat{Region: Unit, Watched: 24 * time.Hour, Span: time.Hour}
	for h.Region<<14 < length {
		h.Region *= 2
	}
	for i := 0; int64(i)*h.Region < length; i++ {
		h.Accesses = append(h.Accesses, accesses(i))
	}
	t.Heat[name] = h
}

func hotAt(regions ...int) func(int) float32 {
	return func(i int) (n float32) {
		for rank, r := range regions {
			if r == i {
				n = 1e6 - float32(rank)
			}
		}
		return n
	}
}

// settle makes all moves, and returns how many bytes they have copied.
func (t Tiering) settle(test *testing.T) (copied int64) {
	test.Helper()
	for g := t.Group; ; {
		v, shifts := t.Next()
		if len(shifts) == 0 {
			if moves := t.Plan().Moves; len(moves) > 0 {
				test.Fatalf("%d moves are shown, and none is made", len(moves))
			}
			return copied
		}
		g.Shiftings = []*recordpb.Shifting{{Volume: v.Id, Phase: Copying, Shifts: shifts}}
		copied += ShiftedBytes(g.Shiftings[0])
		for len(g.Shiftings) > 0 {
			if err := Check(g); err != nil {
				test.Fatal(err)
			}
			AdvanceShifting(g, v.Id)
		}
		if copied > 100*v.Length {
			test.Fatal("the moves never end")
		}
	}
}

// onFast are the numbers of the regions there, by volume.
func (t Tiering) onFast() string {
	var all [][]int
	for _, v := range t.Plan().Volumes {
		var some []int
		for i, r := range v.Regions {
			if r.AllFast {
				some = append(some, i)
			}
		}
		all = append(all, some)
	}
	return fmt.Sprint(all)
}

func (t Tiering) expect(test *testing.T, what, want string) {
	test.Helper()
	if t.settle(test); t.onFast() != want {
		test.Errorf("%s: %s are fast, want %s", what, t.onFast(), want)
	}
}

func TestTiersFollowTheHeat(t *testing.T) {
	x := tiered(t, 64*Unit, 2*Unit, nil, "hdd:1", "ssd:1")
	home := proto.CloneOf(x.Volumes[0].Plexes[0].Columns[0])
	x.expect(t, "idle", "[[]]")
	x.warm("v", hotAt(7, 30, 31))
	x.expect(t, "hot", "[[7 30]]")
	x.warm("v", func(i int) float32 { return map[int]float32{7: 600, 30: 600, 31: 1100}[i] })
	x.expect(t, "a little hotter elsewhere", "[[7 30]]")

	x.warm("v", hotAt(1, 2))
	young := x.Heat["v"]
	young.Watched = 10 * time.Minute
	x.Heat["v"] = young
	x.expect(t, "soon after a restart", "[[7 30]]")
	x.warm("v", func(int) float32 { return 0 })
	x.expect(t, "without any heat", "[[7 30]]")
	x.warm("v", hotAt(1, 2))
	x.expect(t, "much hotter elsewhere", "[[1 2]]")

	x.Policy.FastLimit = Unit
	x.expect(t, "a lower limit", "[[1]]")
	x.Policy.FastLimit = 0
	if x.expect(t, "no limit left", "[[]]"); !proto.Equal(x.Volumes[0].Plexes[0].Columns[0], home) {
		t.Errorf("the data has not gone home: %v", x.Volumes[0].Plexes)
	}
}

func TestTiersIgnoreChance(t *testing.T) {
	x, random := tiered(t, gib, 100*Unit, nil, "hdd:2", "ssd:1"), rand.New(rand.NewPCG(1, 2))
	for _, mean := range []int{1000, 3, 10, 30, 100} {
		x.warm("v", func(int) (n float32) {
			for range 10 * mean {
				n += float32(random.IntN(10) / 9)
			}
			return n
		})
		if copied := x.settle(t); (copied > 0) != (mean == 1000) {
			t.Errorf("an even load of %d accesses a region moves %s", mean, Bytes(copied))
		}
	}
}

func TestTiersOfASet(t *testing.T) {
	x := tiered(t, 8*Unit, 3*Unit, nil, "hdd:1", "ssd:1")
	g := x.Group
	create(t, g, "w", 8*Unit, nil)
	g.VolumeSets = []*recordpb.VolumeSet{{Name: "s", Volumes: []string{"v", "w"}, TierPolicy: x.Policy}}
	g.Volumes[0].TierPolicy = nil
	x.Pool = PoolOf(g, g.Volumes[1])
	x.warm("v", hotAt(0, 1, 2))
	x.expect(t, "one is not served", "[[0 1 2] []]")
	x.warm("v", hotAt(2))
	x.warm("w", hotAt(4, 5))
	x.expect(t, "both", "[[2] [4 5]]")
}

func TestTiersKeepCopiesApart(t *testing.T) {
	for _, layout := range []string{Mirror, MirrorStripe, StripeMirror} {
		rules := &recordpb.Rules{Layout: layout}
		if layout != Mirror {
			rules.Columns = 3
		}
		x := tiered(t, 96*Unit, 12*Unit, rules, "a:1:n1", "b:1:n1", "c:1:n1", "d:1:n2", "e:1:n2", "f:1:n2",
			"ssd1:1:n1", "ssd2:1:n1", "ssd3:9:n3")
		x.warm("v", hotAt(10, 50))
		if why := x.Plan().Impossible; x.settle(t) > 0 || !strings.Contains(fmt.Sprint(why), "fast disk with host=n2") {
			t.Errorf("%s without a fast disk on n2: %q", layout, why)
		}
		x.Group.Disks[7].Domains = []string{"host=n2"}
		x.expect(t, layout, map[bool]string{true: "[[10 50]]", false: "[[3 16]]"}[layout == Mirror])
		for _, part := range below(x.Volumes[0]) {
			for _, p := range part.Plexes {
				hosts, all := map[string]bool{}, newSpace(x.Group)
				walkPlex(p, func(s *recordpb.Subdisk) { hosts[all.disk(s.Disk).record.Domains[0]] = true })
				if len(hosts) != 1 {
					t.Errorf("UNSAFE: %s: %s", layout, shape(x.Group, x.Volumes[0]))
				}
			}
		}
	}
	x := tiered(t, 8*Unit, Unit, &recordpb.Rules{Mirrors: 2}, "a:1", "b:1", "ssd:1")
	if x.warm("v", hotAt(1)); x.settle(t) > 0 || len(x.Plan().Impossible) == 0 {
		t.Errorf("UNSAFE: two copies share the only fast disk: %s", shape(x.Group, x.Volumes[0]))
	}
}

func TestRefusalNamesWhyAFastDiskIsUnsuited(t *testing.T) {
	for want, spoil := range map[string]func(*recordpb.Volume, *recordpb.Disk){
		"ssd has sectors of 4096": func(_ *recordpb.Volume, d *recordpb.Disk) { d.BlockSize = 4096 },
		"rules exclude disk ssd":  func(v *recordpb.Volume, _ *recordpb.Disk) { v.Rules.Disks = []string{"!ssd"} },
		"is leaving disk ssd":     func(v *recordpb.Volume, d *recordpb.Disk) { v.Vacates = [][]byte{d.Id} },
	} {
		x := tiered(t, 8*Unit, Unit, nil, "hdd:1", "ssd:1")
		spoil(x.Volumes[0], x.Group.Disks[1])
		if why := fmt.Sprint(x.Plan().Impossible); !strings.Contains(why, want) {
			t.Errorf("%s; want %q", why, want)
		}
	}
}

func TestFullTiers(t *testing.T) {
	x := tiered(t, 64*Unit, 32*Unit, nil, "hdd:1", "ssd:1")
	x.Group.Disks[1].PublicLength = 6 * Unit // three regions, the map and the journal
	x.warm("v", hotAt(1, 2, 3, 4, 5))
	x.expect(t, "full", "[[1 2 3]]")
	if why := fmt.Sprint(x.Plan().Obstacles); !strings.Contains(why, "the fast tier is full") {
		t.Error(why)
	}
	x.warm("v", hotAt(1, 2, 40))
	x.expect(t, "full, with other heat", "[[1 2 40]]")

	x.Group.Disks[0].Reserve = true
	x.Group.Disks = append(x.Group.Disks, group("a:1", "b:1", "tiny:0").Disks[2])
	x.Policy.FastLimit = 0
	x.expect(t, "no room below", "[[1 2 40]]")
	if why := fmt.Sprint(x.Plan().Obstacles); !strings.Contains(why, "the slow tier is full") {
		t.Error(why)
	}
}

func TestTiersAt16TiB(t *testing.T) {
	for _, home := range []string{"hdd", "ssd"} {
		x := tiered(t, 16<<40, 100*gib, &recordpb.Rules{Disks: []string{home}}, "hdd:17000", "ssd:17000")
		random := rand.New(rand.NewPCG(3, 4))
		x.warm("v", func(int) float32 { return float32(50 / random.Float64()) })
		if home == "ssd" { // to copy it all would be 4,000 shiftings
			if moves := x.Plan().Moves; len(moves) == 0 || len(moves) > 101 {
				t.Errorf("16 TiB go down in %d runs", len(moves))
			}
			continue
		}
		for range 2 {
			x.settle(t)
			if fast, size := x.Plan().Volumes[0].Fast, proto.Size(x.Group); fast != 100*gib || size > 32<<10 {
				t.Errorf("%s are fast, in records of %d bytes", Bytes(fast), size)
			}
			x.warm("v", func(int) float32 { return float32(50 / random.Float64()) })
		}
	}
}

func TestSinkingVolumeStaysInFewPieces(t *testing.T) {
	x := tiered(t, 200*gib, gib, &recordpb.Rules{Disks: []string{"ssd"}}, "hdd:201", "ssd:201")
	x.warm("v", hotAt(5000))
	if x.settle(t); len(Used(x.Volumes[0])) > 12 || x.Plan().Volumes[0].Fast != gib {
		t.Errorf("%d subdisks: %s", len(Used(x.Volumes[0])), shape(x.Group, x.Volumes[0]))
	}
}

func TestNewSpaceAvoidsTheFastTier(t *testing.T) {
	x := tiered(t, 8*Unit, Unit, nil, "hdd:1", "ssd:9")
	g, ssd := x.Group, x.Group.Disks[1].Id
	x.warm("v", hotAt(7))
	x.settle(t)
	grown, err := Resize(g, "v", 64*Unit)
	if err != nil || shape(g, grown) != "hdd+ssd+hdd" {
		t.Errorf("grown: %v, %v", grown, err)
	}
	if UsesDisk(create(t, g, "w", Unit, nil), ssd) {
		t.Error("a new volume takes the fast disk")
	}
	if _, err := Create(g, Spec{Name: "big", Length: 2 * gib}, ids()); !strings.Contains(fmt.Sprint(err), "kept for") {
		t.Errorf("a volume that only the fast disk could take: %v", err)
	}
	create(t, g, "named", 2*gib, &recordpb.Rules{Disks: []string{"ssd"}})
}

// TestGoldenTiers: a later release follows the policies and ends the moves that this one has recorded.
func TestGoldenTiers(t *testing.T) {
	place := func(disk byte) *recordpb.Subdisk { return &recordpb.Subdisk{Disk: []byte{disk}, Offset: 2, Length: 3} }
	policy := &recordpb.TierPolicy{FastLimit: 1, WindowStart: 2, WindowEnd: 3, Rate: 4, HalfLife: 5, Paused: true}
	got, want := &recordpb.Group{}, &recordpb.Group{
		Disks:      []*recordpb.Disk{{Tier: Fast, DeviceTier: Slow}},
		Volumes:    []*recordpb.Volume{{TierPolicy: policy, Vacates: [][]byte{{9}}}},
		VolumeSets: []*recordpb.VolumeSet{{TierPolicy: &recordpb.TierPolicy{FastLimit: 7}}},
		Shiftings: []*recordpb.Shifting{{
			Volume: []byte{1}, Import: []byte{2}, Generation: 3, Phase: Paired, Rate: 4,
			Shifts: []*recordpb.Shift{{From: place(5), To: place(6)}},
		}},
	}
	stored, _ := hex.DecodeString("520e" + "e2030466617374" + "ea0304736c6f77" +
		"5a13" + "ea030c080110021803200428053001" + "f2030109" + "6205" + "e203020807" +
		"fa0320" + "0a0101" + "120102" + "1803" + "2002" +
		"2a12" + "0a070a010510021803" + "12070a010610021803" + "3004")
	if err := proto.Unmarshal(stored, got); err != nil || !proto.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}
