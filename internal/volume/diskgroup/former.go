package diskgroup

import (
	"cmp"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A disk keeps its identity from group to group, and its server keeps the last epoch. So a free disk says which group
// has had it last, and under which epoch.

// free a header from its group.
func free(h *recordpb.DiskHeader) {
	h.Group, h.GroupName, h.DiskName, h.Level, h.Lock = nil, "", "", 0, nil
	h.HoleMap = 0
}

// noteFormer in a header that is about to be freed.
func noteFormer(h *recordpb.DiskHeader) {
	if len(h.GetGroup()) > 0 {
		h.FormerGroup, h.FormerEpoch = h.GetGroup(), max(h.GetFormerEpoch(), h.GetLock().GetEpoch())
	}
}

// LastEpoch under which any group has had the disk. Its next group needs a higher one, or the disk's server would keep
// that group's masters out.
func (f *Found) LastEpoch() uint64 { return max(f.GetFormerEpoch(), f.GetLock().GetEpoch()) }

// CheckNotReused refuses a disk that a group's records name, if another group has had it since. Records that were
// destroyed or restored can be that old.
func (f *Found) CheckNotReused(group ondisk.ID) error {
	if last := cmp.Or(f.GroupID(), ondisk.IDOf(f.GetFormerGroup())); last.IsZero() || last == group {
		return nil
	}
	return &RefusedError{ErrInUse, fmt.Sprintf("%s has been in another group since, and has that one's data", f.Path),
		"replace the disk. To use this device for that, free it, and run holdfast disk init --force " + f.Path}
}
