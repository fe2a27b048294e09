package fscmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
)

func create(a *kit.App) *cobra.Command {
	q := &v1.CreateFSRequest{}
	var dryRun bool
	var encrypting kit.Encrypting
	c := a.WithOutput(&cobra.Command{
		Use:   "create GROUP/VOLUME --size SIZE --mount DIRECTORY",
		Short: "Make a file system, and mount it on all nodes",
		Long: `Make a volume in a shared disk group, XFS on it, and a group that mounts it on all nodes.
With --adopt the command takes a volume that has XFS already, and keeps its files.
With --type gfs2 it makes or adopts a GFS2. That may also be on a disk: write its path in place of GROUP/VOLUME.`,
		Example: `  holdfast fs create data/home --size 10G --mirrors 2 --mount /srv/home
  holdfast fs create data/old --adopt --mount /srv/old --nodes n1,n2
  holdfast fs create data/shared --type gfs2 --size 10G --mirrors 2 --mount /srv/shared`,
		Args: kit.Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, cluster *kit.Client, args []string) (err error) {
			q.Volume = strings.TrimPrefix(args[0], clusterfs.DeviceDir)
			if q.Unlock, err = encrypting.Ways(); err != nil {
				return err
			}
			if !dryRun {
				err := run{App: a, cluster: cluster}.runAndShow(ctx, q, q.Volume)
				if err != nil || len(q.Unlock) == 0 {
					return err
				}
				return a.GiveRecoveryKey(ctx, q.Volume)
			}
			if q.Adopt || q.Type == gfs2.Type {
				return kit.Usage("--dry-run works neither with --adopt nor with --type gfs2")
			}
			plan, err := kit.Plan(ctx, cluster, q, nil)
			if err != nil {
				return err
			}
			return a.Did(q.Volume, strings.Join(plan.GetNotes(), "; "))
		}),
	})
	f := c.Flags()
	f.Var((*kit.SizeValue)(&q.Size), "size", "size of the volume, at least 300M")
	f.Uint32Var(&q.Mirrors, "mirrors", 0, "copies of the volume, each on another node where possible (default 1)")
	f.StringVar(&q.MountPoint, "mount", "", "directory to mount it at; it must be empty or missing")
	f.StringVar(&q.Options, "options", "",
		"mount options: ro, nosuid, nodev, noexec, nosymfollow, sync, and context=LABEL for SELinux")
	f.StringSliceVar(&q.Nodes, "nodes", nil, "nodes that mount it (default: all)")
	f.BoolVar(&q.Adopt, "adopt", false, "use an existing file system")
	f.BoolVar(&dryRun, "dry-run", false, "only check a new served file system, and show what would be made")
	f.StringVar(&q.Type, "type", fsconfig.Served, "served, or gfs2")
	f.Uint32Var(&q.Journals, "journals", 0, "journals of a new GFS2; each mount needs one (default: one for each node)")
	encrypting.Flags(c)
	a.NamesFlag(c, "nodes", kit.NodeNames)
	return c
}

func remove(a *kit.App) *cobra.Command {
	var keep bool
	c := &cobra.Command{
		Use: "delete FS", Short: "Delete an unmounted file system with all its files", Args: kit.Args(1, 1),
		Long: `Delete an unmounted file system: its resources, its group, and its volume with all files.
With --keep-volume the volume stays as a plain XFS, which one node at a time can mount.
A GFS2 stays as it is. The command never erases a GFS2 on a disk.`,
	}
	c.Flags().BoolVar(&keep, "keep-volume", false, "keep the volume and its files")
	return withFS(a, c, func(ctx context.Context, r run, _ []string) error {
		return r.runAndSay(ctx, &v1.DeleteFSRequest{Fs: r.fs.GetVolume(), KeepVolume: keep})
	})
}
