//go:build linux

package guardd

import (
	"strconv"
	"time"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
)

// lookAtMountsEvery gives a kill the time that it usually needs.
const lookAtMountsEvery = 20 * time.Millisecond

// freeKeepers lets the killed daemons of cluster file systems exit, until the stop is over.
//
// A keeper may wait in the kernel for its client, which dies by the same kill. Only an abort of the mount ends that
// wait. Guard can't leave that to an agent: a node that is evicted runs no monitor, and joins only after the stop.
func (s *stopper) freeKeepers(over <-chan struct{}) {
	for {
		select {
		case <-over:
			return
		case <-time.After(lookAtMountsEvery):
		}
		for _, dir := range mountdir.All(s.runDir) {
			if err := abortIfKilled(dir); err != nil {
				s.log.Warn("a killed fs-keeper may not be able to exit", "error", err)
			}
		}
	}
}

// abortIfKilled fails the requests of a mount whose client is dead, and whose keeper is killed. No mount survives that.
func abortIfKilled(dir mountdir.Dir) error {
	keeper, err := host.ReadStat(supervise.Holder(dir.Lock(mountdir.Keeper)))
	if err != nil || !keeper.Killed || supervise.Holder(dir.Lock(mountdir.Client)) != 0 {
		return nil
	}
	// No other mount gets this number while the keeper has its files.
	device, err := strconv.ParseUint(dir.Noted(mountdir.Device), 10, 64)
	if err != nil {
		return nil // it was not mounted yet
	}
	return fuse.Abort(device)
}
