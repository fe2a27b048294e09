// Package servicecmd has the commands that make, test and delete whole services by recipes. The daemon plans and does
// the work; they show its plan, ask its questions, and follow its run.
package servicecmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Command is holdfast service.
func Command(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{
		Use: "service", Short: "Make whole services by recipes, and look after them",
		Long: `Make whole services by recipes, and look after them.

A recipe makes all that a service needs, from the mirror to the group. Start, stop
and move a service with holdfast group.`,
	}, createCommand(a), listCommand(a), showCommand(a), setCommand(a), growCommand(a), restartCommand(a),
		protectCommand(a), unprotectCommand(a),
		snapshotCommand(a), scheduleCommand(a), restoreCommand(a), addNodeCommand(a), removeNodeCommand(a),
		passwordCommand(a), upgradeCommand(a), testCommand(a), deleteCommand(a), recipesCommand(a))
}

// serviceNames completes an argument.
func serviceNames(cfg *v1.Configuration) (names []string) {
	for _, g := range cfg.GetGroups() {
		if g.GetService().GetRecipe() != "" {
			names = append(names, g.GetName())
		}
	}
	return names
}

func testCommand(a *kit.App) *cobra.Command {
	var to string
	r := runner{App: a}
	c := &cobra.Command{
		Use: "test SERVICE", Short: "Switch a service to another node and back, and report the pauses",
		Long: `Switch a service to another node and back, and report the pauses.

This is a real switch: clients are interrupted twice. A pause lasts from the
order to stop until the service is found online again. It also works for a
failover group that no recipe has made.`,
		Example: "  holdfast service test shop\n  holdfast service test shop --to n3",
		Args:    kit.Args(1, 1), ValidArgsFunction: a.Complete(serviceNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			return r.carryOut(ctx, c, args[0], func(dryRun bool, _ []string) (*v1.ServiceRunResponse, error) {
				q := &v1.TestServiceRequest{Group: args[0], Node: to, DryRun: dryRun}
				return kit.Call(ctx, c, c.Recipes.Test, q)
			})
		}),
	}
	c.Flags().StringVar(&to, "to", "", "the other node (default: the next one that may run it)")
	r.dryRunFlag(c)
	return a.WithOutput(c)
}

func deleteCommand(a *kit.App) *cobra.Command {
	var erase bool
	r := runner{App: a}
	c := &cobra.Command{
		Use: "delete SERVICE", Short: "Stop a service and remove its groups; its data stay",
		Long: `Stop a service and remove its groups.

Its data stay, and the command that has made it brings it back with them. With
--erase they are destroyed, after a question. That also works for data that were
kept earlier, and for a service that was never finished.`,
		Example: "  holdfast service delete shop\n  holdfast service delete shop --erase",
		Args:    kit.Args(1, 1), ValidArgsFunction: a.Complete(serviceNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			return r.carryOut(ctx, c, args[0], func(dryRun bool, agreed []string) (*v1.ServiceRunResponse, error) {
				q := &v1.DeleteServiceRequest{Name: args[0], Erase: erase, DryRun: dryRun, Agreed: agreed}
				return kit.CallUnlimited(ctx, c, c.Recipes.Delete, q)
			})
		}),
	}
	c.Flags().BoolVar(&erase, "erase", false, "destroy its data too")
	r.dryRunFlag(c)
	r.yesFlag(c)
	return a.WithOutput(c)
}

func listCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "list", Short: "List the services that recipes have made", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Recipes.ListServices, &v1.ListServicesRequest{})
			if err != nil {
				return err
			}
			return a.Show("services/1", m, func(w io.Writer) {
				writeServices(w, m)
				writeRemarks(a.Err, m)
			})
		}),
	})
}

func writeServices(w io.Writer, m *v1.ListServicesResponse) {
	kit.Heading(w, m.GetSource())
	if len(m.GetServices()) == 0 {
		fmt.Fprintln(w, "there are no services; holdfast service recipes lists what can be made")
		return
	}
	rows := [][]string{{"SERVICE", "RECIPE", "STATE", "NODE", "NODES", "ADDRESS"}}
	for _, s := range m.GetServices() {
		rows = append(rows, []string{s.GetName(), audit.Line(s.GetRecipe()), kit.Word(s.GetState()), s.GetNode(),
			strings.Join(s.GetNodes(), " "), s.GetAddress()})
	}
	kit.Table(w, rows...)
}

func writeRemarks(w io.Writer, m *v1.ListServicesResponse) {
	for _, s := range m.GetServices() {
		for _, trouble := range s.GetTroubles() {
			fmt.Fprintf(w, "warning: %s\n", audit.Line(trouble))
		}
	}
	for _, k := range m.GetKept() {
		fmt.Fprintf(w, "kept: %s of data of %s (%s), which no service uses\n", kit.Size(k.GetSize()), k.GetName(),
			audit.Line(k.GetRecipe()))
	}
}
