package clustercmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/statedir"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// What befalls a cluster as a whole: keys and certificates, backup, a new lineage, its end.
func lifeCommands(a *kit.App) []*cobra.Command {
	return []*cobra.Command{
		securityCommand(a),
		rotateKeyCommand(a), rotateCertsCommand(a), rotateAuthorityCommand(a), rotateAllCommand(a), readdressCommand(a),
		seedCommand(a), destroyCommand(a), backupCommand(a), groupcmd.SnapshotCommand(a), restoreCommand(a),
		reseedCommand(a),
	}
}

func seedCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "seed", Short: "Override: start groups without waiting for more nodes", Args: kit.Args(0, 0),
		Long: `Start groups without waiting for the seed count. This still needs quorum; without it,
see holdfast cluster reseed. Groups may start on other nodes than before. Missing nodes
have no lease, so they cannot be running them.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			if _, err := kit.Call(ctx, c, c.Cluster.Seed, &v1.SeedClusterRequest{}); err != nil {
				return err
			}
			return a.Did("cluster", "the cluster has started: groups come online by their auto start lists")
		}),
	})
}

func destroyCommand(a *kit.App) *cobra.Command {
	var name string
	c := a.WithOutput(&cobra.Command{
		Use: "destroy --yes-destroy NAME", Short: "Stop all groups and delete the cluster from all nodes",
		Args: kit.Args(0, 0),
		Long: `Stop all groups. Each node then deletes its keys, certificates and logs, and exits. Only
a backup can undo this. On a node that is down, remove the state directory by hand.
Volumes stay on their disks, and their keys stay in volumes/ in the state directory.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Cluster.Show, &v1.ShowClusterRequest{})
			if err != nil {
				return err
			}
			if have := m.GetCluster().GetName(); name != have {
				return kit.Usage("this stops all groups and deletes the cluster; confirm with --yes-destroy %s", have)
			}
			stop := &v1.StopAllGroupsRequest{}
			plan, err := kit.Plan(ctx, c, stop, nil)
			if err != nil {
				return err
			}
			if _, err := runOrders(ctx, a, c, stop, plan); err != nil {
				return err
			}
			// This is no step of the run: it erases the log that would record its end.
			if _, err := kit.Call(ctx, c, c.Cluster.Destroy, &v1.DestroyClusterRequest{Name: name}); err != nil {
				return err
			}
			return a.Did(name, fmt.Sprintf("cluster %s is destroyed; its nodes end and forget it", name))
		}),
	})
	c.Flags().StringVar(&name, "yes-destroy", "", "name of the cluster, as a confirmation")
	return c
}

func reseedCommand(a *kit.App) *cobra.Command {
	var stateDir string
	var lineage, sure, despite bool
	c := &cobra.Command{
		Use:   "reseed --new-lineage --others-are-down",
		Short: "Override: continue with this node alone when quorum is lost for good", Args: kit.Args(0, 0),
		Long: `Continue with this node alone when quorum is lost for good. Stop its daemon first.
Afterwards, start it and run holdfast cluster seed.

This overrides split-brain protection. Changes that the other nodes committed without
this one are lost. If one of them runs or restarts before it has rejoined, both sides
run the same groups. Switch them off, and confirm that with --others-are-down.

The cluster gets a new lineage and heartbeat key. To bring an old node back, move its
state directory aside and use a new token (holdfast node token). Add the coordination
points again, and import the shared disk groups.

The command checks the coordination points first. It refuses if they have seen another
node recently, if one has voted against this node, or if no majority can answer; a point
that has just started cannot. --despite-points overrides that.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if !lineage || !sure {
				return kit.Usage("this risks a split brain: read holdfast cluster reseed --help, then give both " +
					"--new-lineage and --others-are-down")
			}
			return statedir.Reseed(c.Context(), a.Session(nil, nil), stateDir, despite)
		},
	}
	c.Flags().StringVar(&stateDir, "state-dir", kit.DefaultStateDir, "state directory of this node")
	c.Flags().BoolVar(&lineage, "new-lineage", false, "make this node the beginning of a new lineage")
	c.Flags().BoolVar(&sure, "others-are-down", false,
		"all other nodes are switched off, and stay so until they rejoin")
	c.Flags().BoolVar(&despite, "despite-points", false, "continue even if coordination points object or do not answer")
	return c
}
