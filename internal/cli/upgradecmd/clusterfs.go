package upgradecmd

import (
	"context"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// checkMountsGoBack refuses a program that would take a cluster file system's mount for a stranger's.
func (u *upgradeRun) checkMountsGoBack(ctx context.Context) error {
	all, err := mounts.Read(mounts.Own)
	if err != nil {
		return err
	}
	for _, m := range all {
		// That type of mount came in one release with the guests' state volumes.
		if m.FSType == clusterfs.SyncingMountType && !knowsGuestState(ctx, u.record.Program()) {
			return &kit.Failure{
				Code:    errcode.Conflict,
				Message: fmt.Sprintf("the previous program can't take over the mount %s; nothing was changed", m.Point),
				Next:    "run holdfast fs unmount for this node, and then repeat this command",
			}
		}
	}
	return nil
}
