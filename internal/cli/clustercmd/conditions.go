package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func conditionCommand(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "condition", Short: "List and acknowledge what is not as it should be"},
		conditionListCommand(a), acknowledgeCommand(a))
}

func conditionListCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "list", Short: "List all conditions with their ids and causes", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Cluster.Status, &v1.StatusRequest{})
			if err != nil {
				return err
			}
			return a.Show("status/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				rows := [][]string{{"ID", "SEVERITY", "CAUSE", "MESSAGE"}}
				for _, c := range m.GetConditions() {
					id := cmp.Or(c.GetId(), c.GetCode())
					rows = append(rows, []string{id, kit.Word(c.GetSeverity()), c.GetCause(), conditionText(c)})
				}
				kit.Table(w, rows...)
			})
		}),
	})
}

func conditionText(c *v1.Condition) string {
	ack := c.GetAcknowledged()
	if ack == nil {
		return c.GetMessage()
	}
	return fmt.Sprintf("%s (acknowledged by %s until %s%s)", c.GetBrief(), ack.GetBy(), kit.Clock(ack.GetUntilMs()),
		kit.Either(ack.GetReason() != "", ": "+ack.GetReason(), ""))
}

func acknowledgeCommand(a *kit.App) *cobra.Command {
	var length time.Duration
	var reason string
	c := a.WithOutput(&cobra.Command{
		Use: "acknowledge ID", Short: "Say that you know of a condition", Args: kit.Args(1, 1),
		ValidArgsFunction: completeConditions(a),
		Long: `Say that you know of a condition, and of what follows from it. It stays in the status with
your name, and the health and exit status stay as they are. It causes no event
condition.begun and no alert HoldfastCondition meanwhile.

ID is from holdfast condition list. Its first parts, such as the code, stand for all present
conditions that begin with them.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q := &v1.AcknowledgeRequest{Condition: args[0], Duration: durationpb.New(length), Reason: reason}
			m, err := kit.Call(ctx, c, c.Cluster.Acknowledge, q)
			if err != nil {
				return err
			}
			return a.Show("acknowledged/1", m, func(w io.Writer) {
				until := kit.Either(length > 0, "until "+kit.Clock(m.GetUntilMs()), "no longer")
				for _, id := range m.GetConditions() {
					fmt.Fprintf(w, "%s is acknowledged %s\n", id, until)
				}
			})
		}),
	})
	c.Flags().DurationVar(&length, "for", 24*time.Hour, "how long, at most 90 days; 0 takes it back")
	c.Flags().StringVar(&reason, "reason", "", "what others should know")
	return c
}

// completeConditions offers the ids of the present ones.
func completeConditions(a *kit.App) kit.Completion {
	return func(cmd *cobra.Command, _ []string, _ string) (ids []string, _ cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(kit.CommandContext(cmd), kit.CompleteLimit)
		defer cancel()
		c, err := a.Dial()
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		m, _ := kit.Call(ctx, c, c.Cluster.Status, &v1.StatusRequest{}) // then there is nothing to offer
		for _, condition := range m.GetConditions() {
			ids = append(ids, cmp.Or(condition.GetId(), condition.GetCode()))
		}
		return ids, cobra.ShellCompDirectiveNoFileComp
	}
}
