package restart

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// checkLevels refuses to go back to a program that could not import this machine's disk groups.
func (u *upgradeRun) checkLevels(ctx context.Context) error {
	if daemonProcess("volumed") == 0 {
		return nil
	}
	m, err := operation.Ask[v1.ListDiskGroupsResponse](ctx, u.Volumes, &v1.ListDiskGroupsRequest{})
	if err != nil && !u.Force {
		return &failure.Error{Code: errcode.Conflict, Message: "the levels of the disk groups are unknown: " +
			err.Error(),
			Next: "if no disk group was created or upgraded since the last upgrade, add --force"}
	}
	for _, g := range m.GetGroups() {
		if err := u.record.MayImport(g.GetName(), g.GetLevel()); err != nil && (g.GetImported() || !u.Force) {
			return &failure.Error{Code: errcode.Conflict, Message: "there is no way back: " + err.Error(),
				Next: "if this machine can do without the group, deport it and add --force"}
		}
	}
	return nil
}

// runningLevel is the highest level that the running vold knows; 0 if it does not tell.
func (u *upgradeRun) runningLevel(ctx context.Context) uint32 {
	m, _ := operation.Ask[v1.ListDiskGroupsResponse](ctx, u.Volumes, &v1.ListDiskGroupsRequest{})
	return m.GetMaxLevel()
}
