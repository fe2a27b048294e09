package diskgroup

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// maxDepth of volumes in volumes.
const maxDepth = 4

// space collects what volumes take of the disks.
type space struct {
	disks map[ondisk.ID]*recordpb.Disk
	runs  []run
	errs  []error
}

type run struct {
	*recordpb.Subdisk
	owner string
}

func (s *space) fail(format string, args ...any) {
	s.errs = append(s.errs, fmt.Errorf(format, args...))
}

func (s *space) volume(v *recordpb.Volume, ids map[ondisk.ID]string, depth int) {
	id := ondisk.IDOf(v.GetId())
	switch {
	case id.IsZero():
		s.fail("volume %s has no identity", v.GetName())
	case ids[id] != "":
		s.fail("volumes %s and %s have one identity", ids[id], v.GetName())
	case depth > maxDepth:
		s.fail("volume %s: volumes are nested more than %d deep", v.GetName(), maxDepth)
		return
	}
	ids[id] = cmp.Or(v.GetName(), id.String())
	if r := v.GetRelayout(); r != nil {
		s.volume(r.GetTo(), ids, depth+1)
	}
	for _, p := range v.GetPlexes() {
		owner := fmt.Sprintf("volume %s, plex %d", v.GetName(), p.GetNumber())
		s.area(p.GetSums(), owner+", checksums")
		s.area(p.GetMap(), owner+", map")
		for _, c := range p.GetColumns() {
			for _, piece := range c.GetPieces() {
				if below := piece.GetVolume(); below != nil {
					s.volume(below, ids, depth+1)
				} else {
					s.run(piece.GetSubdisk(), owner)
				}
			}
		}
	}
}

func (s *space) area(a *recordpb.Area, owner string) {
	for _, d := range a.GetSubdisks() {
		s.run(d, owner)
	}
}

func (s *space) run(d *recordpb.Subdisk, owner string) {
	disk := s.disks[ondisk.IDOf(d.GetDisk())]
	switch {
	case disk == nil:
		s.fail("%s is on disk %x, which is not in the group", owner, d.GetDisk())
		return
	case d.GetOffset() < disk.GetPublicOffset() || d.GetLength() <= 0 || d.GetLength() > disk.GetPublicLength() || d.GetOffset()-disk.GetPublicOffset() > disk.GetPublicLength()-d.GetLength():
		s.fail("%s takes %d bytes at %d of disk %s, whose public region has %d at %d", owner, d.GetLength(), d.GetOffset(), disk.GetName(), disk.GetPublicLength(), disk.GetPublicOffset())
		return
	}
	s.runs = append(s.runs, run{d, owner})
}

// overlaps are never allowed: two owners of one byte destroy each other's data.
func (s *space) overlaps() {
	slices.SortFunc(s.runs, func(a, b run) int {
		return cmp.Or(bytes.Compare(a.GetDisk(), b.GetDisk()), cmp.Compare(a.GetOffset(), b.GetOffset()))
	})
	for i := 1; i < len(s.runs); i++ {
		a, b := s.runs[i-1], s.runs[i]
		if bytes.Equal(a.GetDisk(), b.GetDisk()) && a.GetOffset()+a.GetLength() > b.GetOffset() {
			s.fail("%s and %s both have byte %d of disk %s", a.owner, b.owner, b.GetOffset(), s.disks[ondisk.IDOf(b.GetDisk())].GetName())
		}
	}
}
