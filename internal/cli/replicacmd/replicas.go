package replicacmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

func Command(a *kit.App) *cobra.Command {
	c := kit.Grouped(&cobra.Command{Use: "replica", Short: "Copy volumes to other sites, and change roles between them",
		Long: `Copy volumes to other sites in the order of their writes, and change roles between them.

A site is a cluster or a lone machine. Pair a disk group of each first.
A replica is a set of volumes with a log.
REPLICA is GROUP/NAME, or GROUP if that has only one. Change a replica at its Primary's site.`,
		Example: `  holdfast replica pair data --name east
  holdfast replica create data/db data/log --to west
  holdfast replica status
  holdfast replica migrate data/db --to west`})
	add := func(title string, commands ...*cobra.Command) {
		c.AddGroup(&cobra.Group{ID: title, Title: title + " Commands:"})
		for _, sub := range commands {
			sub.GroupID = title
			c.AddCommand(sub)
		}
	}
	add("Status", replicaStatus(a), replicaList(a), replicaShow(a), replicaStats(a), ReplicaExplain(a, "explain"),
		replicaWait(a), replicaAdvise(a))
	add("Site", replicaPair(a), replicaUnpair(a), replicaSites(a), replicaSetSite(a), replicaRotateKey(a))
	add("Change", replicaCreate(a), replicaAdd(a), replicaRemove(a), replicaSet(a), replicaGrow(a),
		replicaPause(a), replicaResume(a), replicaStop(a), replicaDelete(a))
	add("Role", replicaMigrate(a), replicaTakeover(a), replicaElect(a))
	add("Repair", replicaRepair(a), replicaResync(a), replicaAccept(a))
	add("Data", replicaSnapshot(a), replicaVerify(a), replicaCheckpoint(a), messageCommand(a))
	return c
}

func parseReplica(arg string) (volumecmd.ReplicaRef, error) {
	group, name, full := strings.Cut(arg, "/")
	if group == "" || full && name == "" {
		return volumecmd.ReplicaRef{}, kit.Usage("%q: write GROUP/NAME; holdfast replica list has all", arg)
	}
	return volumecmd.ReplicaRef{Group: group, Name: name}, nil
}

func ShowReplica(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef) (*v1.ReplicaInfo, error) {
	m, err := kit.Call(ctx, v.Client, v.Replicas.Show, &v1.ShowReplicaRequest{Group: r.Group, Replica: r.Name})
	return m.GetReplica(), err
}

// ChooseReplicas returns the one that args name, those of a group, or all.
func ChooseReplicas(ctx context.Context, v *kit.VolumeClient, args []string) ([]*v1.ReplicaInfo, error) {
	var r volumecmd.ReplicaRef
	var err error
	if len(args) > 0 {
		if r, err = parseReplica(args[0]); err != nil {
			return nil, err
		}
	}
	if r.Name != "" {
		one, err := ShowReplica(ctx, v, r)
		return []*v1.ReplicaInfo{one}, err
	}
	m, err := kit.Call(ctx, v.Client, v.Replicas.List, &v1.ListReplicasRequest{Group: r.Group})
	return m.GetReplicas(), err
}

// A replicaAction gets the arguments behind the replica.
type replicaAction func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, args []string) error

// onReplica makes a command whose first argument is a replica, with least to most more.
func onReplica(a *kit.App, use, short string, least, most int, do replicaAction) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: use, Short: short, Args: kit.Args(1+least, 1+most), ValidArgsFunction: a.CompleteVolumes(replicaNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			r, err := parseReplica(args[0])
			if err != nil {
				return err
			}
			return do(ctx, v, r, args[1:])
		}),
	})
}

func replicaNames(ctx context.Context, v *kit.VolumeClient) (names []string) {
	all, _ := ChooseReplicas(ctx, v, nil)
	for _, r := range all {
		names = append(names, volumecmd.RefOf(r).String())
	}
	return names
}

func siteNames(ctx context.Context, v *kit.VolumeClient) (names []string) {
	m, _ := kit.Call(ctx, v.Client, v.Sites.List, &v1.ListSitesRequest{})
	for _, s := range m.GetSites() {
		if !s.GetLocal() && !slices.Contains(names, s.GetName()) {
			names = append(names, s.GetName())
		}
	}
	return names
}

// anywhere completes names at every place of a command line.
func anywhere(a *kit.App, names func(context.Context, *kit.VolumeClient) []string) kit.Completion {
	return func(c *cobra.Command, _ []string, s string) ([]string, cobra.ShellCompDirective) {
		return a.CompleteVolumes(names)(c, nil, s)
	}
}

// thenComplete has the arguments behind the first completed with other names.
func thenComplete(
	a *kit.App, c *cobra.Command, names func(context.Context, *kit.VolumeClient) []string,
) *cobra.Command {
	first := c.ValidArgsFunction
	c.ValidArgsFunction = func(c *cobra.Command, args []string, s string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return first(c, args, s)
		}
		return anywhere(a, names)(c, args, s)
	}
	return c
}

// siteFlag is a flag whose value is the name of a site. An empty one is refused, since it would mean all.
func siteFlag(a *kit.App, c *cobra.Command, to *string, name, help string) {
	c.Flags().Var(textValue{"site", func(site string) error {
		if site == "" || *to != "" && *to != site {
			return fmt.Errorf("it takes the name of one site")
		}
		*to = site
		return nil
	}}, name, help)
	kit.Must(c.RegisterFlagCompletionFunc(name, anywhere(a, siteNames)))
}

// changed prints a replica after a change.
func changed(a *kit.App, r *v1.ReplicaInfo, err error) error {
	if err != nil {
		return err
	}
	return a.Show("replica/1", r, func(w io.Writer) { writeReplicaStatus(a, w, r) })
}
