package groupcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func actionCommand(a *kit.App) *cobra.Command {
	w := &kit.Waiting{}
	node := ""
	c := a.WithOutput(&cobra.Command{
		Use:   "action RESOURCE ACTION [ARGUMENT...] --node NODE",
		Short: "Run a resource's action on a node, and print its output", Args: kit.Args(2, 66),

		ValidArgsFunction: func(c *cobra.Command, have []string, s string) ([]string, cobra.ShellCompDirective) {
			return actionNames(a, c, have, s)
		},
		Long: `Run an action of a resource on a node, wait for its end, and print what it says.
holdfast type show lists the actions that resources of a type know. Put -- before arguments that begin with -.`,
		Example: "  holdfast resource action web-db checkpoint --node n1\n  holdfast resource action web-db dump " +
			"--node n1 -- -v full",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Resources.Action,
				&v1.ResourceActionRequest{Resource: args[0], Node: node, Action: args[1], Arguments: args[2:]})
			if err != nil {
				return err
			}
			return a.Finish(ctx, c, m.GetOperation(), w, "")
		}),
	})
	a.NodeFlag(c, &node, "node", "where it is run (default: where its group is)")
	w.Flags(c)
	return c
}

// actionNames completes a resource, then the actions of its type.
func actionNames(a *kit.App, cmd *cobra.Command, have []string, s string) ([]string, cobra.ShellCompDirective) {
	if len(have) == 0 {
		return a.Complete(kit.ResourceNames)(cmd, have, s)
	}
	return a.Complete(kit.NoNames, func(c *v1.Configuration) []string {
		for _, g := range c.GetGroups() {
			for _, r := range g.GetResources() {
				for _, t := range c.GetTypes() {
					if r.GetName() == have[0] && t.GetName() == r.GetType() {
						return t.GetSupportedActions()
					}
				}
			}
		}
		return nil
	})(cmd, have, s)
}

func infoCommand(a *kit.App) *cobra.Command {
	node := ""
	c := a.WithOutput(&cobra.Command{
		Use: "info RESOURCE [--node NODE]", Short: "Show what the info entry point of a resource last said",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.ResourceNames),
		Long: "Show what the info entry point of a resource last said. Agents ask it every\ninfoInterval, while the " +
			"resource is online.",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Resources.Show, &v1.ShowResourceRequest{Resource: args[0]})
			if err != nil {
				return err
			}
			if node != "" {
				var names []string
				for _, n := range m.GetResource().GetNodes() {
					names = append(names, n.GetNode())
				}
				if !slices.Contains(names, node) {
					return kit.NotThere("node", node, names)
				}
				m.Resource.Nodes = slices.DeleteFunc(m.Resource.Nodes,
					func(n *v1.ResourceOnNode) bool { return n.GetNode() != node })
			}
			return a.Show("resource/1", m, func(w io.Writer) { writeInfo(w, m) })
		}),
	})
	a.NodeFlag(c, &node, "node", "on this node only")
	return c
}

func writeInfo(w io.Writer, m *v1.ShowResourceResponse) {
	kit.Heading(w, m.GetSource())
	rows := [][]string{{"NODE", "WHAT", "VALUE"}}
	for _, n := range m.GetResource().GetNodes() {
		info := n.GetStatus().GetInfo()
		for _, k := range slices.Sorted(maps.Keys(info)) {
			rows = append(rows, []string{n.GetNode(), k, strings.TrimSpace(info[k])})
		}
	}
	if len(rows) == 1 {
		every := m.GetEffectiveLimits().GetInfoInterval().AsDuration()
		if every == 0 {
			fmt.Fprintf(w, "%s is not asked for information: its infoInterval is 0\n",
				m.GetResource().GetResource().GetName())
			return
		}
		fmt.Fprintf(w, "%s has reported nothing yet; while it is online it is asked every %s\n",
			m.GetResource().GetResource().GetName(), kit.SpanOf(every))
		return
	}
	kit.Table(w, rows...)
}
