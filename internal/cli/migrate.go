package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

func (a *app) migrateCommand() *cobra.Command {
	o := &operationFlags{}
	var bandwidth sizeValue
	var cancel bool
	c := a.withOutput(&cobra.Command{
		Use: "migrate GROUP --to NODE", Short: "Move a group to another node while it runs",
		Args: args(1, 1), ValidArgsFunction: a.complete(groupNames),
		Long: `Move a running group, such as a virtual machine, to another node. Its type must support
migrate. If the migration fails, the group keeps running where it is.`,
		RunE: a.run(func(ctx context.Context, c *client, args []string) error {
			switch {
			case cancel && (o.dry || o.node != ""):
				return usage("--cancel takes only the group")
			case cancel:
				return a.cancelMigration(ctx, c, args)
			case o.node == "":
				return usage("name the target of %s with --to NODE", args[0])
			case o.dry:
				return a.previewMigration(ctx, c, args[0], o.node)
			}
			m, err := call(ctx, c, c.groups.Migrate, &v1.MigrateGroupRequest{
				Group: args[0], Node: o.node, Bandwidth: uint64(bandwidth),
			})
			if err != nil {
				return err
			}
			return a.finish(ctx, c, m.GetOperation(), &o.waiting, "")
		}),
	})
	a.nodeFlag(c, &o.node, "to", "to this node")
	c.Flags().Var(&bandwidth, "bandwidth",
		"most bytes per second, such as 100M (default: MigrateBandwidth of the resource)")
	c.Flags().BoolVar(&cancel, "cancel", false, "the same as holdfast group cancel-migration")
	dryFlag(c, &o.dry)
	o.waiting.flags(c)
	return c
}

// previewMigration adds the target's own checks to the planner's. A viewer may not run them, and gets only the plan.
func (a *app) previewMigration(ctx context.Context, c *client, group, node string) error {
	drill, _ := callUnlimited(ctx, c, c.groups.Drill, &v1.DrillGroupRequest{Group: group, Node: node})
	for _, check := range drill.GetChecks() {
		if check.GetResource() != "" && check.GetResult() == v1.DrillResult_DRILL_RESULT_FAILED {
			return &failure{code: errcode.Failed, next: "repair that, or name another node with --to",
				message: fmt.Sprintf("the migration of %s would fail on %s: %s", group, node, check.GetMessage())}
		}
	}
	target := &v1.GroupOnNodeName{Group: group, Node: node}
	return a.preview(ctx, c, &v1.SimulateStep{Step: &v1.SimulateStep_Migrate{Migrate: target}})
}

func (a *app) cancelMigrationCommand() *cobra.Command {
	return a.withOutput(&cobra.Command{
		Use: "cancel-migration GROUP", Short: "Break off a migration; the group keeps running where it is",
		Args: args(1, 1), ValidArgsFunction: a.complete(groupNames),
		Long: `Break off the migration of a group. If its node is being stopped, the group is then
stopped there and started elsewhere.`,
		RunE: a.run(a.cancelMigration),
	})
}

func (a *app) cancelMigration(ctx context.Context, c *client, args []string) error {
	group := args[0]
	m, err := callUnlimited(ctx, c, c.groups.CancelMigration, &v1.CancelMigrationRequest{Group: group})
	switch {
	case err != nil:
		return err
	case m.GetNode() == "":
		return a.did(group, "the migration is cancelled; holdfast explain group "+group+" says where it goes")
	case m.GetTooLate():
		return &failure{code: errcode.Failed, message: fmt.Sprintf("%s has moved to %s already", group, m.GetNode()),
			next: "move it back with holdfast group migrate"}
	}
	return a.did(group, fmt.Sprintf("the migration is cancelled, and %s stays on %s", group, m.GetNode()))
}
