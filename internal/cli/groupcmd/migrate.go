package groupcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func migrateCommand(a *kit.App) *cobra.Command {
	o := &operationFlags{}
	var bandwidth kit.SizeValue
	var cancel bool
	c := a.WithOutput(&cobra.Command{
		Use: "migrate GROUP --to NODE", Short: "Move a group to another node while it runs",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Move a running group, such as a virtual machine, to another node. Its type must support
migrate. If the migration fails, the group keeps running where it is.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			switch {
			case cancel && (o.dry || o.node != ""):
				return kit.Usage("--cancel takes only the group")
			case cancel:
				return cancelMigration(ctx, a, c, args)
			case o.node == "":
				return kit.Usage("name the target of %s with --to NODE", args[0])
			case o.dry:
				target := &v1.GroupOnNodeName{Group: args[0], Node: o.node, Bandwidth: uint64(bandwidth)}
				return previewMigration(ctx, a, c, target)
			}
			m, err := kit.Call(ctx, c, c.Groups.Migrate, &v1.MigrateGroupRequest{
				Group: args[0], Node: o.node, Bandwidth: uint64(bandwidth),
			})
			if err != nil {
				return err
			}
			return a.Finish(ctx, c, m.GetOperation(), &o.Waiting, "")
		}),
	})
	a.NodeFlag(c, &o.node, "to", "to this node")
	c.Flags().Var((*kit.BandwidthValue)(&bandwidth), "bandwidth",
		"limit, such as 100M or 800Mbit (default: MigrateBandwidth of the resource)")
	c.Flags().BoolVar(&cancel, "cancel", false, "the same as holdfast group cancel-migration")
	DryFlag(c, &o.dry)
	o.Waiting.Flags(c)
	return c
}

// previewMigration adds the target's own checks to the planner's. A viewer may not run them, and gets only the plan.
func previewMigration(ctx context.Context, a *kit.App, c *kit.Client, target *v1.GroupOnNodeName) error {
	group, node := target.Group, target.Node
	drill, _ := kit.CallUnlimited(ctx, c, c.Groups.Drill, &v1.DrillGroupRequest{Group: group, Node: node})
	// What only a start would need does not hold up a guest that keeps its hardware.
	migrates := map[string]bool{}
	for _, check := range drill.GetChecks() {
		if check.GetCheck() == terms.MigrationCheck {
			migrates[check.GetResource()] = true
		}
	}
	for _, check := range drill.GetChecks() {
		failed := check.GetResult() == v1.DrillResult_DRILL_RESULT_FAILED
		switch check.GetCheck() {
		case terms.DrillAction:
			failed = failed && !migrates[check.GetResource()]
		case terms.LeftBehindCheck:
			failed = false
		case terms.MigrationCheck:
			failed = check.GetHindersMigration()
		}
		if check.GetResource() != "" && failed {
			reason, _, _ := strings.Cut(check.GetMessage(), "\n") // what has passed follows
			return &kit.Failure{Code: errcode.Failed, Next: "repair that, or name another node with --to",
				Message: fmt.Sprintf("the migration of %s would fail on %s: %s", group, node, reason)}
		}
	}
	return Preview(ctx, a, c, &v1.SimulateStep{Step: &v1.SimulateStep_Migrate{Migrate: target}})
}

func cancelMigrationCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "cancel-migration GROUP", Short: "Cancel a migration; the group keeps running where it is",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Cancel the migration of a group. If its node is being stopped, the group is then
stopped there and started elsewhere.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			return cancelMigration(ctx, a, c, args)
		}),
	})
}

func cancelMigration(ctx context.Context, a *kit.App, c *kit.Client, args []string) error {
	group := args[0]
	m, err := kit.CallUnlimited(ctx, c, c.Groups.CancelMigration, &v1.CancelMigrationRequest{Group: group})
	switch {
	case err != nil:
		return err
	case m.GetNode() == "":
		return a.Did(group, "the migration is cancelled; holdfast explain group "+group+" says where it goes")
	case m.GetTooLate():
		return &kit.Failure{Code: errcode.Failed,
			Message: fmt.Sprintf("%s has moved to %s already", group, m.GetNode()),
			Next:    "move it back with holdfast group migrate"}
	}
	return a.Did(group, fmt.Sprintf("the migration is cancelled, and %s stays on %s", group, m.GetNode()))
}
