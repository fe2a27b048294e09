package backupcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/backup"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func stamp(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}

func clock(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format(time.DateTime)
}

func describe(b repo.Backup) *v1.BackupInfo {
	info := &v1.BackupInfo{Id: b.ID, Name: b.Name, Series: b.Series, Taken: stamp(b.Taken), Stored: stamp(b.Stored),
		Service: b.Service, Read: b.Read, Sent: b.Sent, Damage: b.Damage}
	for _, v := range b.Volumes {
		info.Volumes = append(info.Volumes, &v1.BackupVolume{Name: v.Name, Size: v.Size, Encrypted: v.Encrypted})
	}
	return info
}

func describeAll(all []repo.Backup) (infos []*v1.BackupInfo) {
	for _, b := range all {
		infos = append(infos, describe(b))
	}
	return infos
}

func writeTable(w io.Writer, all []repo.Backup) {
	if len(all) == 0 {
		return
	}
	rows := [][]string{{"BACKUP", "OF", "SERIES", "TAKEN", "SIZE", "SENT", "STATE"}}
	for _, b := range all {
		size := int64(0)
		for _, v := range b.Volumes {
			size += v.Size
		}
		state := human.Either(b.IsGood(), "complete", "damaged: "+b.Damage)
		rows = append(rows,
			[]string{b.ShortID(), printable.Line(b.Name), printable.Line(b.Series[:min(6, len(b.Series))]),
				clock(b.Taken), kit.Size(size), kit.Size(b.Sent), printable.Line(state)})
	}
	kit.Table(w, rows...)
}

func listCommand(a *kit.App) *cobra.Command {
	var w way
	c := &cobra.Command{Use: "list REPOSITORY [NAME]", Short: "List the backups in a repository", Args: kit.Args(1, 2)}
	w.asOfFlag(c)
	w.withRepository(c, func(ctx context.Context, r *repo.Repository, args []string) error {
		all, err := r.List(ctx)
		if err != nil {
			return err
		}
		if len(args) > 0 {
			all = slices.DeleteFunc(all, func(b repo.Backup) bool { return !b.Holds(args[0]) })
		}
		return a.Show("backup-list/1", &v1.BackupList{Backups: describeAll(all)}, func(w io.Writer) {
			if writeTable(w, all); len(all) == 0 {
				fmt.Fprintln(a.Err, "there is no backup")
			}
		})
	})
	return a.WithOutput(c)
}

func verifyCommand(a *kit.App) *cobra.Command {
	var w way
	var percent int
	c := &cobra.Command{
		Use: "verify REPOSITORY", Short: "Check that the backups are as they were written", Args: kit.Args(1, 1),
		Long: `Check that all packs of all backups exist, and read them. With --percent it reads a
share, and the next verification goes on behind that.

It records what is damaged, and exits with status 1. The next backup sends that anew.`,
		Example: "  holdfast backup verify s3://backups/shop --percent 10",
	}
	w.asOfFlag(c)
	w.bandwidthFlag(c)
	c.Flags().IntVar(&percent, "percent", 100, "how much of the repository it reads")
	w.withRepository(c, func(ctx context.Context, r *repo.Repository, _ []string) error {
		if percent < 0 || percent > 100 {
			return kit.Usage("--percent takes a number from 0 to 100")
		}
		progress, stop := backup.Watch(session(a), "verification")
		found, err := r.Verify(ctx, percent, progress)
		if stop(); err != nil {
			return err
		}
		return showVerified(a, found)
	})
	return a.WithOutput(c)
}

func showVerified(a *kit.App, found repo.Verified) error {
	if found.Unrecorded != "" {
		fmt.Fprintln(a.Err, "warning: the result is not recorded:", found.Unrecorded)
	}
	if found.Unfinished > 0 {
		fmt.Fprintf(a.Err, "warning: %s without a record in complete/, which no list shows: a backup is under way, "+
			"was interrupted, or has lost that object\n", human.Count(found.Unfinished, "manifest"))
	}
	m := &v1.BackupVerification{Packs: int64(found.Packs), ReadPacks: int64(found.Read), ReadBytes: found.Bytes,
		Faults: found.Faults, Damaged: describeAll(found.Damaged)}
	err := a.Show("backup-verification/1", m, func(w io.Writer) {
		fmt.Fprintf(w, "read %d of %s, %s: %s\n", found.Read, human.Count(found.Packs, "pack"), kit.Size(found.Bytes),
			human.Count(len(found.Faults), "fault"))
		a.WriteNotes(w, found.Faults[:min(len(found.Faults), 20)]...)
		writeTable(w, found.Damaged)
	})
	if len(found.Faults) > 0 {
		return &kit.Failure{Code: errcode.Failed, Message: "the repository is damaged",
			Next: "take a new backup now; it sends the damaged data anew"}
	}
	return err
}
