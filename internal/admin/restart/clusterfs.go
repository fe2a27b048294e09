package restart

import (
	"context"
	"fmt"
	"os/exec"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// checkMountsGoBack refuses a program that would take a cluster file system's mount for a stranger's.
func (u *upgradeRun) checkMountsGoBack(ctx context.Context) error {
	all, err := mounts.Read(mounts.Own)
	if err != nil {
		return err
	}
	return checkMountTypes(ctx, u.record.Program(), all)
}

func checkMountTypes(ctx context.Context, program string, all []mounts.Mount) error {
	for _, m := range all {
		if m.FSType == clusterfs.SyncingMountType && !knowsSyncingMounts(ctx, program) {
			return &failure.Error{
				Code:    errcode.Conflict,
				Message: fmt.Sprintf("the previous program can't take over the mount %s; nothing was changed", m.Point),
				Next:    "run holdfast fs unmount for this node, and then repeat this command",
			}
		}
	}
	return nil
}

// knowsSyncingMounts looks for that type in the help of a program's fs-keeper.
func knowsSyncingMounts(ctx context.Context, program string) bool {
	help, err := exec.CommandContext(ctx, program, mountdir.Keeper, "--help").Output()
	return err == nil && strings.Contains(string(help), clusterfs.SyncingMountType)
}
