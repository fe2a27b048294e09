package clustercmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func fenceCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list", Short: "List how each node can be switched off, and who depends on it", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Fence.List, &v1.ListFenceRequest{})
			if err != nil {
				return err
			}
			return a.Show("fence/1", m, func(w io.Writer) { writeFence(w, m) })
		}),
	})
	history := a.WithOutput(&cobra.Command{
		Use: "history [NODE]", Short: "List the attempts to switch nodes off, newest first", Args: kit.Args(0, 1),
		ValidArgsFunction: a.Complete(kit.NodeNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Fence.History, &v1.FenceHistoryRequest{Node: strings.Join(args, "")})
			if err != nil {
				return err
			}
			return a.Show("fence-history/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				rows := [][]string{{"NUMBER", "NODE", "STARTED", "ENDED", "BY", "RESULT", "MESSAGE"}}
				for _, op := range m.GetOperations() {
					ended := "-"
					if op.GetEndedMs() != 0 {
						ended = kit.Clock(op.GetEndedMs())
					}
					rows = append(rows, []string{strconv.FormatUint(op.GetNumber(), 10), op.GetNode(),
						kit.Clock(op.GetStartedMs()), ended, op.GetBy(), kit.Word(op.GetResult()), op.GetMessage()})
				}
				kit.Table(w, rows...)
			})
		}),
	})
	test := a.WithOutput(&cobra.Command{
		Use: "test NODE", Short: "Check a node's fence devices from this node, without switching anything",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.NodeNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Fence.Test, &v1.TestFenceRequest{Node: args[0]})
			if err != nil {
				return err
			}
			faults := 0
			for _, t := range m.GetTests() {
				if t.GetFault() != "" {
					faults++
				}
			}
			err = a.Show("fence-test/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				rows := [][]string{{"LEVEL", "DEVICE", "AGENT", "POWER", "PROVES", "FAULT"}}
				for _, t := range m.GetTests() {
					rows = append(rows, []string{strconv.Itoa(int(t.GetLevel())), t.GetDevice(), t.GetAgent(),
						t.GetPower(), t.GetProves(), t.GetFault()})
				}
				kit.Table(w, rows...)
			})
			if err == nil && faults > 0 {
				err = &kit.Exit{Status: 1, Err: fmt.Errorf("%d of %d devices of %s can't be used from %s", faults,
					len(m.GetTests()), args[0], m.GetSource().GetNode())}
			}
			return err
		}),
	})
	return kit.Grouped(&cobra.Command{Use: "fence", Short: "Check the devices that switch lost nodes off"}, list,
		history,
		test)
}

func writeFence(w io.Writer, m *v1.ListFenceResponse) {
	kit.Heading(w, m.GetSource())
	rows := [][]string{{"NODE", "LEVELS", "REQUIRED BY", "WAITING"}}
	for _, n := range m.GetNodes() {
		var levels []string
		for _, l := range n.GetLevels() {
			levels = append(levels, strings.Join(l.GetDevices(), "+"))
		}
		rows = append(rows, []string{n.GetNode(), strings.Join(levels, ", "), strings.Join(n.GetRequiredBy(), ", "),
			strings.Join(n.GetWaiting(), ", ")})
	}
	kit.Table(w, rows...)
	if len(m.GetFaults()) > 0 {
		fmt.Fprintf(w, "\nFaults of devices on %s\n", m.GetSource().GetNode())
	}
	for _, f := range m.GetFaults() {
		fmt.Fprintf(w, "  %s\n", f)
	}
}

func nodeConfirmDownCommand(a *kit.App) *cobra.Command {
	var yes bool
	c := a.WithOutput(&cobra.Command{
		Use: "confirm-down NODE --yes", Short: "Confirm that a lost node is down, so that its groups start elsewhere",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.NodeNames),
		Long: `Confirm that a lost node is down. Its groups start elsewhere immediately.

WARNING: check the machine first. It must have no power or have been restarted; not
answering is not enough. If it is alive or only paused, two nodes will write the same
data and destroy it. Your confirmation is recorded (holdfast fence history).`,
		Example: "  holdfast node confirm-down n2 --yes",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if !yes {
				return kit.Usage("if %s is alive after all, data will be destroyed. Make sure that it has no power "+
					"or was restarted; then: holdfast node confirm-down %s --yes", args[0], args[0])
			}
			if _, err := kit.Call(ctx, c, c.Fence.ConfirmDown, &v1.ConfirmDownRequest{Node: args[0]}); err != nil {
				return err
			}
			return a.Did(args[0], args[0]+" counts as down; its groups start elsewhere")
		}),
	})
	c.Flags().BoolVar(&yes, "yes", false, "you have checked that the node is down")
	return c
}
