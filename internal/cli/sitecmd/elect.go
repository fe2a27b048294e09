package sitecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
)

func electCommand(a *kit.App) *cobra.Command {
	force, named := false, []string{}
	c := a.WithOutput(&cobra.Command{
		Use: "elect GROUP [--force --conflict ID]", Short: "Choose this site after a provisional takeover",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Show what each site has written since a provisional takeover. With --force this site wins.
The other site then stops the group, keeps its own writes in snapshots, and follows this one.
Both sites must answer. You can repeat the command after a failure.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q, found := &v1.SiteElection{Group: args[0]}, &v1.SiteOutcome{}
			plan, err := kit.Plan(ctx, c, q, found)
			if err != nil {
				return err
			}
			for _, note := range plan.GetNotes() {
				fmt.Fprintln(a.Err, note)
			}
			if len(found.Conflicts) > 0 {
				replicacmd.WriteConflicts(a.Err, found.Conflicts...)
			}
			ids := conflictIDs(found.Conflicts)
			next := "at the site whose writes are to count: holdfast site elect " + q.Group + " --force" +
				replicacmd.OnlyIf(len(ids) > 0, " --conflict "+strings.Join(ids, ","))
			slices.Sort(named)
			switch {
			case !force:
				return a.Did(q.Group, "nothing was changed; "+next)
			case !slices.Equal(named, ids):
				return &kit.Failure{Code: errcode.Conflict, Next: next,
					Message: "nothing was changed, because --conflict does not name the present conflict"}
			}
			return runAndStart(ctx, a, c, q, plan, &kit.Waiting{})
		}),
	})
	c.Flags().BoolVar(&force, "force", false, "let this site win")
	c.Flags().StringSliceVar(&named, "conflict", nil, "the IDs that the command has shown, so that it decides no other")
	return c
}

func conflictIDs(conflicts []*v1.ReplicaInfo) (ids []string) {
	for _, r := range conflicts {
		ids = append(ids, apiview.ConflictID(r))
	}
	slices.Sort(ids)
	return ids
}
