package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/config"
)

func zoneCommand(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "zone", Short: "Say which nodes and coordination points may fail together"},
		zoneListCommand(a), zoneSetCommand(a), zoneClearCommand(a))
}

func zoneListCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "list", Short: "List the zones, and what would survive the loss of each", Args: kit.Args(0, 0),
		Long: `List the zones, and what would survive the loss of each. For the evidence, run
holdfast simulate --fail-zone ZONE.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Quorum.ListZones, &v1.ListZonesRequest{})
			if err != nil {
				return err
			}
			return a.Show("zones/1", m, func(w io.Writer) { writeZones(w, m) })
		}),
	})
}

func writeZones(w io.Writer, m *v1.ListZonesResponse) {
	kit.Heading(w, m.GetSource())
	if !slices.ContainsFunc(m.GetZones(), func(z *v1.ZoneInfo) bool { return z.GetName() != "" }) {
		fmt.Fprintln(w, "no node has a zone; holdfast zone set ZONE --node NODE gives it one")
		return
	}
	rows := [][]string{{"ZONE", "NODES", "POINTS", "IF IT IS LOST"}}
	for _, z := range m.GetZones() {
		rows = append(rows, []string{cmp.Or(z.GetName(), "(unknown)"), strings.Join(z.GetNodes(), " "),
			strings.Join(z.GetPoints(), " "), ifLost(z.GetPromises())})
	}
	kit.Table(w, rows...)
	if len(m.GetConditions()) > 0 {
		fmt.Fprintln(w, "\nConditions")
	}
	for _, c := range m.GetConditions() {
		fmt.Fprintf(w, "  %s: %s\n", kit.Word(c.GetSeverity()), conditionText(c))
	}
}

// ifLost sums up the promises of a zone. The first is about the quorum.
func ifLost(promises []*v1.Promise) string {
	if len(promises) == 0 {
		return ""
	}
	groups := map[v1.Assurance][]string{}
	for _, p := range promises[1:] {
		groups[p.GetState()] = append(groups[p.GetState()], p.GetGroup())
	}
	stop, unproven := groups[v1.Assurance_ASSURANCE_BROKEN], groups[v1.Assurance_ASSURANCE_UNPROVEN]
	switch quorum := promises[0].GetState(); {
	case quorum == v1.Assurance_ASSURANCE_BROKEN:
		return "no quorum: all groups stop"
	case len(stop) > 0:
		return "would stop: " + kit.Few(stop, 5)
	case quorum != v1.Assurance_ASSURANCE_HOLDS:
		return "unproven: " + doubt(promises[0])
	case len(unproven) > 0:
		return "quorum survives; unproven: " + kit.Few(unproven, 5)
	}
	return "quorum and all groups survive"
}

// doubt is the first thing that speaks against a promise.
func doubt(p *v1.Promise) string {
	for _, e := range p.GetEvidence() {
		if e.GetWhy() != "" {
			return e.GetWhy()
		}
	}
	return p.GetMessage()
}

func zoneSetCommand(a *kit.App) *cobra.Command {
	return changingZone(a, &cobra.Command{
		Use: "set ZONE [--node NODE,…] [--point POINT,…]", Short: "Put nodes and coordination points into a zone",
		Args: kit.Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Put nodes and coordination points into a zone: an availability zone, a fire compartment
or a building. New mirrors then get their copies in different zones, and status says what
would not survive the loss of one. The command moves neither groups nor data.

The configuration calls a node's zone its site. A group's systemZones are something else.`,
		Example: "  holdfast zone set eu-west-1a --node n1,n2\n  holdfast zone set eu-west-1c --point arb1",
	})
}

func zoneClearCommand(a *kit.App) *cobra.Command {
	return changingZone(a, &cobra.Command{
		Use: "clear [--node NODE,…] [--point POINT,…]", Short: "Forget the zone of nodes and coordination points",
		Args: kit.Args(0, 0), Example: "  holdfast zone clear --node n1,n2 --point arb1",
	})
}

// changingZone completes a command whose argument, if it has one, is the new zone.
func changingZone(a *kit.App, c *cobra.Command) *cobra.Command {
	q := &v1.SetZoneRequest{}
	c.RunE = a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
		if q.Zone = strings.Join(args, ""); q.Zone == "" && len(args) > 0 {
			return kit.Usage("the name of the zone is empty; holdfast zone clear takes a zone away")
		}
		if len(q.Nodes)+len(q.Points) == 0 {
			return kit.Usage("name nodes with --node, or coordination points with --point")
		}
		m, err := kit.Call(ctx, c, c.Quorum.SetZone, q)
		if err != nil {
			return err
		}
		for _, n := range m.GetNotes() {
			fmt.Fprintln(a.Err, kit.LocalFault(n))
		}
		return a.Show("applied/1", m, func(w io.Writer) {
			fmt.Fprint(w, cmp.Or(config.Render(m.GetChanges()), "nothing to change\n"))
		})
	})
	c.Flags().StringSliceVar(&q.Nodes, "node", nil, "these nodes")
	c.Flags().StringSliceVar(&q.Points, "point", nil, "these coordination points")
	return a.WithOutput(c)
}

func anyZone(nodes []*v1.NodeInfo) bool {
	return slices.ContainsFunc(nodes, func(n *v1.NodeInfo) bool { return n.GetSite() != "" })
}
