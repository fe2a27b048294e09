package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
)

func (a *app) dgUpgrade() *cobra.Command {
	return a.withOutput(&cobra.Command{
		Use: "upgrade GROUP", Short: "Raise a disk group's level, for snapshots and relayout", Args: args(1, 1),
		ValidArgsFunction: a.completeVolumes(diskGroupNames),
		Long: `Raise a disk group to the highest level of this release. Its volumes stay in use.

Older releases can't import the group afterwards, and nothing lowers a level. In a
cluster, upgrade all nodes first.`,
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			q := &v1.SetDiskGroupRequest{Name: args[0], Level: diskgroup.MaxLevel}
			m, err := call(ctx, v.client, v.groups.Set, q)
			if err != nil {
				return err
			}
			if m.GetGroup().GetLevel() != q.Level {
				return &failure{code: errcode.Conflict, message: "an older release serves " + args[0],
					next: "run holdfast upgrade on all nodes first"}
			}
			return a.did(args[0], fmt.Sprintf("disk group %s has level %d", args[0], q.Level))
		}),
	})
}

// checkLevels refuses to go back to a program that could not import this machine's disk groups.
func (u *upgradeRun) checkLevels(ctx context.Context) error {
	if daemonProcess("volumed") == 0 {
		return nil
	}
	m, err := call(ctx, u.v.client, u.v.groups.List, &v1.ListDiskGroupsRequest{})
	if err != nil && !u.force {
		return &failure{code: errcode.Conflict, message: "the levels of the disk groups are unknown: " + err.Error(),
			next: "if no disk group was created or upgraded since the last upgrade, add --force"}
	}
	for _, g := range m.GetGroups() {
		if err := u.record.MayImport(g.GetName(), g.GetLevel()); err != nil && (g.GetImported() || !u.force) {
			return &failure{code: errcode.Conflict, message: "there is no way back: " + err.Error(),
				next: "if this machine can do without the group, deport it and add --force"}
		}
	}
	return nil
}

// runningLevel is the highest level that the running vold knows; 0 if it does not tell.
func (u *upgradeRun) runningLevel(ctx context.Context) uint32 {
	m, _ := call(ctx, u.v.client, u.v.groups.List, &v1.ListDiskGroupsRequest{})
	return m.GetMaxLevel()
}
