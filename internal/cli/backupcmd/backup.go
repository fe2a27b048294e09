// Package backupcmd has the commands of holdfast backup, and the flags that give a service its backups.
package backupcmd

import (
	"context"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/admin/backup"
	"github.com/holdfast-ha/holdfast/internal/backup/access"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Command is holdfast backup.
func Command(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "backup",
		Short: "Back up data to a directory or a bucket, and restore them"},
		initCommand(a), createCommand(a), listCommand(a), verifyCommand(a), restoreCommand(a), mountCommand(a),
		pruneCommand(a), deleteCommand(a), scheduleCommand(a), statusCommand(a), runCommand(a), drillCommand(a),
		workCommand(a))
}

// A way to a repository, as flags give it.
type way struct {
	access.Place
	asOf string
}

func (w *way) fileFlags(c *cobra.Command) {
	c.ValidArgsFunction = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
	c.Flags().StringVar(&w.KeyFile, "key-file", access.DefaultKeyFile, "the file with the repository's key")
	c.Flags().StringVar(&w.CredentialsFile, "credentials-file", access.DefaultCredentialsFile,
		"the file with a bucket's endpoint and credentials")
}

func (w *way) bandwidthFlag(c *cobra.Command) {
	c.Flags().Var((*kit.BandwidthValue)(&w.Bandwidth), "bandwidth",
		"the most that it transfers, such as 200Mbit or 25M")
}

func (w *way) asOfFlag(c *cobra.Command) {
	c.Flags().StringVar(&w.asOf, "as-of", "", `ignore what was stored after this time, such as "2027-01-04 09:00"`)
}

// withRepository makes a command whose first argument is one. do gets the others.
func (w *way) withRepository(c *cobra.Command, do func(context.Context, *repo.Repository, []string) error) {
	w.fileFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		asOf, err := parseTime(w.asOf)
		if err != nil {
			return err
		}
		debug.SetMemoryLimit(repo.MemoryGoal)
		w.Address = args[0]
		r, err := w.Open(c.Context(), repo.Options{AsOf: asOf})
		if err != nil {
			return err
		}
		return do(c.Context(), r, args[1:])
	}
}

// parseTime takes local time unless the text has a zone. A bare date stands for its start.
func parseTime(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	plain := strings.NewReplacer(" UTC", "Z", "T", " ", "/", "-").Replace(strings.ToUpper(strings.TrimSpace(text)))
	for _, clock := range []string{"", " 15:04", " 15:04:05"} {
		for _, zone := range []string{"", "Z07:00", "Z0700", " Z07:00", " Z0700"} {
			if t, err := time.ParseInLocation("2006-1-2"+clock+zone, plain, time.Local); err == nil && t.Year() > 1 {
				return t, nil
			}
		}
	}
	return time.Time{}, kit.Usage("%q is no time: write the year first, as in \"2027-01-04 09:00\"", text)
}

// calmProgress does not flood a file.
type calmProgress struct{ *kit.Progress }

func (p calmProgress) Show(text string) { p.ShowCalmly(text) }

// session needs no daemon.
func session(a *kit.App) admin.Session {
	return admin.Session{Out: a.Out, Err: a.Err, Progress: calmProgress{&kit.Progress{A: a}}}
}

// onNode reaches the daemons of this machine.
func onNode(a *kit.App) (backup.Node, *kit.Client, error) {
	debug.SetMemoryLimit(repo.MemoryGoal)
	n := backup.Node{Session: session(a)}
	var err error
	if n.RunDir, err = a.Beside(""); err != nil {
		return n, nil, err
	}
	cluster, err := a.Dial()
	if err != nil {
		return n, nil, err
	}
	volumes, err := a.DialVolumes()
	if err != nil {
		return n, nil, err
	}
	n.Cluster, n.Volumes = cluster.Ask, volumes.AskUnlimited // a new volume may take long to zero
	return n, cluster, nil
}
