package volumecmd

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func dgUpgrade(a *kit.App) *cobra.Command {
	var level uint32
	c := a.WithOutput(&cobra.Command{
		Use: "upgrade GROUP", Short: "Raise a disk group's level, for snapshots, holes on raw disks or encryption",
		Args: kit.Args(1, 1), ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Long: `Raise the level of a disk group. Its volumes stay in use.

Level 2 has snapshots, relayout and replicas. At level 3 each disk records what was
never written or was discarded. New volumes are then ready at once on any disk, but the
first write to each place is slower. Level 4 adds encrypted volumes.

Older releases can't import the group afterwards, and nothing lowers a level. In a
cluster, upgrade all nodes first.`,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			shown, err := kit.Call(ctx, v.Client, v.Groups.Show, &v1.ShowDiskGroupRequest{Name: args[0]})
			if err != nil {
				return err
			}
			usual := max(shown.GetGroup().GetLevel(), terms.UsualDiskGroupLevel)
			q := &v1.SetDiskGroupRequest{Name: args[0], Level: cmp.Or(level, usual)}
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
	c.Flags().Uint32Var(&level, "level", 0, "2, 3 or 4 (default: 2, unless the group has more)")
	return c
}
