package groupcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/config"
)

func configCommand(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "config", Short: "Show earlier configurations, and go back to one"},
		configHistory(a), configShow(a), configRollback(a))
}

func parseRevision(text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return 0, kit.Usage("%q is not a revision; holdfast config history lists them", text)
	}
	return n, nil
}

func configHistory(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "history", Short: "List the last hundred changes of the configuration", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Config.History, &v1.ConfigHistoryRequest{})
			if err != nil {
				return err
			}
			return a.Show("config-history/1", m, func(w io.Writer) { writeHistory(w, m) })
		}),
	})
}

func writeHistory(w io.Writer, m *v1.ConfigHistoryResponse) {
	kit.Heading(w, m.GetSource())
	rows := [][]string{
		{"REVISION", "TIME", "WHO", "FROM", "CHANGES"},
		{fmt.Sprint(m.GetOldestRevision()), "", "", "", "(the oldest that is kept)"},
	}
	for _, v := range m.GetVersions() {
		rows = append(rows, []string{fmt.Sprint(v.GetRevision()), kit.Clock(v.GetTimeMs()), v.GetWho(), v.GetFrom(),
			summary(v.GetChanges())})
	}
	kit.Table(w, rows...)
	if m.GetNote() != "" {
		fmt.Fprintln(w, m.GetNote())
	}
}

// summary names the first changes.
func summary(changes []*v1.Change) string {
	const most = 2
	signs := map[v1.ChangeKind]string{v1.ChangeKind_CHANGE_KIND_ADDED: "+", v1.ChangeKind_CHANGE_KIND_REMOVED: "-"}
	var parts []string
	for _, c := range changes[:min(len(changes), most)] {
		parts = append(parts, cmp.Or(signs[c.GetKind()], "~")+" "+c.GetPath())
	}
	if len(changes) > most {
		parts = append(parts, fmt.Sprintf("%d more", len(changes)-most))
	}
	return strings.Join(parts, "; ")
}

func configShow(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "show REVISION", Short: "Show who made a revision, when, and what it changed", Args: kit.Args(1, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			revision, err := parseRevision(args[0])
			if err != nil {
				return err
			}
			m, err := kit.Call(ctx, c, c.Config.History, &v1.ConfigHistoryRequest{Revision: revision})
			if err != nil {
				return err
			}
			return a.Show("config-history/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				for _, v := range m.GetVersions() {
					kit.Pairs(w, [2]string{"Revision", args[0]}, [2]string{"Time", kit.Clock(v.GetTimeMs())},
						[2]string{"Who", v.GetWho()}, [2]string{"From", v.GetFrom()},
						[2]string{"Call", v.GetProcedure()})
					fmt.Fprint(w, "\n", config.Render(v.GetChanges()))
				}
			})
		}),
	})
}

func configRollback(a *kit.App) *cobra.Command {
	q := &v1.RollbackRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "rollback REVISION", Short: "Go back to an earlier revision of the configuration", Args: kit.Args(1, 1),
		Long: `Apply an earlier revision as a new one, with the checks of holdfast apply. Groups that were
added since are removed, and must be offline. The set of nodes, their links and all freezes
stay as they are now.`,
		Example:           "  holdfast config rollback 41 --dry-run\n  holdfast config rollback 41",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) (err error) {
			if q.Revision, err = parseRevision(args[0]); err != nil {
				return err
			}
			if !q.DryRun && a.Asks() {
				trial := &v1.RollbackRequest{Revision: q.Revision, BaseRevision: q.BaseRevision, DryRun: true}
				r, err := kit.Call(ctx, c, c.Config.Rollback, trial)
				if err != nil {
					return err
				}
				if err := confirmChanges(ctx, a, r.GetChanges()); err != nil {
					return err
				}
				q.BaseRevision = r.GetConfigRevision()
			}
			r, err := kit.Call(ctx, c, c.Config.Rollback, q)
			if err != nil {
				return err
			}
			Notes(a, config.Parse(), r.GetNotes())
			return showApplied(a, r, q.DryRun)
		}),
	})
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "check and show what would change, but change nothing")
	c.Flags().Uint64Var(&q.BaseRevision, "base-revision", 0,
		"refuse if the configuration is not at this revision any more")
	return a.WithYes(c)
}

func confirmChanges(ctx context.Context, a *kit.App, changes []*v1.Change) error {
	if len(changes) == 0 {
		return nil
	}
	return a.Confirm(ctx, config.Render(changes)+"This changes the configuration as shown.")
}
