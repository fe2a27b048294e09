package diskgroup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// group of n disks on host a, with a value.
func group(t *testing.T, n int) (*world, *Machine) {
	t.Helper()
	w := newWorld(uint64(n), 7)
	m, err := w.create([]string{"d1", "d2", "d3", "d4", "d5"}[:n]...)
	if err == nil {
		err = w.commit(m, with(m.Config(), "old"))
	}
	if err != nil {
		t.Fatal(err)
	}
	return w, m
}

func (w *world) off(off bool, paths ...string) {
	for _, p := range paths {
		w.disk(p).off = off
	}
}

func (w *world) deport(t *testing.T, m *Machine) {
	t.Helper()
	w.release(m, recordpb.LockState_LOCK_STATE_FREE, Host{}, &recordpb.Cause{})
	if m.Outcome() != nil || !m.Ended() {
		t.Fatal(m.Outcome())
	}
}

func mustRefuse(t *testing.T, err, class error, says string) {
	t.Helper()
	if !errors.Is(err, class) || !strings.Contains(err.Error(), says) {
		t.Errorf("got %v; want %v that says %q", err, class, says)
	}
}

// TestIdentityNotName is R 1.01: a member is known by what stands on it, whatever its path is now.
func TestIdentityNotName(t *testing.T) {
	w, m := group(t, 3)
	w.deport(t, m)
	w.disk("d1").path, w.disk("d2").path, w.disk("d3").path = "x", "d1", "d2"
	m, err := w.importGroup(host("b"), ImportOptions{})
	if err != nil || valueOf(t, m.Config()) != "old" || m.Config().GetDisks()[0].GetName() != "d1" {
		t.Fatal(err)
	}
}

// TestFullIsRefusedBefore is R 1.04: a transaction that does not fit is refused before any copy is touched.
func TestFullIsRefusedBefore(t *testing.T) {
	w, m := group(t, 3)
	g := proto.CloneOf(m.Config())
	for i := range 40_000 {
		id := w.id()
		g.Volumes = append(g.Volumes, &recordpb.Volume{Name: fmt.Sprintf("x%d", i), Id: id[:]})
	}
	before := w.writes
	mustRefuse(t, w.commit(m, g), ondisk.ErrFull, "the smallest of its copies has")
	if w.writes != before || valueOf(t, m.Config()) != "old" {
		t.Error("it was begun")
	}
	if err := w.commit(m, with(m.Config(), "new")); err != nil {
		t.Error(err)
	}
}

// TestForceIsNotClear is R 1.11: each refusal has its own flag, no flag implies another, and what was overridden is recorded.
func TestForceIsNotClear(t *testing.T) {
	w, _ := group(t, 3)
	w.off(true, "d2", "d3")
	b := host("b")
	_, err := w.importGroup(b, ImportOptions{Force: true})
	mustRefuse(t, err, ErrInUse, "by host a")
	_, err = w.importGroup(b, ImportOptions{Clear: true})
	mustRefuse(t, err, ErrMissing, "1 of 3 copies of the configuration are here, more than half are needed; missing or damaged: d")
	m, err := w.importGroup(b, ImportOptions{Clear: true, Force: true, Cause: &recordpb.Cause{Actor: "uid 0"}})
	if err != nil {
		t.Fatal(err)
	}
	v, err := ondisk.Read(w.disk("d1"), simSize)
	if err != nil {
		t.Fatal(err)
	}
	var causes string
	for _, c := range v.Configs {
		causes += c.GetCause().GetActor() + " " + c.GetCause().GetAction() + "\n"
	}
	if !strings.Contains(causes, "uid 0 import; overridden: by host a") || !strings.Contains(causes, "1 of 3 copies") {
		t.Error(causes)
	}
	if len(m.Config().GetAncestors()) != 1 {
		t.Error("no new lineage")
	}
}

// TestStaleHostStops: the host whose lock was cleared finds that out at its next change, and writes nothing.
func TestStaleHostStops(t *testing.T) {
	w, a := group(t, 3)
	b, err := w.importGroup(host("b"), ImportOptions{Clear: true})
	if err != nil {
		t.Fatal(err)
	}
	before := w.writes
	mustRefuse(t, w.commit(a, with(a.Config(), "stale")), ErrTaken, "host b")
	if w.writes != before || !a.Ended() {
		t.Error("it wrote")
	}
	if _, err := a.Release(recordpb.LockState_LOCK_STATE_FREE, Host{}, nil); !errors.Is(err, ErrTaken) {
		t.Error(err)
	}
	if err := w.commit(b, with(b.Config(), "new")); err != nil {
		t.Error(err)
	}
}

// TestInterruptedClear: an import that cleared a lock and was interrupted gives its host nothing: the other one may live.
func TestInterruptedClear(t *testing.T) {
	for budget := range 40 {
		w, a := group(t, 3)
		w.budget = budget
		_, err := w.importGroup(host("b"), ImportOptions{Clear: true})
		if !w.cut {
			if err != nil || budget == 0 {
				t.Fatal(err)
			}
			return
		}
		w.cut, w.budget = false, -1
		m, err := w.importGroup(host("b"), ImportOptions{})
		if auto, why := w.find(host("b")).Autoimport(host("b")); err != nil && auto {
			t.Fatalf("after %d writes: %s", budget, why)
		}
		switch {
		case err == nil && m.Config().GetEpoch() > a.Config().GetEpoch()+1: // it had come to its end but for the copies
		case !errors.Is(err, ErrInUse):
			t.Fatalf("after %d writes: %v", budget, err)
		}
	}
	t.Fatal("it never ends")
}

// TestSerialSplitBrain is R 1.07 and R 1.16: where both sides were changed neither the higher number nor force decides, a person does.
func TestSerialSplitBrain(t *testing.T) {
	w, a := group(t, 2)
	w.deport(t, a)
	w.off(true, "d2")
	a, err := w.importGroup(host("a"), ImportOptions{Force: true})
	if err != nil {
		t.Fatal(err)
	}
	for range 5 { // far more changes than on the other side
		if err := w.commit(a, with(a.Config(), "on a")); err != nil {
			t.Fatal(err)
		}
	}
	w.deport(t, a)
	w.off(false, "d2")
	w.off(true, "d1")
	b, err := w.importGroup(host("b"), ImportOptions{Force: true})
	if err == nil {
		err = w.commit(b, with(b.Config(), "on b"))
	}
	if err != nil {
		t.Fatal(err)
	}
	w.deport(t, b)
	w.off(false, "d1")
	for _, o := range []ImportOptions{{}, {Force: true, Clear: true}} {
		_, err = w.importGroup(host("c"), o)
		mustRefuse(t, err, ErrParted, "they differ in volume v1: comment on a, then on b")
	}
	id := w.record("d2").GetId()
	c, err := w.importGroup(host("c"), ImportOptions{Choose: ondisk.IDOf(id)})
	if err != nil || valueOf(t, c.Config()) != "on b" {
		t.Fatal(err)
	}
	w.deport(t, c)
	c, err = w.importGroup(host("a"), ImportOptions{})
	if err != nil || valueOf(t, c.Config()) != "on b" {
		t.Fatal("the choice does not last", err)
	}
}

// TestOneSideAdvanced is R 1.16's automatic rule: if only one side was changed it wins, whichever numbers the other one has.
func TestOneSideAdvanced(t *testing.T) {
	w, a := group(t, 2)
	w.deport(t, a)
	w.off(true, "d2")
	a, err := w.importGroup(host("b"), ImportOptions{Force: true})
	if err == nil {
		err = w.commit(a, with(a.Config(), "new"))
	}
	if err != nil {
		t.Fatal(err)
	}
	w.deport(t, a)
	w.off(false, "d2")
	a, err = w.importGroup(host("c"), ImportOptions{})
	if err != nil || valueOf(t, a.Config()) != "new" {
		t.Fatal(err)
	}
}

// TestDoubles is R 1.15: two devices with one identity stop an import, in whichever order they are found.
func TestDoubles(t *testing.T) {
	w, m := group(t, 3)
	w.deport(t, m)
	for _, path := range []string{"a-copy", "z-copy"} {
		d := &simDisk{w: w, path: path, pages: w.disk("d2").pages}
		w.disks = append(w.disks, d)
		_, err := w.importGroup(host("b"), ImportOptions{Force: true, Clear: true, Adopt: true})
		mustRefuse(t, err, ErrDouble, path)
		w.disks = slices.DeleteFunc(w.disks, func(o *simDisk) bool { return o == d })
	}
	m, err := w.importGroup(host("b"), ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	// One that comes later is refused, and the disk in use goes on.
	f := *w.seen(host("b"))[0]
	f.Path = "later"
	_, err = m.Appeared(&f)
	mustRefuse(t, err, ErrDouble, "later")
	if err := w.commit(m, with(m.Config(), "new")); err != nil {
		t.Error(err)
	}
}

// TestClone: the only copies of disks that were made on other devices are refused, unless they are adopted.
func TestClone(t *testing.T) {
	_, running := group(t, 1)
	w, m := group(t, 1)
	w.deport(t, m)
	found := w.seen(host("b"))
	for _, f := range found {
		if f.Path == "d1" {
			f.Header.Fingerprint, f.Fingerprint = "serial=1", "serial=2"
		}
	}
	f := Judge(found)[0]
	_, err := f.Plan(host("b"), ImportOptions{Force: true, Clear: true}, w.id)
	mustRefuse(t, err, ErrClone, "d1")
	_, later := running.Appeared(found[slices.IndexFunc(found, (*Found).Clone)])
	mustRefuse(t, later, ErrClone, "d1")
	for _, advice := range []error{err, later} {
		if strings.Contains(advice.Error(), "disk clear") {
			t.Error("the advice would erase the only instance of a disk:", advice)
		}
	}
	if _, err := f.Plan(host("b"), ImportOptions{Adopt: true}, w.id); err != nil {
		t.Error(err)
	}
}

// TestNamesAndLocks: temporary imports, names, deport to one host, destroy and back, and what a host imports by itself.
func TestNamesAndLocks(t *testing.T) {
	w, m := group(t, 3)
	a, b := host("a"), host("b")
	auto := func(h Host, want bool, says string) {
		t.Helper()
		if got, why := w.find(h).Autoimport(h); got != want || !strings.Contains(why, says) {
			t.Errorf("%s: %v, %s", h.Name, got, why)
		}
	}
	auto(a, true, "this host had it")
	auto(b, false, "does not have it")
	w.release(m, recordpb.LockState_LOCK_STATE_RESERVED, b, &recordpb.Cause{})
	auto(a, false, "")
	auto(b, true, "deported to this host")
	_, err := w.importGroup(a, ImportOptions{})
	mustRefuse(t, err, ErrInUse, "by host b")
	m, err = w.importGroup(b, ImportOptions{Temporary: true, Rename: "other"})
	if err != nil || m.Config().GetName() != "other" || w.find(a).Name != "data" {
		t.Fatal(err, m.Lock())
	}
	auto(b, true, "")
	restarted := b
	restarted.Boot = ondisk.ID{99}
	auto(restarted, false, "until the host restarts")
	w.release(m, recordpb.LockState_LOCK_STATE_DESTROYED, Host{}, &recordpb.Cause{})
	_, err = w.importGroup(a, ImportOptions{Force: true, Clear: true})
	mustRefuse(t, err, ErrDestroyed, "to bring it back")
	m, err = w.importGroup(a, ImportOptions{Destroyed: true, Rename: "renamed"})
	if err != nil || m.Config().GetName() != "renamed" || w.find(a).Name != "renamed" {
		t.Fatal(err)
	}
	g := proto.CloneOf(m.Config())
	g.NoAutoimport = true
	if err := w.commit(m, g); err != nil {
		t.Fatal(err)
	}
	auto(a, false, "its configuration says so")
	_, err = w.importGroup(a, ImportOptions{Rename: "../x"})
	if err == nil || !strings.Contains(err.Error(), "a name has") {
		t.Error(err)
	}
}

// TestLevel: the format's level is raised by people, never lowered, and a group above what a release knows is left alone.
func TestLevel(t *testing.T) {
	w, m := group(t, 1)
	for _, level := range []uint32{0, MaxLevel + 1} {
		g := proto.CloneOf(m.Config())
		g.Level = level
		mustRefuse(t, w.commit(m, g), ErrLevel, "never lowered")
	}
	w.deport(t, m)
	f := w.find(host("a"))
	f.Config.Level = MaxLevel + 1
	_, err := f.Plan(host("a"), ImportOptions{Force: true, Clear: true}, w.id)
	mustRefuse(t, err, ErrLevel, "upgrade this host")
}

// TestRecordsWithoutTheHoleMap never get a disk that has one, by whichever way they come.
func TestRecordsWithoutTheHoleMap(t *testing.T) {
	w, m := group(t, 1)
	before, raised := proto.CloneOf(m.Config()), proto.CloneOf(m.Config())
	raised.Level, raised.Disks[0].HoleMap = 3, &recordpb.HoleMap{Id: 7}
	if err := w.commit(m, raised); err != nil {
		t.Fatal(err)
	}
	returning := *w.seen(host("a"))[0]
	returning.Header = &ondisk.Header{
		Disk: returning.Disk, Layout: returning.Layout, DiskHeader: proto.CloneOf(returning.DiskHeader),
	}
	returning.HoleMap++
	_, err := m.Appeared(&returning)
	mustRefuse(t, err, ErrHoleMap, "wrong data")
	w.deport(t, m)
	other := proto.CloneOf(m.Config())
	other.Disks[0].HoleMap.Id++
	f := w.find(host("a"))
	for _, records := range []*recordpb.Group{before, other} {
		_, err := f.Plan(host("a"), ImportOptions{Restore: records, Force: true}, w.id)
		mustRefuse(t, err, ErrHoleMap, "wrong data")
	}
	if _, err := f.Plan(host("a"), ImportOptions{Restore: m.Config()}, w.id); err != nil {
		t.Error(err)
	}
}

// TestLargeGroup: a thousand disks and ten thousand mirrored volumes fit into the private region of usual disks.
func TestLargeGroup(t *testing.T) {
	w := newWorld(1, 0)
	id, lineage := w.id(), w.id()
	g := &recordpb.Group{Name: "large", Id: id[:], Lineage: lineage[:], Level: 1}
	for i := range 1000 {
		id := w.id()
		g.Disks = append(g.Disks, &recordpb.Disk{Name: fmt.Sprintf("disk%04d", i), Id: id[:], Size: 1 << 40, BlockSize: 512, PublicOffset: 64 << 20, PublicLength: 1<<40 - 64<<20,
			Serial: fmt.Sprintf("wwid=naa.5000c500%08x", w.rng.Uint32()), LastPath: "/dev/sdabc", LastHost: "n1", Domains: []string{fmt.Sprintf("rack=%d", i/20)}})
	}
	for i := range 10_000 {
		id := w.id()
		v := &recordpb.Volume{Name: fmt.Sprintf("volume%05d", i), Id: id[:], Length: 10 << 30, Region: 1 << 20, Checksums: true, ReadPolicy: "select"}
		for p := range 2 {
			d := g.Disks[(2*i+p)%1000]
			v.Plexes = append(v.Plexes, &recordpb.Plex{Number: uint32(p), State: recordpb.PlexState_PLEX_STATE_ACTIVE, Columns: []*recordpb.Column{{Pieces: []*recordpb.Piece{
				{Kind: &recordpb.Piece_Subdisk{Subdisk: &recordpb.Subdisk{Disk: d.Id, Offset: 64<<20 + int64(i/500)*(11<<30), Length: 10 << 30}}}}}}})
		}
		g.Volumes = append(g.Volumes, v)
	}
	if err := Check(g); err != nil {
		t.Fatal(err)
	}
	c, err := ondisk.Encode(g)
	if err != nil {
		t.Fatal(err)
	}
	l, err := ondisk.Plan(1<<40, 0)
	if err != nil || c.Stored() > l.Capacity()/4 {
		t.Errorf("%d of %d bytes", c.Stored(), l.Capacity())
	}
}

// TestTasksSurvive is R 1.13: where long work stands goes with the group.
func TestTasksSurvive(t *testing.T) {
	w, m := group(t, 3)
	g := proto.CloneOf(m.Config())
	g.Tasks = []*recordpb.Task{{Kind: "scrub", Volume: "v1", Checkpoint: 123 << 20}}
	if err := w.commit(m, g); err != nil {
		t.Fatal(err)
	}
	w.deport(t, m)
	m, err := w.importGroup(host("b"), ImportOptions{})
	if err != nil || len(m.Config().GetTasks()) != 1 || m.Config().GetTasks()[0].GetCheckpoint() != 123<<20 {
		t.Fatal(err)
	}
}

// TestHalfIsNotEnough: of two disks one is enough on the host that has the group, whose own record votes, and nowhere else.
func TestHalfIsNotEnough(t *testing.T) {
	w, _ := group(t, 2)
	w.off(true, "d2")
	a, err := w.importGroup(host("a"), ImportOptions{})
	if err != nil || valueOf(t, a.Config()) != "old" {
		t.Fatal(err)
	}
	w, _ = group(t, 2)
	w.off(true, "d2")
	_, err = w.importGroup(host("b"), ImportOptions{Clear: true})
	mustRefuse(t, err, ErrMissing, "the record of host a")
}

// TestRottenCopy: a disk that has lost the newest configuration does not vote for the older one that it still has.
func TestRottenCopy(t *testing.T) {
	w, m := group(t, 1)
	w.deport(t, m)
	v, err := ondisk.Read(w.disk("d1"), simSize)
	if err != nil {
		t.Fatal(err)
	}
	w.disk("d1").pages[v.Layout.Slots[v.Slot()].Offset][100]++
	_, err = w.importGroup(host("a"), ImportOptions{})
	mustRefuse(t, err, ErrMissing, "0 of 1 copies")
	m, err = w.importGroup(host("a"), ImportOptions{Force: true})
	if err != nil || valueOf(t, m.Config()) != "" {
		t.Fatal(err)
	}
}

// TestRestore: a saved configuration takes the place of one that is lost, or wrong.
func TestRestore(t *testing.T) {
	w, m := group(t, 2)
	saved := m.Config()
	if err := w.commit(m, with(m.Config(), "wrong")); err != nil {
		t.Fatal(err)
	}
	w.deport(t, m)
	m, err := w.importGroup(host("a"), ImportOptions{Restore: saved})
	if err != nil || valueOf(t, m.Config()) != "old" {
		t.Fatal(err)
	}
	w.deport(t, m)
	for _, p := range []string{"d1", "d2"} {
		v, err := ondisk.Read(w.disk(p), simSize)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range v.Layout.Slots {
			delete(w.disk(p).pages, s.Offset)
		}
	}
	_, err = w.importGroup(host("b"), ImportOptions{Force: true})
	mustRefuse(t, err, ErrNoConfig, "can be restored")
	m, err = w.importGroup(host("b"), ImportOptions{Restore: saved})
	if err != nil || valueOf(t, m.Config()) != "old" {
		t.Fatal(err)
	}
	other := proto.CloneOf(saved)
	other.Id = make([]byte, 16)
	if _, err := w.find(host("b")).Plan(host("b"), ImportOptions{Restore: other}, w.id); !errors.Is(err, ErrNoConfig) {
		t.Error(err)
	}
}

// TestSpread: copies are on disks that fail apart from each other, and their number is odd.
func TestSpread(t *testing.T) {
	g := &recordpb.Group{WantCopies: 3}
	for i := range 6 {
		g.Disks = append(g.Disks, &recordpb.Disk{Name: fmt.Sprint(i), Id: append(make([]byte, 15), byte(i+1)), Domains: []string{fmt.Sprintf("rack=%d", i/2)}, Failing: i == 2})
	}
	all := func(ondisk.ID) bool { return true }
	own := &recordpb.Copy{Disk: append(make([]byte, 15), 99), Host: "a"}
	var got []byte
	for _, c := range spread(g, own, all) {
		got = append(got, c.GetDisk()[15])
	}
	if !slices.Equal(got, []byte{1, 4, 5}) {
		t.Error(got)
	}
	if n := len(spread(g, own, func(id ondisk.ID) bool { return id[15] < 3 })); n != 3 {
		t.Error(n, "copies of two disks and a record")
	}
	if spread(g, own, func(ondisk.ID) bool { return false }) != nil {
		t.Error("a host's record alone")
	}
}

// TestCheck finds everything that is wrong.
func TestCheck(t *testing.T) {
	w, m := group(t, 2)
	_ = w
	d := m.Config().GetDisks()[0]
	piece := func(disk []byte, offset, length int64) *recordpb.Plex {
		return &recordpb.Plex{Columns: []*recordpb.Column{{Pieces: []*recordpb.Piece{{Kind: &recordpb.Piece_Subdisk{Subdisk: &recordpb.Subdisk{Disk: disk, Offset: offset, Length: length}}}}}}}
	}
	for says, change := range map[string]func(g *recordpb.Group){
		"both have byte 5242880": func(g *recordpb.Group) {
			g.Volumes[0].Plexes = []*recordpb.Plex{piece(d.GetId(), 4<<20, 2<<20), piece(d.GetId(), 5<<20, 1<<20)}
		},
		"not in the group": func(g *recordpb.Group) {
			g.Volumes[0].Plexes = []*recordpb.Plex{piece([]byte("0123456789abcdef"), 4<<20, 1<<20)}
		},
		"1048576 bytes at 0 of disk d1, whose":                   func(g *recordpb.Group) { g.Volumes[0].Plexes = []*recordpb.Plex{piece(d.GetId(), 0, 1<<20)} },
		"4611686018427387904 bytes at 4194304 of disk d1, whose": func(g *recordpb.Group) { g.Volumes[0].Plexes = []*recordpb.Plex{piece(d.GetId(), 4<<20, 1<<62)} },
		"have one identity":                                      func(g *recordpb.Group) { g.Volumes[1].Id = g.Volumes[0].Id },
		"volume v1 is there twice":                               func(g *recordpb.Group) { g.Volumes[1].Name = "v1" },
		"disk d1 is there twice":                                 func(g *recordpb.Group) { g.Disks[1].Name = "d1" },
		`a name has 1 to 63`:                                     func(g *recordpb.Group) { g.Name = "a b" },
		"nested more than":                                       func(g *recordpb.Group) { nest(g.Volumes[0], 9) },
	} {
		g := proto.CloneOf(m.Config())
		change(g)
		if err := Check(g); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", says, err)
		}
	}
	if err := Check(m.Config()); err != nil {
		t.Error(err)
	}
}

func nest(v *recordpb.Volume, depth int) {
	if depth > 0 {
		below := &recordpb.Volume{Id: append(make([]byte, 15), byte(100+depth))}
		v.Plexes = []*recordpb.Plex{{Columns: []*recordpb.Column{{Pieces: []*recordpb.Piece{{Kind: &recordpb.Piece_Volume{Volume: below}}}}}}}
		nest(below, depth-1)
	}
}

// TestHangingIsLeft: who waits for quiet does not wait for a disk that hangs longer than one step.
func TestHangingIsLeft(t *testing.T) {
	w, m := group(t, 3)
	work, err := m.Commit(with(m.Config(), "new"), &recordpb.Cause{})
	if err != nil || len(work) != 3 {
		t.Fatal(err)
	}
	w.run(m, work[1:])
	if m.Busy() || m.Outcome() != nil || m.Quiet() {
		t.Error("one of three hangs", m.Outcome())
	}
	w.run(m, m.Expire())
	if !m.Quiet() {
		t.Error("it is waited for")
	}
	late := m.devices[work[0].Path]
	w.run(m, work[:1]) // it answers after all, and is brought up to date
	if late.have != m.config || late.marked != m.config {
		t.Error("it was left behind")
	}
}

// TestPromise is G3: an importer writes no configuration before a majority has its lock.
func TestPromise(t *testing.T) {
	w, m := group(t, 3)
	w.deport(t, m)
	p, err := w.find(host("b")).Plan(host("b"), ImportOptions{}, w.id)
	if err != nil {
		t.Fatal(err)
	}
	m, work := Start(p)
	for i, one := range work[:2] {
		if m.Locked() {
			t.Fatalf("locked with %d of 3 promises", i)
		}
		if more := m.Done(one, one.Do(w.disk(one.Path), simSize)); len(more) > 0 {
			t.Fatal("a disk was given more than the lock")
		}
	}
	if !m.Locked() {
		t.Error("not locked with 2 of 3 promises")
	}
}
