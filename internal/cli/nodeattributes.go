package cli

import (
	"cmp"
	"context"
	"io"
	"os"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
)

// agentOptions mark the calls of an OCF agent.
func agentOptions() []connect.ClientOption {
	if os.Getenv("OCF_RESOURCE_INSTANCE") == "" {
		return nil
	}
	return []connect.ClientOption{audit.AsAgent}
}

func (a *app) nodeAttributeCommand() *cobra.Command {
	list := a.withOutput(&cobra.Command{
		Use: "list [NAME]", Short: "List node attributes", Args: args(0, 1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.run(func(ctx context.Context, c *client, args []string) error {
			m, err := call(ctx, c, c.attributes.List, &v1.ListNodeAttributesRequest{Name: at(args, 0)})
			if err != nil {
				return err
			}
			return a.show("node-attributes/1", m, func(w io.Writer) {
				heading(w, m.GetSource())
				rows := [][]string{{"NODE", "NAME", "VALUE", "LIFETIME"}}
				for _, x := range m.GetAttributes() {
					rows = append(rows, []string{cmp.Or(x.GetNode(), "(cluster)"), x.GetName(), x.GetValue(),
						either(x.GetUntilReboot(), "until reboot", "forever")})
				}
				table(w, rows...)
			})
		}),
	})
	return grouped(&cobra.Command{Use: "attribute", Short: "Show and change what promotable OCF agents have noted",
		Long: `Promotable OCF agents keep notes about nodes in the cluster, such as a promotion score or
whether a copy is up to date. Change a note only when the agent's manual says so: it can
decide which copy is promoted.`},
		list, a.setNodeAttributeCommand("set NAME VALUE", "Set a node attribute", 2),
		a.setNodeAttributeCommand("clear NAME", "Remove a node attribute", 1))
}

func (a *app) setNodeAttributeCommand(use, short string, operands int) *cobra.Command {
	x := &v1.NodeAttribute{}
	c := a.withOutput(&cobra.Command{
		Use: use + " [--node NODE]", Short: short, Args: args(operands, operands),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.run(func(ctx context.Context, c *client, args []string) error {
			x.Name, x.Value = args[0], at(args, 1)
			if _, err := call(ctx, c, c.attributes.Set, &v1.SetNodeAttributeRequest{Attribute: x}); err != nil {
				return err
			}
			return a.did(x.Name, x.Name+" is "+cmp.Or(x.Value, "not set")+" "+onNodeOr(x.Node, "for the cluster"))
		}),
	})
	a.nodeFlag(c, &x.Node, "node", "of this node (default: of the whole cluster)")
	c.Flags().BoolVar(&x.UntilReboot, "until-reboot", false, "the one that ends when the node restarts or leaves")
	return c
}
