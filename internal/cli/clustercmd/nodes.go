package clustercmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func nodeCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list", Short: "List nodes", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Nodes.List, &v1.ListNodesRequest{})
			if err != nil {
				return err
			}
			return a.Show("nodes/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				rows := [][]string{{"NODE", "STATE", "LEADER", "LINKS", "GROUPS", "ADDRESSES"}}
				loaded := anyLoad(m.GetNodes())
				if loaded {
					rows[0] = append(rows[0], "LEFT")
				}
				zoned := anyZone(m.GetNodes())
				if zoned {
					rows[0] = append(rows[0], "ZONE")
				}
				for _, n := range m.GetNodes() {
					var addresses []string
					for _, l := range n.GetLinks() {
						addresses = append(addresses, l.GetAddress())
					}
					row := []string{n.GetName(), NodeState(n), kit.Yes(n.GetLeader()), NodeLinks(n),
						kit.Few(n.GetGroups(), 5), strings.Join(addresses, " ")}
					if loaded {
						row = append(row, left(n))
					}
					if zoned {
						row = append(row, n.GetSite())
					}
					rows = append(rows, row)
				}
				kit.Table(w, rows...)
			})
		}),
	})
	show := a.WithOutput(&cobra.Command{
		Use: "show NODE", Short: "Show a node's details", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.NodeNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Nodes.Show, &v1.ShowNodeRequest{Node: args[0]})
			if err != nil {
				return err
			}
			return a.Show("node/1", m, func(w io.Writer) { writeNode(w, m) })
		}),
	})
	return kit.Grouped(&cobra.Command{Use: "node", Short: "Add, stop, evacuate and remove nodes"},
		append(membershipCommands(a), list, show, nodeFreezeCommand(a), nodeUnfreezeCommand(a), nodeEvacuateCommand(a),
			nodeLoadCommand(a),
			nodeStopCommand(a), nodeSilenceCommand(a), nodeConfirmDownCommand(a), nodeAttributeCommand(a))...)
}

func writeNode(w io.Writer, m *v1.ShowNodeResponse) {
	kit.Heading(w, m.GetSource())
	n := m.GetNode()
	role := "member"
	switch {
	case n.GetLeader():
		role = "leader"
	case n.GetPhase() != v1.NodePhase_NODE_PHASE_RUNNING && n.GetPhase() != v1.NodePhase_NODE_PHASE_LEAVING:
		role = ""
	}
	links := kit.Word(n.GetLinkState())
	if n.GetSelf() {
		links = "(this node)"
	}
	kit.Pairs(w, [2]string{"Node", n.GetName()}, [2]string{"State", NodeState(n)}, [2]string{"Role", role},
		[2]string{"Site", n.GetSite()}, [2]string{"Links", links},
		[2]string{"Incarnation", fmt.Sprintf("raft id %d, guard %d", n.GetRaftId(), n.GetGuardIncarnation())},
		[2]string{"Waits", n.GetWaitingForProof()},
		[2]string{"Reset", n.GetReset_()})
	groupcmd.WriteHolds(w, n.GetHolds())
	rows := [][]string{{"LINK", "ADDRESS", "STATE", "ROUND TRIP", "LOSS", "HEARD"}}
	for i, l := range n.GetLinks() {
		row := []string{l.GetName(), l.GetAddress(), "", "", "", ""}
		if i < len(n.GetLinkStates()) && !n.GetSelf() {
			row[2] = kit.Word(n.GetLinkStates()[i])
		}
		for _, k := range m.GetLinks() {
			if k.GetLink() == l.GetName() {
				row[3], row[4], row[5] = roundTrip(k), loss(k), heard(k)
			}
		}
		rows = append(rows, row)
	}
	kit.Section(w, "Links", rows...)
	rows = [][]string{{"GROUP", "STATE", "ONLINE", "NOTE"}}
	for _, g := range m.GetGroups() {
		rows = append(rows, []string{g.GetGroup(), kit.Word(g.GetStatus().GetState()), groupcmd.OnlineOf(g.GetStatus()),
			groupcmd.PlaceNote(g.GetStatus())})
	}
	kit.Section(w, "Groups that may run here", rows...)
	kit.Section(w, "Load", groupcmd.LoadRows(n.GetLoad())...)
}

func nodeSilenceCommand(a *kit.App) *cobra.Command {
	var length time.Duration
	var over bool
	var monitor string
	c := a.WithOutput(&cobra.Command{
		Use: "silence NODE (--for TIME | --end)", Short: "Announce that a node will not be heard for a while",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.NodeNames),
		Long: `Announce that a node will not be heard for a while (it is about to be paused or
migrated). Nobody evicts it meanwhile; its groups are not taken over before the
silence has ended, even if the node is lost.`,
		Example: "  holdfast node silence n2 --for 20s",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if over == (length != 0) {
				return kit.Usage("give either --for TIME or --end")
			}
			if monitor != "" {
				return silenceOnMigration(ctx, a, c, args[0], monitor, length)
			}
			if length < 0 {
				return kit.Usage("--for %s: a silence takes 1s to 1m", length)
			}
			ctx, cancel := context.WithTimeout(ctx, kit.CallLimit+time.Minute) // the longest silence
			defer cancel()
			q := &v1.SilenceNodeRequest{Node: args[0], Length: durationpb.New(length)}
			if _, err := c.Nodes.Silence(ctx, q); err != nil {
				return c.Failed(err)
			}
			text := args[0] + " may be silent for " + length.String()
			if over {
				text = "the silence of " + args[0] + " has ended"
			}
			return a.Did(args[0], text)
		}),
	})
	c.Flags().DurationVar(&length, "for", 0, "length of the silence, 1s to 1m")
	c.Flags().StringVar(&monitor, "qmp", "",
		"stay, and announce it whenever the QEMU with this monitor socket migrates")
	c.Flags().BoolVar(&over, "end", false, "wait until a silence has run out; it can't end earlier")
	return c
}

func linkCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list", Short: "List the links to all nodes, and what the next failure of one would do",
		Args: kit.Args(0, 0),
		Long: `List the links to all nodes as the asked node sees them: state, round trip
(median/99th percentile), heartbeats lost, time since the last heartbeat; and in
words what the next failure of a link would do.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Links.List, &v1.ListLinksRequest{})
			if err != nil {
				return err
			}
			return a.Show("links/1", m, func(w io.Writer) { writeLinks(w, m) })
		}),
	})
	return kit.Grouped(&cobra.Command{Use: "link", Short: "Show the network links between nodes"}, list)
}

func writeLinks(w io.Writer, m *v1.ListLinksResponse) {
	kit.Heading(w, m.GetSource())
	head := []string{"NODE"}
	for _, name := range m.GetLinkNames() {
		head = append(head, strings.ToUpper(name))
	}
	rows := [][]string{head}
	for _, o := range m.GetOutlooks() {
		row := []string{o.GetNode()}
		for _, name := range m.GetLinkNames() {
			cell := "unknown"
			for _, k := range m.GetLinks() {
				if k.GetNode() == o.GetNode() && k.GetLink() == name {
					cell = linkCell(k)
				}
			}
			row = append(row, cell)
		}
		rows = append(rows, row)
	}
	fmt.Fprintf(w, "Links as %s sees them: state, round trip p50/p99, heartbeats lost, last heard\n",
		m.GetSource().GetNode())
	kit.Table(w, rows...)
	fmt.Fprintln(w)
	for _, o := range m.GetOutlooks() {
		fmt.Fprintf(w, "%s: %s\n", o.GetNode(), o.GetNextFailure())
	}
	rows = [][]string{{"NODE", "LINK", "FORGED", "REPLAYED", "MALFORMED", "REFUSED", "SEND ERRORS"}}
	for _, k := range m.GetLinks() {
		if k.GetForged()+k.GetReplayed()+k.GetMalformed()+k.GetRefused()+k.GetSendErrors() > 0 {
			rows = append(rows, []string{k.GetNode(), k.GetLink(), fmt.Sprint(k.GetForged()),
				fmt.Sprint(k.GetReplayed()), fmt.Sprint(k.GetMalformed()),
				fmt.Sprint(k.GetRefused()), fmt.Sprint(k.GetSendErrors())})
		}
	}
	kit.Section(w, "Dropped", rows...)
}

func linkCell(k *v1.LinkInfo) string {
	parts := []string{kit.Word(k.GetState())}
	if rt := roundTrip(k); rt != "" {
		parts = append(parts, rt)
	}
	if l := loss(k); l != "" {
		parts = append(parts, l)
	}
	if h := heard(k); h != "" {
		parts = append(parts, h+" ago")
	}
	if k.GetFailures() > 0 {
		parts = append(parts, fmt.Sprintf("failed %d times", k.GetFailures()))
	}
	if k.GetProbation() != nil {
		parts = append(parts, "fails repeatedly: in trouble until it has been stable for "+kit.Span(k.GetProbation()))
	}
	return strings.Join(parts, ", ")
}

func roundTrip(k *v1.LinkInfo) string {
	if k.GetRoundTripP50() == nil || !kit.LinkWorks(k.GetState()) { // the figures are from before it failed
		return ""
	}
	return kit.Span(k.GetRoundTripP50()) + "/" + kit.Span(k.GetRoundTripP99())
}

func loss(k *v1.LinkInfo) string {
	if k.GetReceived()+k.GetLost() == 0 || !kit.LinkWorks(k.GetState()) {
		return ""
	}
	return fmt.Sprintf("%.1f%%", k.GetLossPercent())
}

func heard(k *v1.LinkInfo) string {
	if k.GetSinceHeard() == nil {
		return ""
	}
	return protoyaml.Duration(k.GetSinceHeard().AsDuration().Round(time.Millisecond))
}
