package volumecmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func volumeClusterCommand(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "cluster", Short: "Show shared disk groups, their masters and their users"},
		volumeClusterShow(a))
}

func volumeClusterShow(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "show", Short: "Show shared disk groups, the node that serves each, and who uses their volumes",
		Args: kit.Args(0, 0),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, _ []string) error {
			m, err := kit.Call(ctx, v.Client, v.Groups.ShowCluster, &v1.ShowVolumeClusterRequest{})
			if err != nil {
				return err
			}
			return a.Show("volume-cluster/1", m, func(w io.Writer) {
				if m.GetCluster() == "" {
					fmt.Fprintln(w, "This machine is in no cluster, or its clusterd does not run.")
					return
				}
				fmt.Fprintf(w, "Nodes: %s (view %d)\n\n", strings.Join(m.GetNodes(), ", "), m.GetEpoch())
				rows := [][]string{{"GROUP", "MASTER", "VOLUME", "SIZE", "USED BY"}}
				for _, g := range m.GetGroups() {
					master := g.GetMaster()
					if master == "" {
						master = "none"
					}
					rows = append(rows, []string{g.GetName(), master, "", "", ""})
					for _, x := range g.GetVolumes() {
						rows = append(rows, []string{"", "", x.GetName(), kit.Size(x.GetSize()), usedBy(x.GetUsers())})
					}
				}
				kit.Table(w, rows...)
			})
		}),
	})
}

// usedBy are the nodes that have a volume of the cluster as a block device, and how.
func usedBy(list []*v1.VolumeUser) string {
	var users []string
	for _, u := range list {
		users = append(users, u.GetNode()+" ("+activation(u)+")")
	}
	return strings.Join(users, ", ")
}

// activation is VxVM's mode of a node that uses a volume.
func activation(u *v1.VolumeUser) string {
	switch {
	case u.GetStandby():
		return "standby"
	case u.GetShared() && u.GetReadOnly():
		return "shared-read"
	case u.GetShared():
		return "shared-write"
	case u.GetReadOnly():
		return "read-only"
	}
	return "exclusive-write"
}

func dgMaster(a *kit.App) *cobra.Command {
	q := &v1.SetMasterRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "master GROUP --to NODE", Short: "Make another node the master of a shared disk group",
		Args:              kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Long: `Make another node the master of a shared disk group. I/O pauses briefly. A volume is
fastest on its master.`,
		Example: "  holdfast dg master data --to n2",
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			if q.Group = args[0]; q.Node == "" {
				return kit.Usage("--to NODE is missing; holdfast volume cluster show lists the nodes")
			}
			if _, err := kit.Call(ctx, v.Client, v.Groups.SetMaster, q); err != nil {
				return err
			}
			return a.Did(args[0], "disk group "+args[0]+" is served by node "+q.Node)
		}),
	})
	c.Flags().StringVar(&q.Node, "to", "", "node of the cluster")
	return c
}

// FieldCommands have the names, words and output by which administrators and their scripts know the cluster functions
// of the Volume Manager.
func FieldCommands(a *kit.App) []*cobra.Command {
	type command func(context.Context, *kit.App, *kit.VolumeClient, *v1.ShowVolumeClusterResponse, []string) error
	one := func(use, flag, what, short, long string, run command) *cobra.Command {
		c := &cobra.Command{Use: use, Short: short, Long: long, Hidden: true}
		given := c.Flags().BoolP(what, flag, false, what)
		c.RunE = func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return c.Help()
			}
			if *given {
				args = append([]string{"-" + flag}, args...)
			}
			return a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
				m, err := kit.Call(ctx, v.Client, v.Groups.ShowCluster, &v1.ShowVolumeClusterRequest{})
				if err != nil {
					return err
				}
				return run(ctx, a, v, m, args)
			})(c, args)
		}
		return c
	}
	return []*cobra.Command{
		one("vxdctl -c mode", "c", "cluster", "Veritas-style command for this node's role in shared disk groups",
			"Prints whether the cluster functions are active here, and which node is master.", vxdctl),
		one("vxclustadm nidmap|nodestate|setmaster NODE", "v", "verbose",
			"Veritas-style command for volume cluster show and dg master",
			"nidmap lists the nodes with their part, nodestate says what this one is, setmaster has a node serve all "+
				"shared disk groups.", vxclustadm),
	}
}

// masters of shared groups, sorted.
func masters(m *v1.ShowVolumeClusterResponse) (list []string) {
	for _, g := range m.GetGroups() {
		if g.GetMaster() != "" && !slices.Contains(list, g.GetMaster()) {
			list = append(list, g.GetMaster())
		}
	}
	slices.Sort(list)
	return list
}

func vxdctl(_ context.Context, a *kit.App, _ *kit.VolumeClient, m *v1.ShowVolumeClusterResponse, args []string) error {
	if !slices.Equal(args, []string{"-c", "mode"}) {
		return kit.Usage("vxdctl -c mode is the only form that is known here; holdfast --help shows the rest")
	}
	all := masters(m)
	switch {
	case m.GetCluster() == "":
		fmt.Fprintln(a.Out, "mode: enabled: cluster inactive")
	case slices.Contains(all, m.GetNode()):
		fmt.Fprintln(a.Out, "mode: enabled: cluster active - MASTER")
	default:
		fmt.Fprintln(a.Out, "mode: enabled: cluster active - SLAVE")
	}
	if len(all) > 0 {
		fmt.Fprintln(a.Out, "master: "+strings.Join(all, " "))
	}
	return nil
}

func vxclustadm(
	ctx context.Context, a *kit.App, v *kit.VolumeClient, m *v1.ShowVolumeClusterResponse, args []string,
) error {
	all := masters(m)
	part := func(node string) string {
		if slices.Contains(all, node) {
			return "Joined: Master"
		}
		return "Joined: Slave"
	}
	switch {
	case args[0] == "nidmap" && len(args) == 1:
		rows := [][]string{{"Name", "CVM Nid", "CM Nid", "State"}}
		for i, n := range m.GetNodes() {
			rows = append(rows, []string{n, strconv.Itoa(i), strconv.Itoa(i), part(n)})
		}
		kit.Table(a.Out, rows...)
	case args[len(args)-1] == "nodestate" && len(args) <= 2:
		if !slices.Contains(m.GetNodes(), m.GetNode()) {
			fmt.Fprintln(a.Out, "state: out of cluster")
			return nil
		}
		fmt.Fprintf(a.Out, "state: cluster member\n       nodeId=%d\n       members=%s\n       reconfig_seqnum=%d\n",
			slices.Index(m.GetNodes(), m.GetNode()), strings.Join(m.GetNodes(), ","), m.GetEpoch())
	case args[0] == "setmaster" && len(args) == 2:
		for _, g := range m.GetGroups() {
			if _, err := kit.Call(ctx, v.Client, v.Groups.SetMaster,
				&v1.SetMasterRequest{Group: g.GetName(), Node: args[1]}); err != nil {
				return err
			}
		}
	default:
		return kit.Usage("vxclustadm knows nidmap, nodestate and setmaster NODE here")
	}
	return nil
}
