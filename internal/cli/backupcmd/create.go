package backupcmd

import (
	"context"
	"fmt"
	"io"
	"math"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/admin/backup"
	"github.com/holdfast-ha/holdfast/internal/backup/access"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func initCommand(a *kit.App) *cobra.Command {
	var w way
	var lockDays int
	c := &cobra.Command{
		Use: "init REPOSITORY", Short: "Make a repository, and a key if this machine has none", Args: kit.Args(1, 1),
		Long: `Make a repository in a directory, or in a bucket as s3://BUCKET/PREFIX.

The bucket must exist. The file with its credentials has the lines endpoint_url=…,
aws_access_key_id=… and aws_secret_access_key=…, and region=… if the store needs one.

With --lock, nobody can delete a backup for that many days, not even with the
credentials. The bucket must have Object Lock.`,
		Example: "  holdfast backup init /mnt/backups\n  holdfast backup init s3://backups/shop --lock 30",
		RunE: func(c *cobra.Command, args []string) error {
			w.Address = args[0]
			if err := initialize(c.Context(), a, w.Place, lockDays); err != nil {
				return err
			}
			return a.Did(args[0], "made the repository "+args[0])
		},
	}
	w.fileFlags(c)
	c.Flags().IntVar(&lockDays, "lock", 0, "how many days each backup is locked")
	return a.WithOutput(c)
}

func initialize(ctx context.Context, a *kit.App, p access.Place, lockDays int) error {
	madeKey, err := p.Init(ctx, lockDays)
	if madeKey {
		fmt.Fprintf(a.Err, "made the key %s. Keep a copy outside the cluster: without it, nobody can restore\n",
			p.KeyFile)
	}
	return err
}

func createCommand(a *kit.App) *cobra.Command {
	var w way
	var options backup.TakeOptions
	var configuration bool
	c := &cobra.Command{
		Use: "create REPOSITORY [SERVICE | GROUP/VOLUME...]", Short: "Take a backup now",
		Args: kit.Args(1, math.MaxInt),
		Long: `Take a backup of a service, or of volumes of one disk group at one moment. A cluster
file system goes by its volume. Each backup also has the cluster's configuration.

Run it on the node that serves the disk group. It keeps one snapshot of each volume,
so that the next backup reads only what has changed.`,
		Example: "  holdfast backup create /mnt/backups data/db data/log\n" +
			"  holdfast backup create s3://backups/shop shop",
	}
	w.bandwidthFlag(c)
	c.Flags().BoolVar(&options.NoFreeze, "no-freeze", false, "run no hooks, and freeze no file system")
	c.Flags().BoolVar(&options.ReadAll, "read-all", false, "compare all data with the last backup")
	c.Flags().BoolVar(&configuration, "configuration", false, "back up only the cluster's configuration")
	w.withRepository(c, func(ctx context.Context, r *repo.Repository, names []string) error {
		if configuration == (len(names) > 0) {
			return kit.Usage("name a service or volumes, or else use --configuration").Hint(c)
		}
		n, _, err := onNode(a)
		if err != nil {
			return err
		}
		var made repo.Backup
		if configuration {
			made, err = n.TakeConfiguration(ctx, r)
		} else {
			made, err = n.Take(ctx, r, names, options)
		}
		if err != nil {
			return err
		}
		return showMade(a, made)
	})
	return a.WithOutput(c)
}

func showMade(a *kit.App, b repo.Backup) error {
	return a.Show("backup/1", describe(b), func(w io.Writer) {
		fmt.Fprintf(w, "backup %s of %s is complete: read %s, sent %s\n", b.ShortID(), b.Name, kit.Size(b.Read),
			kit.Size(b.Sent))
	})
}
