package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/statedir"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// How nodes come and go for good.
func membershipCommands(a *kit.App) []*cobra.Command {
	return []*cobra.Command{nodeAddCommand(a), nodeTokenCommand(a), nodeTokensCommand(a), nodeWithdrawCommand(a),
		nodeJoinCommand(a), nodeLeaveCommand(a), nodeRemoveCommand(a)}
}

// links of --link NAME=ADDRESS, in order.
func parseLinks(list []string) (links []*v1.Link, err error) {
	for _, l := range list {
		name, address, ok := strings.Cut(l, "=")
		if !ok || name == "" || address == "" {
			return nil, kit.Usage("--link %s: write NAME=ADDRESS, with the names that the other nodes' links have", l)
		}
		links = append(links, &v1.Link{Name: name, Address: address})
	}
	return links, nil
}

func nodeAddCommand(a *kit.App) *cobra.Command {
	var list []string
	c := a.WithOutput(&cobra.Command{
		Use: "add NODE --link NAME=ADDRESS…", Short: "Configure a node that has not joined yet", Args: kit.Args(1, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Configure a node that has not joined yet. A token (holdfast node token) lets a
machine join as this node; a token for a node that is not configured does both.`,
		Example: "  holdfast node add n4 --link net1=10.0.1.4 --link net2=10.0.2.4",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			links, err := parseLinks(list)
			if err != nil {
				return err
			}
			if _, err := kit.Call(ctx, c, c.Nodes.Add,
				&v1.AddNodeRequest{Node: &v1.Node{Name: args[0], Links: links}}); err != nil {
				return err
			}
			return a.Did(args[0], fmt.Sprintf("%s is configured; holdfast node token %s lets a machine join as this "+
				"node", args[0], args[0]))
		}),
	})
	c.Flags().StringArrayVar(&list, "link", nil, "address of the node on a link, NAME=ADDRESS; once per link")
	return c
}

func nodeTokenCommand(a *kit.App) *cobra.Command {
	var list []string
	var valid time.Duration
	c := a.WithOutput(&cobra.Command{
		Use: "token NODE [--link NAME=ADDRESS…]", Short: "Create a one-time token for a machine to join",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.NodeNames),
		Long: `Create a token that lets one machine join as NODE, for a limited time. Keep it secret:
it gives access to the cluster's keys. It includes the authority's fingerprint, so the
machine can verify the cluster.

A new token for the same node cancels the previous one.`,
		Example: "  holdfast node token n4 --link net1=10.0.1.4 --link net2=10.0.2.4\n  (on the new machine) " +
			"holdfast node join --token-file FILE",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			links, err := parseLinks(list)
			if err != nil {
				return err
			}
			m, err := kit.Call(ctx, c, c.Nodes.Invite,
				&v1.InviteNodeRequest{Node: &v1.Node{Name: args[0], Links: links}, Valid: durationpb.New(valid)})
			if err != nil {
				return err
			}
			return a.Show("token/1", m, func(w io.Writer) {
				fmt.Fprintln(w, m.GetToken())
				fmt.Fprintf(a.Err, "valid once, until %s; on the new machine: holdfast node join --token-file FILE\n",
					Moment(m.GetExpiresMs()))
			})
		}),
	})
	c.Flags().StringArrayVar(&list, "link", nil,
		"address of the node on a link, NAME=ADDRESS; once per link; not for a node that is configured")
	c.Flags().DurationVar(&valid, "valid", time.Hour, "how long it is valid, 1m to 720h")
	return c
}

func Moment(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

func nodeTokensCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "tokens", Short: "List the tokens that were made, without their secrets", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Nodes.ListInvitations, &v1.ListInvitationsRequest{})
			if err != nil {
				return err
			}
			return a.Show("tokens/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				rows := [][]string{{"ID", "NODE", "GOOD UNTIL", "USED"}}
				for _, i := range m.GetInvitations() {
					rows = append(rows,
						[]string{i.GetId(), i.GetNode(), Moment(i.GetExpiresMs()), kit.Yes(i.GetUsed())})
				}
				kit.Table(w, rows...)
			})
		}),
	})
}

func nodeWithdrawCommand(a *kit.App) *cobra.Command {
	return a.Simple("withdraw ID", "Cancel a token", kit.NoNames, "is void",
		func(ctx context.Context, c *kit.Client, id string) error {
			_, err := kit.Call(ctx, c, c.Nodes.Withdraw, &v1.WithdrawInvitationRequest{Id: id})
			return err
		})
}

func nodeJoinCommand(a *kit.App) *cobra.Command {
	var token, tokenFile, stateDir string
	c := &cobra.Command{
		Use: "join (--token TOKEN | --token-file FILE)", Short: "Join this machine to a cluster with a token",
		Args: kit.Args(0, 0),
		Long: `Join this machine to a cluster with a token from holdfast node token. The node's private
key never leaves this machine. Start the daemon afterwards; the node then catches up and
becomes a member.`,
		Example: "  holdfast node join --token-file /root/token\n  systemctl start holdfast",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if (token == "") == (tokenFile == "") {
				return kit.Usage("give the token with --token or --token-file").Hint(cmd)
			}
			if tokenFile != "" {
				raw, err := a.ReadToken(tokenFile)
				if err != nil {
					return &kit.Failure{Code: errcode.Usage, Message: err.Error()}
				}
				token = string(raw)
			}
			node, cluster, err := statedir.Join(cmd.Context(), token, stateDir)
			if err != nil {
				return statedir.JoinFailure(err)
			}
			fmt.Fprintf(a.Out, "this machine is %s of cluster %s; its state is in %s\n", node, cluster, stateDir)
			fmt.Fprintln(a.Out, "start it with: systemctl start holdfast")
			return nil
		},
	}
	c.Flags().StringVar(&token, "token", "", "the token; other users can see it in the list of processes")
	c.Flags().StringVar(&tokenFile, "token-file", "", "file with the token, - for standard input")
	c.Flags().StringVar(&stateDir, "state-dir", kit.DefaultStateDir, "state directory of the new node")
	kit.Must(c.MarkFlagDirname("state-dir"))
	return c
}

func nodeLeaveCommand(a *kit.App) *cobra.Command {
	w := &kit.Waiting{}
	remove := false
	c := a.WithOutput(&cobra.Command{
		Use: "leave NODE", Short: "Move a node's groups away and let it leave the cluster", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.NodeNames),
		Long: `Move a node's groups to other nodes, stop what can't move, and let the node leave
the cluster. It stays configured and joins again when its daemon is started.

With --remove it is taken out of the configuration too, and its certificate is
refused from then on: ask another node than the one that leaves.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if remove {
				return retireNode(ctx, a, c, args[0], w)
			}
			n, err := kit.Call(ctx, c, c.Nodes.Show, &v1.ShowNodeRequest{Node: args[0]})
			if err != nil {
				return err
			}
			phase := n.GetNode().GetPhase()
			if phase != v1.NodePhase_NODE_PHASE_RUNNING && phase != v1.NodePhase_NODE_PHASE_LEAVING {
				return nil
			}
			m, err := kit.Call(ctx, c, c.Nodes.Stop, &v1.StopNodeRequest{Node: args[0], Evacuate: true})
			if err != nil {
				return err
			}
			return a.Finish(ctx, c, m.GetOperation(), w, kit.Either(n.GetNode().GetSelf(), args[0], ""))
		}),
	})
	c.Flags().BoolVar(&remove, "remove", false, "take it out of the configuration and off the system lists too")
	w.Flags(c)
	return c
}

func nodeRemoveCommand(a *kit.App) *cobra.Command {
	fromGroups := false
	c := a.WithOutput(&cobra.Command{
		Use: "remove NODE", Short: "Remove a stopped or dead node from the configuration", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.NodeNames),
		Long: `Remove a stopped or dead node from the configuration, and revoke its certificate. A
machine needs a new token to join under that name.

If somebody else may have its disk, also run holdfast cluster rotate-all.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			return removeNode(ctx, a, c, args[0], fromGroups)
		}),
	})
	c.Flags().BoolVar(&fromGroups, "from-groups", false, "take it off the system lists of groups too")
	return c
}

func removeNode(ctx context.Context, a *kit.App, c *kit.Client, node string, fromGroups bool) error {
	if _, err := kit.Call(ctx, c, c.Nodes.Remove,
		&v1.RemoveNodeRequest{Node: node, FromGroups: fromGroups}); err != nil {
		return err
	}
	return a.Did(node, node+" was removed; its certificate is refused from now on")
}

func retireNode(ctx context.Context, a *kit.App, c *kit.Client, node string, w *kit.Waiting) error {
	if w.No {
		return kit.Usage("--remove waits until the node has left: leave out --no-wait")
	}
	if w.Timeout > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, w.Timeout)
		defer cancel()
	}
	done, err := runOrders(ctx, a, c, &v1.RetireNodeRequest{Node: node}, nil)
	if err != nil {
		return err
	}
	return a.Did(node, done.GetMessage())
}

// runOrders runs an operation, and prints the orders that it has given to the planner.
func runOrders(ctx context.Context, a *kit.App, c *kit.Client, q proto.Message, accepted *v1.Run) (*v1.Run, error) {
	orders := &v1.ListOperationsResponse{}
	run, err := a.Run(ctx, c, q, accepted, orders)
	for _, op := range orders.GetOperations() {
		err = cmp.Or(err, a.ShowEnd(op))
	}
	return run, err
}
