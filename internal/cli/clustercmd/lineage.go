package clustercmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/points"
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
a backup can undo this. On a node that is down, remove the state directory by hand.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Cluster.Show, &v1.ShowClusterRequest{})
			if err != nil {
				return err
			}
			if have := m.GetCluster().GetName(); name != have {
				return kit.Usage("this stops all groups and deletes the cluster; confirm with --yes-destroy %s", have)
			}
			if err := stopGroups(ctx, a, c); err != nil {
				return err
			}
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
			id, s, err := identity.LastKnown(stateDir)
			if err != nil {
				return &kit.Failure{Code: errcode.Conflict, Message: err.Error()}
			}
			if err := othersAreGone(c.Context(), a, id, s, true, despite); err != nil {
				return err
			}
			r, err := identity.Reseed(stateDir, time.Now())
			if err != nil {
				return &kit.Failure{Code: errcode.Conflict, Message: err.Error()}
			}
			fmt.Fprintf(a.Out, "cluster %s goes on with %s alone, as lineage %s, from entry %d (%d were known to be "+
				"committed)\n", r.Cluster, r.Node, r.Lineage, r.Index, r.Committed)
			if len(r.Others) > 0 {
				fmt.Fprintf(a.Out, "refused until they rejoin with a token: %s\n", strings.Join(r.Others, ", "))
			}
			fmt.Fprintln(a.Out, "start it with: systemctl start holdfast")
			fmt.Fprintln(a.Out, "then start the groups without the other nodes: holdfast cluster seed")
			if len(s.DiskGroups) > 0 {
				fmt.Fprintln(a.Out, "shared disk groups wait for you, since this node's mirrors may be stale: "+
					"holdfast dg import NAME --clear-lock says which disks are missing")
			}
			return nil
		},
	}
	c.Flags().StringVar(&stateDir, "state-dir", kit.DefaultStateDir, "state directory of this node")
	c.Flags().BoolVar(&lineage, "new-lineage", false, "make this node the beginning of a new lineage")
	c.Flags().BoolVar(&sure, "others-are-down", false,
		"all other nodes are switched off, and stay so until they rejoin")
	c.Flags().BoolVar(&despite, "despite-points", false, "continue even if coordination points object or do not answer")
	return c
}

// othersAreGone asks the coordination points that a state names whether the other side of a split that was there
// before lives (docs/tasks/backup.md). What they hold against the node itself counts if the state is its newest, not if
// it is a backup's.
func othersAreGone(
	ctx context.Context, a *kit.App, id *identity.Identity, s *statepb.State, newest, despite bool,
) error {
	if w := s.GetWitness(); len(w.GetPoints())+len(w.GetWanted().GetPoints()) == 0 {
		return nil
	}
	fmt.Fprintln(a.Err, "asking the coordination points which other nodes they have seen …")
	told := points.OthersAlive(ctx, id, s)
	if !newest {
		told.Suspecting = nil
	}
	for _, u := range told.Unasked {
		fmt.Fprintf(a.Err, "coordination point %s gives no answer: %v\n", u.Point, u.Err)
	}
	for _, sign := range told.Signs {
		fmt.Fprintf(a.Err, "coordination point %s has seen %s %s ago\n", sign.Point, sign.Node,
			sign.Age.Round(time.Second))
	}
	for _, point := range told.Suspecting {
		fmt.Fprintf(a.Err, "coordination point %s has sided against %s, so this node's state and mirrors may be old\n",
			point, id.Node)
	}
	if despite {
		return nil
	}
	return judgeOthers(id.Node, told)
}

// judgeOthers by what points have told. A majority has to speak: the other side of a split lives by the points that
// this node does not reach.
func judgeOthers(node string, told points.Answers) error {
	conflict := func(next, format string, args ...any) error {
		return &kit.Failure{Code: errcode.Conflict, Message: fmt.Sprintf(format, args...), Next: next}
	}
	switch {
	case len(told.Signs) > 0:
		return conflict("switch it off, wait a minute and retry; if you are sure that it is off: --despite-points",
			"%s is alive: both sides would run the same groups", told.Signs[0].Node)
	case len(told.Suspecting) > 0:
		return conflict("use a node of the side that continued, which has newer state; "+
			"if none is left: --despite-points",
			"coordination point %s has sided against %s: the others went on without it, and what they have committed "+
				"since is not known here", told.Suspecting[0], node)
	}
	for _, set := range told.Sets {
		if set.Points > 0 && set.Told <= set.Points/2 {
			return conflict("make more points reachable, or wait as they say; "+
				"if you have checked the nodes: --despite-points",
				"%d of %d coordination points say that the other nodes are gone: that is no majority, so the other "+
					"side may still run", set.Told, set.Points)
		}
	}
	return nil
}
