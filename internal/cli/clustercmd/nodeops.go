package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func nodeFreezeCommand(a *kit.App) *cobra.Command {
	f, w := &groupcmd.Freezing{}, &kit.Waiting{}
	evacuate := false
	c := a.WithOutput(&cobra.Command{
		Use:   "freeze NODE [--temporary [--until TIME]] [--evacuate]",
		Short: "Keep new groups off a node; running ones stay", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.NodeNames),
		Long: `Keep new groups off a node. Running groups stay, and may still leave. --evacuate moves
them away first.`,
		Example: "  holdfast node freeze n2 --temporary --until 2h --reason \"new disks\" --evacuate",
	})
	c.RunE = a.WithClient(func(ctx context.Context, cl *kit.Client, args []string) error {
		length, err := f.Length(c)
		if err != nil {
			return err
		}
		m, err := kit.Call(ctx, cl, cl.Nodes.Freeze, &v1.FreezeNodeRequest{Node: args[0], Temporary: f.Temporary,
			Reason: f.Reason, Length: length, Evacuate: evacuate})
		if err != nil {
			return err
		}
		text := args[0] + " is frozen: no group comes to it" + f.Text()
		if m.GetOperation() != nil {
			fmt.Fprintln(a.Err, text)
			return a.Finish(ctx, cl, m.GetOperation(), w, "")
		}
		return a.Did(args[0], text)
	})
	f.Flags(c)
	c.Flags().BoolVar(&evacuate, "evacuate", false, "move its groups to other nodes first")
	w.Flags(c)
	return c
}

func nodeUnfreezeCommand(a *kit.App) *cobra.Command {
	dry := false
	c := a.WithOutput(&cobra.Command{
		Use: "unfreeze NODE", Short: "Let a node take groups again, and show the consequences", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.NodeNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			return groupcmd.Unfreeze(ctx, a, c, &v1.FreezeName{Node: args[0]}, dry, func() error {
				_, err := kit.Call(ctx, c, c.Nodes.Unfreeze, &v1.UnfreezeNodeRequest{Node: args[0]})
				return err
			})
		}),
	})
	groupcmd.DryFlag(c, &dry)
	return c
}

func nodeEvacuateCommand(a *kit.App) *cobra.Command {
	w := &kit.Waiting{}
	dry := false
	c := a.WithOutput(&cobra.Command{
		Use: "evacuate NODE", Short: "Move the groups of a node to other nodes; the node stays", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.NodeNames),
		Long: `Move a node's groups to other nodes. The node stays a member and may get groups again.
To prevent that, use holdfast node freeze NODE --evacuate.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if dry {
				return groupcmd.Preview(ctx, a, c,
					&v1.SimulateStep{Step: &v1.SimulateStep_EvacuateNode{EvacuateNode: args[0]}})
			}
			m, err := kit.Call(ctx, c, c.Nodes.Evacuate, &v1.EvacuateNodeRequest{Node: args[0]})
			if err != nil {
				return err
			}
			return a.Finish(ctx, c, m.GetOperation(), w, "")
		}),
	})
	groupcmd.DryFlag(c, &dry)
	w.Flags(c)
	return c
}

func nodeLoadCommand(a *kit.App) *cobra.Command {
	none, life := false, time.Duration(0)
	c := a.WithOutput(&cobra.Command{
		Use:   "load NODE (DIMENSION=AMOUNT... | --none)",
		Short: "Report a node's measured load, which replaces declared load", Args: kit.Args(1, 65),
		ValidArgsFunction: a.Complete(kit.NodeNames),
		Long: `Report a node's measured load, in the dimensions of its capacity. It replaces declared
load for --ttl (10m) or until the node leaves, so report it periodically. Omitted
dimensions are no longer measured.`,
		Example: "  holdfast node load n1 cpu=50 memory=12288\n  holdfast node load n1 --none",
	})
	c.RunE = a.WithClient(func(ctx context.Context, cl *kit.Client, args []string) error {
		load := map[string]int64{}
		for _, word := range args[1:] {
			dim, text, ok := strings.Cut(word, "=")
			n, err := strconv.ParseInt(text, 10, 64)
			if !ok || dim == "" || err != nil || n < 0 {
				return kit.Usage("%q: write DIMENSION=AMOUNT, such as cpu=50", word).Hint(c)
			}
			if _, twice := load[dim]; twice {
				return kit.Usage("%s is named twice", dim).Hint(c)
			}
			load[dim] = n
		}
		if none != (len(load) == 0) {
			return kit.Usage("name what is measured, such as cpu=50, or give --none").Hint(c)
		}
		if _, err := kit.Call(ctx, cl, cl.Nodes.SetLoad,
			&v1.SetNodeLoadRequest{Node: args[0], Load: load, TimeToLive: durationpb.New(life)}); err != nil {
			return err
		}
		if none {
			return a.Did(args[0], "nothing is measured on "+args[0]+" any more: what groups declare counts")
		}
		return a.Did(args[0], "load of "+args[0]+": "+strings.Join(args[1:], " "))
	})
	c.Flags().BoolVar(&none, "none", false, "nothing is measured there any more")
	c.Flags().DurationVar(&life, "ttl", 10*time.Minute, "how long the measurement is valid")
	return c
}

// anyLoad: some node has a capacity or a limit, or is measured.
func anyLoad(nodes []*v1.NodeInfo) bool {
	return slices.ContainsFunc(nodes, func(n *v1.NodeInfo) bool { return len(n.GetLoad()) > 0 })
}

// left says what is left of a node that groups could come to.
func left(n *v1.NodeInfo) string {
	if n.GetPhase() != v1.NodePhase_NODE_PHASE_RUNNING {
		return ""
	}
	return groupcmd.LoadLeft(n.GetLoad())
}

func nodeStopCommand(a *kit.App) *cobra.Command {
	w := &kit.Waiting{}
	evacuate, detach, dry := false, false, false
	c := a.WithOutput(&cobra.Command{
		Use: "stop NODE", Short: "Take a node's groups offline and let it leave the cluster", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.NodeNames),
		Long: `Take a node's groups offline and let it leave the cluster.
With --evacuate its groups are moved to other nodes first; without, they stay
offline until the node is back or somebody brings them online elsewhere.

With --detach what runs there goes on, without the cluster: nobody watches it,
and it is started nowhere else, until the node is started again.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if evacuate && detach {
				return kit.Usage("detached groups stay where they are: give either --evacuate or --detach")
			}
			if dry {
				if detach {
					return kit.Usage("--dry-run says what moves, and with --detach nothing does")
				}
				return groupcmd.Preview(ctx, a, c,
					&v1.SimulateStep{Step: &v1.SimulateStep_StopNode{StopNode: &v1.StopNodeName{Node: args[0],
						Evacuate: evacuate}}})
			}
			n, err := kit.Call(ctx, c, c.Nodes.Show, &v1.ShowNodeRequest{Node: args[0]})
			if err != nil {
				return err
			}
			if detach {
				warnOfVolumes(ctx, a, c, args[0])
			}
			var stranded []string
			if evacuate {
				stranded = strandedByStop(ctx, c, args[0])
			}
			m, err := kit.Call(ctx, c, c.Nodes.Stop,
				&v1.StopNodeRequest{Node: args[0], Evacuate: evacuate, Detach: detach})
			if err != nil {
				return err
			}
			gone := ""
			if n.GetNode().GetSelf() {
				gone = args[0]
			}
			if err := a.Finish(ctx, c, m.GetOperation(), w, gone); err != nil || w.No {
				return err
			}
			if gone != "" {
				awaitGuardsEnd(c.Address)
			}
			if detach {
				return checkDetached(ctx, c.Address, n)
			}
			if len(stranded) == 0 {
				return nil
			}
			return &kit.Failure{Code: errcode.Failed, Message: strings.Join(stranded, "; "),
				Next: "holdfast status on another node shows what runs"}
		}),
	})
	c.Flags().BoolVar(&evacuate, "evacuate", false, "move its groups to other nodes first")
	c.Flags().BoolVar(&detach, "detach", false, "keep its groups running, without the cluster")
	groupcmd.DryFlag(c, &dry)
	w.Flags(c)
	return c
}

// strandedByStop names the groups that find no other node. It asks before the stop, which may end the daemon that
// answers. A prediction that fails does not prevent the stop.
func strandedByStop(ctx context.Context, c *kit.Client, node string) (stranded []string) {
	step := &v1.SimulateStep{Step: &v1.SimulateStep_StopNode{StopNode: &v1.StopNodeName{Node: node, Evacuate: true}}}
	plan, _ := kit.Call(ctx, c, c.Simulate.Simulate, &v1.SimulateRequest{Steps: []*v1.SimulateStep{step}})
	for _, g := range plan.GetGroups() {
		if g.GetBefore() != "" && g.GetAfter() == "" {
			stranded = append(stranded, fmt.Sprintf("%s could not move: %s", g.GetGroup(), g.GetReason()))
		}
	}
	return stranded
}

// warnOfVolumes names the groups whose volumes need the cluster that the node is about to leave.
func warnOfVolumes(ctx context.Context, a *kit.App, c *kit.Client, node string) {
	// the stop itself reports a daemon that fails
	all, _ := kit.Call(ctx, c, c.Resources.List, &v1.ListResourcesRequest{})
	onlineThere := func(on *v1.ResourceOnNode) bool {
		return on.GetNode() == node && on.GetStatus().GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
	}
	for _, r := range all.GetResources() {
		typ := r.GetResource().GetType()
		if (typ == "DiskGroup" || typ == "CVMVolDg") && slices.ContainsFunc(r.GetNodes(), onlineThere) {
			fmt.Fprintf(a.Err,
				"warning: group %s, resource %s: I/O to a shared disk group waits until %s is started again\n",
				r.GetGroup(), r.GetResource().GetName(), node)
		}
	}
}
