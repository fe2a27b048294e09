package manager

import (
	"bytes"
	"slices"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
)

// diff has for each MiB an "x" if some range touches it.
func (s *rigSite) diff(from, to string) string {
	s.t.Helper()
	m := s.do(&v1.DiffSnapshotsRequest{Group: "data", From: from, To: to}).(*v1.DiffSnapshotsResponse)
	marks := bytes.Repeat([]byte{'.'}, int(m.Size/mib))
	for _, r := range m.Ranges {
		for i := r.Offset / mib; i*mib < r.Offset+r.Length; i++ {
			marks[i] = 'x'
		}
	}
	return string(marks)
}

func TestDiffAcrossGrowth(t *testing.T) {
	s := newCountry(t).site("east", false, 2)
	expect := func(from, to, want string) {
		t.Helper()
		if got := s.diff(from, to); got != want {
			t.Errorf("from %s to %q: %q, want %q", from, to, got, want)
		}
	}
	s.create("db", 2)
	s.snapshot("db", "first")
	s.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 4 * mib})
	s.reboot()
	s.put("db", 3, 1, 'a')
	s.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 6 * mib})
	expect("first", "", "...x..")

	s.snapshot("db", "second")
	s.put("second", 4, 1, 'b')
	expect("first", "second", "...xx.")
	expect("second", "first", "..")

	s.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 7 * mib, NoZero: true})
	expect("first", "", "...x..x")
	s.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 9 * mib})
	s.snapshot("db", "third")
	expect("second", "third", "....x.x..")
}

func TestDiffHasWhatOnlyTheReplicasLogHas(t *testing.T) {
	_, east, _ := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	east.snapshot("db", "first")
	write := block.Request{Op: block.Write, Flags: block.FUA, Offset: 3 * mib, Length: 4096, Data: make([]byte, 4096)}
	if err := east.submit("db", write); err != nil {
		t.Fatal(err)
	}
	v, err := east.path.Find(layout.Find(east.config(), "db").Id)
	if err != nil {
		t.Fatal(err)
	}
	var runs []nbd.Run
	v.Changed("first", 0, 8*mib, 256, func(all []nbd.Run) { runs = all })
	if got := east.diff("first", ""); got != "...x...." {
		t.Errorf("the diff is %q", got)
	}
	want := []nbd.Run{{Length: 3 * mib}, {Length: 4096, Changed: true}, {Length: 5*mib - 4096}}
	if !slices.Equal(runs, want) {
		t.Errorf("the bitmap is %v", runs)
	}
	if state := east.state(); state.Applied == state.End.Offset {
		t.Error("the volume has got the write too early for this test")
	}
}

func TestDifferingBytes(t *testing.T) {
	s := newCountry(t).site("east", false, 2)
	s.create("db", 2)
	s.snapshot("db", "first")
	write := block.Request{Op: block.Write, Offset: mib, Length: 4096, Data: make([]byte, 4096)}
	if err := s.submit("db", write); err != nil {
		t.Fatal(err)
	}
	s.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 4 * mib, NoZero: true}) // a restore leaves that part alone
	first := layout.Find(s.config(), "first")
	for group, want := range map[string]int64{"data": 4096, "unknown": 2 * mib} {
		var got int64
		s.inFiber(func() { got = s.m.snapshots.DifferingBytes(t.Context(), group, first) })
		if got != want {
			t.Errorf("in group %s %d bytes differ, want %d", group, got, want)
		}
	}
}
