package target

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// scatteredSize has a dozen pages of checksums.
const scatteredSize = 12 * sumsPerPage * page

// scattered is a mirror under fast random writes, whose checksums do not fit in memory.
type scattered struct {
	*bench
	table *tablepb.Table
	want  []byte
	rand  *rand.Rand
}

func newScattered(t *testing.T) *scattered {
	const maps, sums = 50 << 20, 52 << 20
	s := &scattered{bench: newBench(t, 1, 2, 54<<20, 512), rand: rand.New(rand.NewPCG(1, 2))}
	root := mirrorOf(1, region, scatteredSize, 0, 1)
	root.GetMirror().Checksums = true
	for i, p := range root.GetMirror().Plexes {
		p.Map = extentOf(i, maps, MapLength(scatteredSize, region))
		p.Sums = extentOf(i, sums, SumsLength(scatteredSize))
	}
	s.table = tableOf(root)
	s.volume.DirtyRegions = 64
	s.volume.Sums.limit = 8
	s.volume.Sums.notes.limit = 400
	s.load(s.table)
	s.want = pattern(scatteredSize, 1)
	s.must(block.Write, 0, s.want)
	s.loop.RunFor(5 * time.Second)
	return s
}

// write so many random blocks. Some writes cover a part of a block, and each is read back with another block.
func (s *scattered) write(t *testing.T, n int) {
	t.Helper()
	got := make([]byte, page)
	for range n {
		at, length := s.rand.Int64N(scatteredSize/page)*page, page
		if s.rand.IntN(50) == 0 {
			length = 512
		}
		data := s.want[at : at+int64(length)]
		copy(data, pattern(length, s.rand.Uint64()))
		s.must(block.Write, at, data)
		for _, at := range []int64{at, s.rand.Int64N(scatteredSize/page) * page} {
			if s.must(block.Read, at, got); !bytes.Equal(got, s.want[at:at+page]) {
				t.Fatalf("the block at %d is read wrongly", at)
			}
		}
	}
}

// stopAndVerify that each disk has the right checksum of every block, except for so many unknown ones.
func (s *scattered) stopAndVerify(t *testing.T, mayBeUnknown int) {
	t.Helper()
	ended := errors.New("it does not end")
	s.volume.Stop(func(err error) { ended = err })
	if s.loop.RunFor(time.Minute); ended != nil || s.volume.Sums.notes.used != 0 {
		t.Fatalf("the stop leaves %d notes: %v", s.volume.Sums.notes.used, ended)
	}
	m := s.table.Root.GetMirror()
	for i, p := range m.Plexes {
		disk := bytes.Clone(s.disks[diskID(i)].Bytes())
		if wrong := wrongSums(t, disk, p, m.Id, scatteredSize); len(wrong) > 0 {
			t.Errorf("plex %d has wrong checksums of the blocks %v", i, wrong)
		}
		for at := 0; at < scatteredSize; at += page {
			disk[at]++
		}
		if unknown := scatteredSize/page - len(wrongSums(t, disk, p, m.Id, scatteredSize)); unknown > mayBeUnknown {
			t.Errorf("plex %d has no checksums of %d blocks", i, unknown)
		}
	}
}

// TestPostponedChecksums verify reads at once, and reach the disks.
func TestPostponedChecksums(t *testing.T) {
	s := newScattered(t)
	s.write(t, 3000)
	s.loop.RunFor(3 * time.Second)
	const at = 5 * sumsPerPage * page
	copy(s.want[at:], "new")
	s.must(block.Write, at, s.want[at:at+page])
	if !s.volume.mirrors[0].sums.postponed.has(5) {
		t.Fatal("the write has left no note")
	}
	s.disks[diskID(0)].Rot(at)
	s.disks[diskID(1)].Rot(at)
	if err := s.do(block.Read, at, page, make([]byte, page)); !errors.Is(err, errChecksum) {
		t.Errorf("a read of a rotten block answers %v", err)
	}
	s.must(block.Write, at, s.want[at:at+page])
	s.stopAndVerify(t, 0)
}

// TestBadPageInARun costs its neighbours no checksums, though they are read with it.
func TestBadPageInARun(t *testing.T) {
	s := newScattered(t)
	bad := s.table.Root.GetMirror().Plexes[0].Sums.GetExtent().Offset + sumsJournal + 5*page
	runs := 0
	for i := range 2 {
		s.disk(i).fails(func(r *block.Request) bool {
			isBad := reads(r) && r.Offset <= bad && bad < r.End()
			if isBad && r.Length > page {
				runs++
			}
			return isBad
		})
	}
	if s.write(t, 3000); runs == 0 {
		t.Fatal("the bad page was never read in a run")
	}
	s.stopAndVerify(t, sumsPerPage)
}

// TestAbsentPlexLacksWrittenRegionsOnly, though their zones are dirty as a whole.
func TestAbsentPlexLacksWrittenRegionsOnly(t *testing.T) {
	s := newScattered(t)
	s.load(next(s.table, active, detached))
	s.write(t, 300)
	m := s.volume.mirrors[0]
	if m.dirty.cost() < m.regions/2 {
		t.Fatalf("only %d of %d regions are dirty", m.dirty.cost(), m.regions)
	}
	s.loop.RunFor(2 * time.Minute)
	lack := m.missing[1]
	if m.dirty.any() || lack.count() > 300 {
		t.Errorf("%d regions are dirty, and %d are missing", m.dirty.cost(), lack.count())
	}
	old := s.disks[diskID(1)].Bytes()
	for r := range m.regions {
		if !lack.has(r) && !bytes.Equal(old[r*region:][:region], s.want[r*region:][:region]) {
			t.Fatalf("region %d differs, and is not missing", r)
		}
	}
}
