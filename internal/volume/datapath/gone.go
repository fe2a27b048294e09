package datapath

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// reportGoneEvery is the pause between checks for disks that have to be opened anew.
const reportGoneEvery = time.Second

// reportGone disks of other nodes: P8. After such a node has restarted, vold may find its disk in order a moment before
// the connection here finds that it is another device. No failed request need follow that would name the disk.
//
// Disks of this machine are left out: checking one may wait for a file system.
func (p *Path) reportGone() {
	for _, id := range slices.SortedFunc(maps.Keys(p.Disks), compare) {
		disk := p.Disks[id]
		if _, followed := disk.(*Followed); followed || OwnOf(disk) != nil {
			continue
		}
		p.watchGone()
		if !disk.Gone() {
			continue
		}
		if v := p.User(id); v != nil {
			err := fmt.Errorf("%w: %s has to be opened anew", block.ErrGone, disk.Path())
			v.Event(target.DiskFailed{Disk: id, Err: err})
		}
	}
}

// watchGone schedules the next check, unless one is due.
func (p *Path) watchGone() {
	if p.watch.Index == 0 {
		p.Loop.Set(&p.watch, p.Loop.Now()+reportGoneEvery)
	}
}
