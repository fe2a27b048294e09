package sitecmd

import (
	"context"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
)

func takeoverCommand(a *kit.App) *cobra.Command {
	force, dry, q, waiting := false, false, &v1.SiteTakeover{}, &kit.Waiting{}
	c := a.WithOutput(&cobra.Command{
		Use: "takeover GROUP [--force]", Short: "Start a global group here after its site is lost", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Start a global group here after its site is lost. The command first says what is at risk,
and what is lost. With --force this site then takes the group's ticket and its replicas,
and brings the group online. You can repeat it after a failure.

A site that is only cut off goes on serving until it hears of the takeover. With
--provisional it goes on even then, and holdfast site elect chooses between the two.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q.Group = args[0]
			plan, err := kit.Plan(ctx, c, q, nil)
			if err != nil {
				return err
			}
			kit.WritePlan(a.Err, plan)
			next := nextTakeover(q, len(plan.GetRisks()) > 0)
			switch {
			case dry:
				return a.Did(q.Group, "nothing was changed; "+next)
			case !force:
				return &kit.Failure{Code: errcode.Conflict, Message: "nothing was changed", Next: next}
			}
			return runAndStart(ctx, a, c, q, plan, waiting)
		}),
	})
	c.Flags().BoolVar(&force, "force", false, "accept the risks, and take over")
	c.Flags().BoolVar(&dry, "dry-run", false, "only check, and say what is at risk")
	c.Flags().BoolVar(&q.Provisional, "provisional", false, "leave the ticket to the other site, and elect one later")
	c.Flags().BoolVar(&q.AcceptLoss, "accept-loss", false, replicacmd.AcceptLossHelp)
	a.NodeFlag(c, &q.Node, "node", "start it on this node")
	waiting.Flags(c)
	return c
}

func nextTakeover(q *v1.SiteTakeover, risky bool) string {
	arguments := q.Group
	if q.Node != "" {
		arguments += " --node " + q.Node
	}
	if risky {
		arguments += replicacmd.OnlyIf(q.Provisional, " --provisional")
		arguments += replicacmd.OnlyIf(q.AcceptLoss, " --accept-loss")
		return "if you accept that: holdfast site takeover " + arguments + " --force"
	}
	return "holdfast group online " + arguments + " starts it, and needs no takeover"
}

// runAndStart follows a run, and then the operation that starts its group.
func runAndStart(ctx context.Context, a *kit.App, c *kit.Client, q proto.Message, plan *v1.Run, w *kit.Waiting) error {
	outcome := &v1.SiteOutcome{}
	if _, err := a.Run(ctx, c, q, plan, outcome); err != nil {
		return err
	}
	a.Site = outcome.GetSite()
	c, err := a.Dial()
	if err != nil {
		return err
	}
	return a.Finish(ctx, c, outcome.GetOperation(), w, "")
}
