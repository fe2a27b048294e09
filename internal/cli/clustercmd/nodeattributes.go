package clustercmd

import (
	"cmp"
	"context"
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func nodeAttributeCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list [NAME]", Short: "List node attributes", Args: kit.Args(0, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Attributes.List, &v1.ListNodeAttributesRequest{Name: kit.ArgAt(args, 0)})
			if err != nil {
				return err
			}
			return a.Show("node-attributes/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				rows := [][]string{{"NODE", "NAME", "VALUE", "LIFETIME"}}
				for _, x := range m.GetAttributes() {
					rows = append(rows, []string{cmp.Or(x.GetNode(), "(cluster)"), x.GetName(), x.GetValue(),
						kit.Either(x.GetUntilReboot(), "until reboot", "forever")})
				}
				kit.Table(w, rows...)
			})
		}),
	})
	return kit.Grouped(&cobra.Command{Use: "attribute", Short: "Show and change what promotable OCF agents have noted",
		Long: `Promotable OCF agents keep notes about nodes in the cluster, such as a promotion score or
whether a copy is up to date. Change a note only when the agent's manual says so: it can
decide which copy is promoted.`},
		list, setNodeAttributeCommand(a, "set NAME VALUE", "Set a node attribute", 2),
		setNodeAttributeCommand(a, "clear NAME", "Remove a node attribute", 1))
}

func setNodeAttributeCommand(a *kit.App, use, short string, operands int) *cobra.Command {
	x := &v1.NodeAttribute{}
	c := a.WithOutput(&cobra.Command{
		Use: use + " [--node NODE]", Short: short, Args: kit.Args(operands, operands),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			x.Name, x.Value = args[0], kit.ArgAt(args, 1)
			if _, err := kit.Call(ctx, c, c.Attributes.Set, &v1.SetNodeAttributeRequest{Attribute: x}); err != nil {
				return err
			}
			return a.Did(x.Name, x.Name+" is "+cmp.Or(x.Value, "not set")+" "+kit.OnNodeOr(x.Node, "for the cluster"))
		}),
	})
	a.NodeFlag(c, &x.Node, "node", "of this node (default: of the whole cluster)")
	c.Flags().BoolVar(&x.UntilReboot, "until-reboot", false, "the one that ends when the node restarts or leaves")
	return c
}
