package datapath

import (
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// ReportFull tells of the disks that have refused a write for lack of space since the last call. The disks count
// that, because it also happens to maps, logs and caches, whose errors no user sees.
func (p *Path) ReportFull() {
	before := p.noSpace
	p.noSpace = map[target.ID]int64{}
	for _, id := range slices.SortedFunc(maps.Keys(p.Disks), compare) {
		disk := p.Disks[id]
		n := disk.Counters().NoSpace
		if _, followed := disk.(*Followed); followed || n == 0 {
			continue
		}
		p.noSpace[id] = n
		if v := p.User(id); v != nil && n != before[id] {
			v.Event(target.DiskFailed{Disk: id, Err: fmt.Errorf("%w on %s", block.ErrNoSpace, disk.Path())})
		}
	}
}
