package backupcmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/backup"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

const keepHelp = "how many daily, weekly and monthly backups stay, such as 7d,4w,12m"

func pruneCommand(a *kit.App) *cobra.Command {
	var w way
	var q repo.Pruning
	var keep string
	c := &cobra.Command{
		Use: "prune REPOSITORY [NAME]", Short: "Delete old backups, and free their space", Args: kit.Args(1, 2),
		Long: `Delete the backups that --keep does not keep, and then the packs that no backup needs.
Without --keep, all backups stay. NAME limits it to those of one service or volume.

The newest good backup of each series always stays. Pruning may run on any machine,
and at any time.`,
		Example: "  holdfast backup prune s3://backups/shop --keep 7d,4w,12m --dry-run",
	}
	c.Flags().StringVar(&keep, "keep", "", keepHelp)
	c.Flags().DurationVar(&q.MinAge, "min-age", repo.DefaultMinAge,
		"keep all that is younger; with less, a backup that is under way may fail")
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "only say what would be deleted")
	w.withRepository(c, func(ctx context.Context, r *repo.Repository, args []string) (err error) {
		if q.MinAge < 0 {
			return kit.Usage("--min-age can't be negative")
		}
		if c.Flags().Changed("keep") {
			if q.Keep, err = repo.ParseKeep(keep); err != nil {
				return err
			}
		}
		if len(args) > 0 {
			if q.Series, err = seriesNamed(ctx, r, args[0]); err != nil {
				return err
			}
		}
		stop := a.Meanwhile("still pruning")
		pruned, err := r.Prune(ctx, q)
		if stop(); err != nil {
			return err
		}
		return showPruned(a, pruned, q.DryRun)
	})
	return a.WithOutput(c)
}

func seriesNamed(ctx context.Context, r *repo.Repository, name string) ([]string, error) {
	all, err := r.List(ctx)
	series := backup.SeriesNamed(all, name)
	if err == nil && series == nil {
		err = failure.NotThere("backup of", name, nil).Then("holdfast backup list shows all")
	}
	return series, err
}

func showPruned(a *kit.App, p repo.Pruned, dryRun bool) error {
	m := &v1.BackupPruning{Deleted: describeAll(p.Backups), Kept: int64(p.Kept), Packs: int64(p.Packs), Bytes: p.Bytes,
		Locked: int64(p.Locked), DryRun: dryRun}
	return a.Show("backup-pruning/1", m, func(w io.Writer) {
		writeTable(w, p.Backups)
		fmt.Fprintf(w, "%s %s and %s; %d left\n", human.Either(dryRun, "would delete", "deleted"),
			human.Count(len(p.Backups), "backup"), kit.Size(p.Bytes), p.Kept)
		if p.Locked > 0 {
			fmt.Fprintf(w, "a lock keeps %s for now\n", human.Count(p.Locked, "object"))
		}
	})
}

func deleteCommand(a *kit.App) *cobra.Command {
	const wholeID = 24
	var w way
	var force bool
	c := &cobra.Command{
		Use: "delete REPOSITORY BACKUP", Short: "Delete one backup", Args: kit.Args(2, 2),
		Long: "Delete one backup, whatever its age. The next pruning frees its space.",
	}
	c.Flags().BoolVar(&force, "force", false, "although it is the last good one of its series")
	w.withRepository(c, func(ctx context.Context, r *repo.Repository, args []string) error {
		all, err := r.List(ctx)
		if err != nil {
			return err
		}
		b, err := backup.ByID(all, args[0])
		switch {
		case err != nil && len(args[0]) != wholeID:
			return err
		case err != nil: // no list shows an unfinished backup, but pruning may have named it
			b.ID = strings.ToLower(args[0])
		case !force && isLastGood(all, b):
			return failure.Conflict("%s is the last good backup of %s", b.ShortID(), b.Name).
				Then("add --force to delete it")
		}
		if err := r.Delete(ctx, b.ID); err != nil {
			return err
		}
		return a.Did(b.ID, "deleted backup "+b.ShortID())
	})
	return a.WithOutput(c)
}

func isLastGood(all []repo.Backup, b repo.Backup) bool {
	for _, other := range repo.OfSeries(all, b.Series) {
		if other.IsGood() && other.ID != b.ID {
			return false
		}
	}
	return b.IsGood()
}
