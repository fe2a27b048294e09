package manager

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// twoTiers has three slow disks, the fast ones data04 to data06, and a volume db of 8 MiB on slow ones.
func twoTiers(t *testing.T, seed uint64, rules *v1.VolumeRules) *rigSite {
	c := newCountry(t)
	c.rand, c.diskSize, c.used = rand.New(rand.NewPCG(seed, 1)), 32*mib, true
	s := c.site("east", false, 6)
	s.markFast("data04", "data05", "data06")
	rules.Disks = []string{"!data04", "!data05", "!data06"}
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: 8 * mib, Rules: rules})
	s.m.lookup("data").editForTest(s, func(next *recordpb.Group) { layout.Find(next, "db").Rules.Disks = nil })
	return s
}

func (g *group) editForTest(s *rigSite, f func(next *recordpb.Group)) {
	s.inFiber(func() {
		edit := func(next *recordpb.Group) error { f(next); return nil }
		if err := g.Edit(g.life, records.Cause{}, false, edit); err != nil {
			s.t.Error(err)
		}
	})
}

func (s *rigSite) markFast(disks ...string) {
	for _, d := range disks {
		s.do(&v1.SetDiskRequest{Group: "data", Disk: d, Tier: new(layout.Fast)})
	}
}

func fastUpTo(limit int64) *v1.SetTierPolicyRequest {
	return &v1.SetTierPolicyRequest{
		Volume: "data/db", FastLimit: &limit, HalfLife: durationpb.New(4 * time.Second), Rate: new(int64(4 * mib)),
	}
}

// warm some MiBs of db by reads.
func (s *rigSite) warm(places ...int64) {
	data := make([]byte, block.Align)
	for range 200 {
		for _, at := range places {
			_ = s.submit("db", block.Request{Op: block.Read, Offset: at * mib, Length: block.Align, Data: data})
		}
	}
}

func (s *rigSite) tiers() *v1.TiersInfo {
	return s.do(&v1.ShowTiersRequest{Volume: "data/db"}).(*v1.ShowTiersResponse).Tiers
}

// tierMap has a letter for each MiB of db.
func (s *rigSite) tierMap() (letters string) {
	for _, r := range s.tiers().Volumes[0].Ranges {
		letters += strings.Repeat(r.Tier[:1], int(r.Length/mib))
	}
	return letters
}

func (s *rigSite) shiftings() []*recordpb.Shifting { return s.m.lookup("data").Config().Shiftings }

func (s *rigSite) reaches(tiers string, hot ...int64) {
	s.t.Helper()
	s.c.eventually("the tiers are "+tiers, func() bool {
		s.warm(hot...)
		return s.tierMap() == tiers && len(s.shiftings()) == 0
	})
}

func (s *rigSite) startsShifting(hot ...int64) {
	s.t.Helper()
	s.c.eventually("a move has begun", func() bool { s.warm(hot...); return len(s.shiftings()) > 0 })
}

func TestTierPolicyRefusals(t *testing.T) {
	s := twoTiers(t, 1, &v1.VolumeRules{Mirrors: 3})
	limit := new(int64(mib))
	for want, q := range map[string]*v1.SetTierPolicyRequest{
		"needs its limit":     {Paused: new(true)},
		"0 or more":           {FastLimit: new(int64(-1))},
		"regions of 1 MiB":    {FastLimit: new(int64(4096))},
		"such as 22:00-06:00": {FastLimit: limit, Window: new("22-6")},
		"two different":       {FastLimit: limit, Window: new("00:00-24:00")},
		"64 KiB":              {FastLimit: limit, Rate: new(int64(-1))},
		"half-life":           {FastLimit: limit, HalfLife: durationpb.New(0)},
		"takes no settings":   {FastLimit: limit, Clear: true},
		"one volume or one":   {FastLimit: limit, Set: "data/s"},
	} {
		q.Volume = "data/db"
		s.refuses(q, want)
	}
	s.refuses(&v1.SetTierPolicyRequest{Set: "data/s", FastLimit: limit}, "no volume set s")
	s.refuses(&v1.SetDiskRequest{Group: "data", Disk: "data01", Tier: new("warm")}, "fast, slow")
	s.do(&v1.SetDiskRequest{Group: "data", Disk: "data06", Tier: new("auto")})
	s.refuses(fastUpTo(mib), "can't be met", "a fast disk that no other copy uses", "--tier fast")
}

func TestTiersMoveWhatTheyShow(t *testing.T) {
	s := twoTiers(t, 1, &v1.VolumeRules{Mirrors: 2})
	s.put("db", 0, 8, 'a')
	s.warm(2, 5)
	s.c.runFor(time.Minute, nil)
	before := s.config()
	what := s.do(&v1.ShowTiersRequest{Volume: "data/db", FastLimit: new(int64(2 * mib))}).(*v1.ShowTiersResponse)
	if m := what.Tiers.Moves; len(m) != 2 || m[0].Offset != 2*mib || m[1].Offset != 5*mib {
		t.Errorf("a policy would move %v", m)
	}

	q, now := fastUpTo(2*mib), s.c.date()
	q.Window = new(now.Add(3*time.Minute).Format("15:04") + "-" + now.Format("15:04"))
	s.do(q)
	s.warm(2, 5)
	s.c.runFor(time.Minute, nil)
	if got := s.tiers(); s.tierMap() != "ssssssss" || !strings.Contains(fmt.Sprint(got.Waits), "moves only from") {
		t.Errorf("before the window: %v", got)
	}
	s.c.runFor(2*time.Minute, nil)
	s.reaches("ssfssfss", 2, 5)
	if _, err := markOutdated(before, s.config(), false); !strings.Contains(fmt.Sprint(err), "has moved since") {
		t.Errorf("UNSAFE: the records from before: %v", err)
	}

	s.reboot()
	s.scrub("db")
	if s.c.runFor(time.Minute, nil); s.tierMap() != "ssfssfss" {
		t.Errorf("after a restart and a scrub: %v", s.tiers())
	}
	s.reaches("fsssssfs", 0, 6)
	s.has("db", "aaaaaaaa")
}

func TestFailingFastDiskCostsUsersNothing(t *testing.T) {
	s := twoTiers(t, 1, &v1.VolumeRules{})
	s.put("db", 0, 8, 'a')
	s.do(fastUpTo(4 * mib))
	s.startsShifting(0, 1, 2, 3)
	s.refuses(&v1.SetTaskRequest{Id: "tier:data/db", Paused: new(true)}, "--pause")
	full := s.disks[layout.DiskByID(s.config(), s.shiftings()[0].Shifts[0].To.Disk).LastPath]
	full.Fault = func(*block.Request) error { return block.ErrNoSpace }
	s.put("db", 0, 4, 'b')
	s.c.eventually("it is reported", func() bool { return slices.Contains(s.events, "volume.tier-blocked") })
	if s.warm(0); !strings.Contains(fmt.Sprint(s.tiers().Obstacles), "the disk is full") {
		t.Errorf("%v", s.tiers())
	}
	s.c.eventually("the new places are given back", func() bool { return s.discards > 0 })
	full.Fault = nil
	s.reaches("ffffssss", 0, 1, 2, 3)
	s.has("db", "bbbbaaaa")
}

func TestTieredVolumeLeavesDisksPieceByPiece(t *testing.T) {
	s := twoTiers(t, 1, &v1.VolumeRules{Mirrors: 2})
	s.put("db", 0, 8, 'a')
	s.do(fastUpTo(2 * mib))
	s.reaches("sffsssss", 1, 2)
	fastDisk := func() string { return records.DiskNames(s.config(), layout.Find(s.config(), "db").Plexes[0])[1] }

	moves := s.do(&v1.EvacuateRequest{Group: "data", From: []string{fastDisk()}}).(*v1.EvacuateResponse).Moves
	if len(moves) != 1 || !moves[0].Partial || moves[0].Size > 5*mib {
		t.Errorf("%v", moves)
	}
	s.idles()
	s.plug("/new")
	s.do(&v1.ReplaceDiskRequest{Group: "data", Disk: fastDisk(), Path: "/new"})
	if s.idles(); s.tierMap() != "sffsssss" || len(s.config().Disks) != 6 {
		t.Errorf("after a replacement: %s on %v", s.tierMap(), s.config().Disks)
	}
	s.do(&v1.RemoveDiskRequest{Group: "data", Disk: fastDisk(), Evacuate: true})
	if s.idles(); s.tierMap() != "smmsssss" || len(s.tiers().Obstacles) == 0 {
		t.Errorf("with one fast disk left: %v", s.tiers())
	}
	s.has("db", "aaaaaaaa")
}

func TestSpareTakesOverFromAFastDisk(t *testing.T) {
	s := twoTiers(t, 1, &v1.VolumeRules{Mirrors: 2})
	s.do(&v1.SetDiskRequest{Group: "data", Disk: "data06", Spare: new(true)})
	s.put("db", 0, 8, 'a')
	s.do(fastUpTo(2 * mib))
	s.reaches("sffsssss", 1, 2)
	plex := func() *recordpb.Plex { return layout.Find(s.config(), "db").Plexes[0] }
	before := records.DiskNames(s.config(), plex())
	dead, _ := diskNamed(s.config(), before[1])
	s.disks[dead.LastPath].Fault = func(*block.Request) error { return block.ErrGone }
	delete(s.media, dead.LastPath)
	s.put("db", 0, 4, 'b')
	s.c.eventually("the copy is complete on its slow disk and the spare", func() bool {
		return plex().State == records.PlexActive &&
			slices.Equal(records.DiskNames(s.config(), plex()), []string{before[0], "data06"})
	})
	s.reaches("sssssffs", 5, 6)
	s.do(&v1.RemoveMirrorRequest{Volume: "data/db", Plex: 1})
	s.reboot()
	s.has("db", "bbbbaaaa")
}

func TestSplitDuringATierMove(t *testing.T) {
	s := twoTiers(t, 1, &v1.VolumeRules{})
	s.put("db", 0, 8, 'a')
	s.do(fastUpTo(4 * mib))
	s.startsShifting(0, 1, 2, 3)
	s.do(&v1.TransferRequest{
		Group: "data", Target: "other", Kind: v1.TransferKind_TRANSFER_KIND_SPLIT,
		Objects: []string{"data04", "data05", "data06"},
	})
	if s.c.runFor(10*time.Second, nil); len(s.shiftings()) > 0 || len(s.tiers().Obstacles) == 0 {
		t.Errorf("%v", s.tiers())
	}
	s.has("db", "aaaaaaaa")
}

func TestEachSiteHasItsOwnTiers(t *testing.T) {
	c, east, west := apart(t, nil)
	east.markFast("data01")
	west.markFast("data01")
	east.do(fastUpTo(2 * mib))
	position := func() (n int64) {
		for _, v := range west.iodState().Volumes {
			n += v.GetReplica().GetDurable()
		}
		return n
	}
	before := position()
	east.reaches("sffs", 1, 2)
	if c.runFor(5*time.Second, nil); position() != before || west.tiers().Policy != nil || west.tierMap() != "ssss" {
		t.Errorf("the other site has got %d bytes, and has %v", position()-before, west.tiers())
	}

	west.do(fastUpTo(mib))
	c.eventually("the Secondary has moved what is written", func() bool {
		for i := range int64(100) {
			data := bytes.Repeat([]byte{'a'}, block.Align)
			at := 2 * i * block.Align
			_ = east.submit("db", block.Request{Op: block.Write, Offset: at, Length: block.Align, Data: data})
		}
		return west.tierMap() == "fsss"
	})
	east.has("db", "aa..")
}

// TestTierChaos cuts the power and gives other commands while regions move, and users write to them.
func TestTierChaos(t *testing.T) {
	invariant.Thorough = true
	phases := map[recordpb.ShiftPhase]int{}
	for seed := range testkit.Seeds(0, 3) {
		rules := []*v1.VolumeRules{{}, {Mirrors: 2}, {Columns: 2}}[seed%3]
		s := &tierChaos{rigSite: twoTiers(t, seed, rules), rand: rand.New(rand.NewPCG(seed, 5))}
		s.model = make([]byte, 8*mib)
		s.do(fastUpTo(4 * mib))
		for range 10 {
			phase := layout.Copying + recordpb.ShiftPhase(s.rand.IntN(3))
			if s.workUntil(phase) {
				phases[phase]++
			}
			s.disturb()
		}
		s.idles()
		s.judge(seed)
	}
	if len(phases) != 3 {
		t.Errorf("only these phases were disturbed: %v", phases)
	}
}

type tierChaos struct {
	*rigSite
	rand            *rand.Rand
	model, snapshot []byte
}

// workUntil a move has a phase: users write, and heat other regions than before.
func (s *tierChaos) workUntil(phase recordpb.ShiftPhase) bool {
	reached := func() bool { return len(s.shiftings()) > 0 && s.shiftings()[0].Phase == phase }
	letters := s.tierMap()
	from := s.rand.IntN(len(letters))
	hot := int64(from+max(strings.IndexByte((letters + letters)[from:], 's'), 0)) % int64(len(letters))
	for i := range 200 {
		if i%10 == 0 && len(s.shiftings()) == 0 {
			s.warm(hot)
		}
		at := s.rand.Int64N(int64(len(s.model))/512-16) * 512
		if i%2 == 0 {
			at = hot*mib + at%(mib/2)
		}
		data := bytes.Repeat([]byte{byte(1 + s.rand.IntN(255))}, 512*(1+s.rand.IntN(16)))
		q := block.Request{Op: block.Write, Flags: block.FUA, Offset: at, Length: int64(len(data)), Data: data}
		if err := s.submit("db", q); err != nil {
			s.t.Fatal(err)
		}
		if copy(s.model[at:], data); s.c.runFor(50*time.Millisecond, reached) {
			return true
		}
	}
	return false
}

func (s *tierChaos) disturb() {
	attempt := func(q proto.Message) bool {
		_, err := s.try(q)
		s.t.Logf("%8.3f %T %[2]v: %v", s.c.now.Seconds(), q, err)
		return err == nil
	}
	switch s.rand.IntN(12) {
	case 0, 1, 2:
		s.reboot()
	case 3:
		s.restartVold()
	case 4, 5:
		s.startIod(false)
		s.m.IodUp()
	case 6:
		if attempt(&v1.ResizeVolumeRequest{Volume: "data/db", Size: int64(len(s.model)) + 2*mib}) {
			s.model = append(s.model, make([]byte, 2*mib)...)
		}
	case 7:
		sources := &v1.SnapshotSources{Volumes: []string{"db"}}
		if attempt(&v1.CreateSnapshotsRequest{Group: "data", Sources: sources, Names: map[string]string{"db": "s"}}) {
			s.snapshot = slices.Clone(s.model)
		}
	case 8:
		from := fmt.Sprintf("data0%d", 1+s.rand.IntN(6))
		attempt(&v1.EvacuateRequest{Group: "data", Volumes: []string{"db"}, From: []string{from}})
	case 9:
		attempt(&v1.RelayoutRequest{Volume: "data/db", Rules: &v1.VolumeRules{Layout: layout.Layouts[s.rand.IntN(3)]}})
	case 10:
		attempt(&v1.AddMirrorRequest{Volume: "data/db"})
	case 11:
		attempt(&v1.StopVolumeRequest{Volume: "data/db"})
		s.do(&v1.StartVolumeRequest{Volume: "data/db"})
	}
	s.c.runFor(time.Second, nil)
}

func (s *tierChaos) judge(seed uint64) {
	for name, want := range map[string][]byte{"db": s.model, "s": s.snapshot} {
		data := make([]byte, mib)
		for at := 0; at < len(want); at += mib {
			err := s.submit(name, block.Request{Op: block.Read, Offset: int64(at), Length: mib, Data: data})
			if err != nil || !bytes.Equal(data, want[at:at+mib]) {
				s.t.Errorf("seed %d: UNSAFE: MiB %d of %s differs: %v", seed, at/mib, name, err)
			}
		}
	}
	if v := s.scrub("db"); v.State != v1.VolumeState_VOLUME_STATE_HEALTHY || v.Healed > 0 {
		s.t.Errorf("seed %d: UNSAFE: %v", seed, v)
	}
	if fast := s.tiers().Volumes[0].Fast; fast > 4*mib {
		s.t.Errorf("seed %d: %d bytes are fast", seed, fast)
	}
}
