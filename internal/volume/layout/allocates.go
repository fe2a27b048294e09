package layout

import (
	"cmp"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Allocates says whether a change uses any place that was free before it.
func Allocates(old, next *recordpb.Group) bool {
	after := map[string]*disk{}
	for _, d := range newSpace(next).disks {
		after[d.id()] = d
	}
	for _, before := range newSpace(old).disks {
		d := after[before.id()]
		if d == nil || d.record.Removed {
			continue
		}
		for _, was := range before.free {
			i, _ := slices.BinarySearchFunc(d.free, was.offset+was.length, func(r run, end int64) int {
				return cmp.Compare(r.offset+r.length, end)
			})
			if i == len(d.free) || d.free[i].offset > was.offset {
				return true
			}
		}
	}
	return false
}
