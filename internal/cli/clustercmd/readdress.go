package clustercmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func readdressCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "readdress NODE=ADDRESS,... ...", Short: "Bring nodes together that have booted with new addresses",
		Args: kit.Args(1, 64), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Tell this node where the nodes are now, when their old addresses are gone. Name each node
that has moved, with an address for each link, in the order of its links. Run the same command
on each node. It needs no quorum; once there is one, the configuration gets the addresses.

To correct a mistake, repeat the whole command. Once the nodes have found each other over
one link, correct the others with holdfast apply.`,
		Example: "  holdfast cluster readdress n1=10.8.1.1,10.8.2.1 n2=10.8.1.2,10.8.2.2",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q := &v1.ReaddressRequest{}
			for _, arg := range args {
				name, addresses, ok := strings.Cut(arg, "=")
				if !ok {
					return kit.Usage("%q: write a node and its addresses, as in n1=10.8.1.1,10.8.2.1", arg)
				}
				node := &v1.Node{Name: name}
				for address := range strings.SplitSeq(addresses, ",") {
					node.Links = append(node.Links, &v1.Link{Address: strings.TrimSpace(address)})
				}
				q.Nodes = append(q.Nodes, node)
			}
			if _, err := kit.Call(ctx, c, c.Cluster.Readdress, q); err != nil {
				return err
			}
			return a.Did("cluster", "this node uses these addresses now; run the same command on each other node")
		}),
	})
}
