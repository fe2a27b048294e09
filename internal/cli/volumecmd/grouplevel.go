package volumecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func dgUpgrade(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "upgrade GROUP", Short: "Raise a disk group's level, for snapshots and relayout", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Long: `Raise a disk group to the highest level of this release. Its volumes stay in use.

Older releases can't import the group afterwards, and nothing lowers a level. In a
cluster, upgrade all nodes first.`,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q := &v1.SetDiskGroupRequest{Name: args[0], Level: terms.MaxDiskGroupLevel}
			m, err := kit.Call(ctx, v.Client, v.Groups.Set, q)
			if err != nil {
				return err
			}
			if m.GetGroup().GetLevel() != q.Level {
				return &kit.Failure{Code: errcode.Conflict, Message: "an older release serves " + args[0],
					Next: "run holdfast upgrade on all nodes first"}
			}
			return a.Did(args[0], fmt.Sprintf("disk group %s has level %d", args[0], q.Level))
		}),
	})
}
