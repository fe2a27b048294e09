package volumecmd

import (
	"context"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

const transferHelp = `

An object is a volume, a volume set or a disk. Whole disks change their group, and no
data is copied. Volumes that move must be detached; all others stay in use. After a
crash either everything has moved or nothing has.`

func dgSplit(a *kit.App) *cobra.Command {
	return transfer(a, v1.TransferKind_TRANSFER_KIND_SPLIT, &cobra.Command{
		Use: "split GROUP NEW OBJECT...", Short: "Make a new disk group of some volumes and their disks",
		Args: kit.Args(3, math.MaxInt), Example: "  holdfast dg split data backup db-copy",
	})
}

func dgMove(a *kit.App) *cobra.Command {
	return transfer(a, v1.TransferKind_TRANSFER_KIND_MOVE, &cobra.Command{
		Use: "move GROUP TARGET OBJECT...", Short: "Move volumes and their disks to another disk group",
		Args: kit.Args(3, math.MaxInt), Example: "  holdfast dg move data archive logs --expand --dry-run",
	})
}

func dgJoin(a *kit.App) *cobra.Command {
	return transfer(a, v1.TransferKind_TRANSFER_KIND_JOIN, &cobra.Command{
		Use: "join GROUP TARGET", Short: "Move all of a disk group into another one",
		Args: kit.Args(2, 2), Example: "  holdfast dg join backup data",
	})
}

func transfer(a *kit.App, kind v1.TransferKind, c *cobra.Command) *cobra.Command {
	q := &v1.TransferRequest{Kind: kind}
	c.ValidArgsFunction = a.CompleteVolumes(kit.DiskGroupNames)
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "only list what would move")
	if kind != v1.TransferKind_TRANSFER_KIND_JOIN {
		c.Long = c.Short + "." + transferHelp
		c.Flags().BoolVar(&q.Expand, "expand", false, "also take what shares a disk, a set or snapshots with them")
	}
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		q.Group, q.Target, q.Objects = args[0], args[1], args[2:]
		m, err := kit.Call(ctx, v.Client, v.Moves.Transfer, q)
		if err != nil {
			return err
		}
		return a.Show("transfer/1", m, func(w io.Writer) {
			verb := "moved"
			if q.DryRun {
				verb = "would move"
			}
			fmt.Fprintf(w, "%s from %s to %s:\n", verb, q.Group, q.Target)
			list := func(what string, names []string) {
				if len(names) > 0 {
					fmt.Fprintf(w, "  %s: %s\n", what, strings.Join(names, ", "))
				}
			}
			list("disks", m.GetDisks())
			list("volumes", m.GetVolumes())
			list("volume sets", m.GetVolumeSets())
		})
	})
	return a.WithOutput(c)
}

func dgRecover(a *kit.App) *cobra.Command {
	q := &v1.RecoverTransferRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "recover GROUP", Short: "Complete or cancel a split, move or join that was interrupted",
		Args: kit.Args(1, 1), ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Long: `Complete or cancel a split, move or join that was interrupted. vold does this by itself
when one machine has both groups and all disks that move. This command says what is missing.`,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Group = args[0]
			if _, err := kit.Call(ctx, v.Client, v.Moves.RecoverTransfer, q); err != nil {
				return err
			}
			return a.Did(args[0], "nothing is on its way from or to "+args[0])
		}),
	})
	c.Flags().BoolVar(&q.Force, "force", false, "go on without missing disks, or without a group whose disks are lost")
	return c
}
