package state

import (
	"encoding/hex"

	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

const (
	// MostDiskGroups that a cluster shares.
	MostDiskGroups = 1000
	// MaxDiskGroupPages is how many bytes the record of one may take.
	MaxDiskGroupPages = 8 << 20
)

// writeDiskGroup decides: of two nodes that write from the same version one is refused. So only one of them imports a
// group, and a configuration that is in the log is the group's whatever happens to its disks.
func (a *applier) writeDiskGroup(c *pb.WriteDiskGroup) *Refused {
	if id, err := hex.DecodeString(c.GetGroup()); err != nil || len(id) != 16 {
		return refuse(CodeInvalid, "%q is not the identity of a disk group", c.GetGroup())
	}
	old := a.s.DiskGroups[c.GetGroup()]
	if old.GetVersion() != c.GetVersion() {
		return refuse(CodeStale, "disk group %s was changed by another node: its record has version %d, not %d", c.GetGroup(), old.GetVersion(), c.GetVersion())
	}
	if c.GetDelete() {
		delete(a.s.DiskGroups, c.GetGroup())
		return nil
	}
	next := &pb.DiskGroupRecord{Version: old.GetVersion() + 1, Pages: map[int64][]byte{}}
	size := 0
	for _, pages := range []map[int64][]byte{old.GetPages(), c.GetPages()} {
		for address, data := range pages {
			if address < 0 || address > MaxDiskGroupPages {
				return refuse(CodeInvalid, "the record of a disk group ends at %d bytes; address %d is beyond that", MaxDiskGroupPages, address)
			}
			size += len(data) - len(next.Pages[address])
			next.Pages[address] = data
		}
	}
	switch {
	case size > MaxDiskGroupPages:
		return refuse(CodeConflict, "the record of disk group %s would take %d bytes; %d are allowed", c.GetGroup(), size, MaxDiskGroupPages)
	case old == nil && len(a.s.DiskGroups) >= MostDiskGroups:
		return refuse(CodeConflict, "the cluster shares %d disk groups already", len(a.s.DiskGroups))
	}
	if a.s.DiskGroups == nil {
		a.s.DiskGroups = map[string]*pb.DiskGroupRecord{}
	}
	a.s.DiskGroups[c.GetGroup()] = next
	return nil
}
