package fscmd

import (
	"context"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func mount(a *kit.App) *cobra.Command {
	var only []string
	var options string
	c := &cobra.Command{
		Use: "mount FS", Short: "Mount a file system on its nodes, or on further ones", Args: kit.Args(1, 1),
		Example: "  holdfast fs mount data/home\n  holdfast fs mount data/home --nodes n4 --options ro",
	}
	c.Flags().StringSliceVar(&only, "nodes", nil, "only on these nodes; new ones are added to its group")
	c.Flags().StringVar(&options, "options", "", "mount options of these nodes from now on, such as ro,nosuid")
	a.NamesFlag(c, "nodes", kit.NodeNames)
	a.WithRehearsal(c)
	return withFS(a, c, func(ctx context.Context, r run, _ []string) error {
		q := &v1.MountFSRequest{Fs: r.fs.GetVolume(), Nodes: only}
		if c.Flags().Changed("options") {
			q.Options = &options
		}
		return r.runAndShow(ctx, q, q.Fs)
	})
}

func unmount(a *kit.App) *cobra.Command {
	var only []string
	c := &cobra.Command{
		Use: "unmount FS", Aliases: []string{"umount"}, Short: "Unmount a file system until you mount it again",
		Long: `Unmount a file system until you mount it again. All writes become durable first.
If another site has taken the volume over, they can't, and the command warns of that.
The command ends the programs that still use it. It refuses while groups that depend on it are online.`,
		Args: kit.Args(1, 1),
	}
	c.Flags().StringSliceVar(&only, "nodes", nil, "only on these nodes")
	a.NamesFlag(c, "nodes", kit.NodeNames)
	a.WithRehearsal(c)
	return withFS(a, c, func(ctx context.Context, r run, _ []string) error {
		return r.runAndSay(ctx, &v1.UnmountFSRequest{Fs: r.fs.GetVolume(), Nodes: only})
	})
}
