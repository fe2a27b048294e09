package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func notifierCommand(a *kit.App) *cobra.Command {
	here := false
	list := a.WithOutput(&cobra.Command{
		Use: "list", Short: "List notifiers and their progress", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Notifiers.List, &v1.ListNotifiersRequest{Here: here})
			if err != nil {
				return err
			}
			return a.Show("notifiers/1", m, func(w io.Writer) { writeNotifiers(w, m) })
		}),
	})
	list.Flags().BoolVar(&here, "here", false, "ask this node instead of the leader")
	there := false
	test := a.WithOutput(&cobra.Command{
		Use: "test NAME", Short: "Send a test event", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(notifierNames),
		Long: `Send a notifier.test event from the leader, and report the result. It bypasses the queue
and is not logged.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Notifiers.Test, &v1.TestNotifierRequest{Name: args[0], Here: there})
			if err != nil {
				return err
			}
			if !m.GetDelivered() {
				return &kit.Failure{Code: errcode.Failed, Message: fmt.Sprintf("notifier %s failed on %s: %s", args[0],
					m.GetNode(), m.GetError()), Next: "fix the cause and test it again"}
			}
			return a.Show("notifier-test/1", m, func(w io.Writer) {
				fmt.Fprintf(w, "%s sent a test to %s\n", m.GetNode(), args[0])
			})
		}),
	})
	test.Flags().BoolVar(&there, "here", false, "send from this node instead of the leader")
	return kit.Grouped(&cobra.Command{Use: "notifier", Short: "List and test event notifiers"}, list, test)
}

func notifierNames(c *v1.Configuration) []string { return kit.NamesOf(c.GetCluster().GetNotifiers()) }

func writeNotifiers(w io.Writer, m *v1.ListNotifiersResponse) {
	kit.Heading(w, m.GetSource())
	if m.GetUnknown() != "" {
		fmt.Fprintf(w, "only numbers are known: %s\n\n", m.GetUnknown())
	}
	rows := [][]string{{"NOTIFIER", "WAY", "TO", "FROM", "CODES", "DONE", "PENDING", "LAST TOLD", "TROUBLE"}}
	for _, n := range m.GetNotifiers() {
		trouble := n.GetError()
		if n.GetFailures() > 0 {
			trouble = fmt.Sprintf("%d failed since %s, next try %s: %s", n.GetFailures(),
				kit.Clock(n.GetFailingSinceMs()), kit.Clock(n.GetNextTryMs()), n.GetError())
		}
		rows = append(rows, []string{n.GetName(), n.GetWay(), n.GetTo(), kit.Word(n.GetSeverity()),
			strings.Join(n.GetCodes(), " "), fmt.Sprint(n.GetDone()), fmt.Sprint(n.GetPending()),
			kit.Clock(n.GetLastDeliveryMs()), trouble})
	}
	kit.Table(w, rows...)
	snmp := slices.ContainsFunc(m.GetNotifiers(), func(n *v1.NotifierStatus) bool { return n.GetWay() == "snmp" })
	if id := m.GetSnmpEngineId(); id != "" && snmp {
		fmt.Fprintf(w, "\nSNMP engine id of this cluster: %s\n", id)
	}
}
