package sitecmd

import (
	"context"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func removeCommand(a *kit.App) *cobra.Command {
	dry := false
	c := a.WithOutput(&cobra.Command{
		Use: "remove SITE", Short: "End the trust in another site, and replication with it", Args: kit.Args(1, 1),
		ValidArgsFunction: completeSite(a),
		Long: `End replication with another site, the pairings of disk groups, and this cluster's trust in
it. Take it off all cluster lists first. Both sites keep their volumes, and the other need
not answer. The command names each replica and pairing that it has to leave to you.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q := &v1.RemoveClusterRequest{Name: args[0]}
			plan, err := kit.Plan(ctx, c, q, nil)
			if err != nil {
				return err
			}
			kit.WritePlan(a.Err, plan)
			if dry {
				text := "nothing was changed; the command would:"
				for _, step := range plan.GetSteps() {
					text += "\n  " + step.GetTitle()
				}
				return a.Did(q.Name, text)
			}
			run, err := a.Run(ctx, c, q, nil, nil)
			if err != nil {
				return err
			}
			return a.Did(q.Name, run.GetMessage())
		}),
	})
	c.Flags().BoolVar(&dry, "dry-run", false, "only check, and show the steps")
	return c
}
