package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

func (a *app) volumeClusterCommand() *cobra.Command {
	return grouped(&cobra.Command{Use: "cluster", Short: "Show shared disk groups, their masters and their users"},
		a.volumeClusterShow())
}

func (a *app) volumeClusterShow() *cobra.Command {
	return a.withOutput(&cobra.Command{
		Use: "show", Short: "Show shared disk groups, the node that serves each, and who uses their volumes", Args: args(0, 0),
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, _ []string) error {
			m, err := call(ctx, v.client, v.groups.ShowCluster, &v1.ShowVolumeClusterRequest{})
			if err != nil {
				return err
			}
			return a.show("volume-cluster/1", m, func(w io.Writer) {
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
						rows = append(rows, []string{"", "", x.GetName(), size(x.GetSize()), usedBy(x.GetUsers())})
					}
				}
				table(w, rows...)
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

// activation is the field's mode of a node that uses a volume.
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

func (a *app) dgMaster() *cobra.Command {
	q := &v1.SetMasterRequest{}
	c := a.withOutput(&cobra.Command{
		Use: "master GROUP --to NODE", Short: "Make another node the master of a shared disk group", Args: args(1, 1),
		ValidArgsFunction: a.completeVolumes(diskGroupNames),
		Long: `Make another node the master of a shared disk group. I/O pauses briefly. A volume is
fastest on its master.`,
		Example: "  holdfast dg master data --to n2",
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			if q.Group = args[0]; q.Node == "" {
				return usage("--to NODE is missing; holdfast volume cluster show lists the nodes")
			}
			if _, err := call(ctx, v.client, v.groups.SetMaster, q); err != nil {
				return err
			}
			return a.did(args[0], "disk group "+args[0]+" is served by node "+q.Node)
		}),
	})
	c.Flags().StringVar(&q.Node, "to", "", "node of the cluster")
	return c
}

// fieldCommands have the names, words and output by which administrators and their scripts know the cluster functions of the Volume Manager.
func (a *app) fieldCommands() []*cobra.Command {
	one := func(use, flag, what, short, long string, run func(ctx context.Context, v *volumes, m *v1.ShowVolumeClusterResponse, args []string) error) *cobra.Command {
		c := &cobra.Command{Use: use, Short: short, Long: long, Hidden: true}
		given := c.Flags().BoolP(what, flag, false, what)
		c.RunE = func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return c.Help()
			}
			if *given {
				args = append([]string{"-" + flag}, args...)
			}
			return a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
				m, err := call(ctx, v.client, v.groups.ShowCluster, &v1.ShowVolumeClusterRequest{})
				if err != nil {
					return err
				}
				return run(ctx, v, m, args)
			})(c, args)
		}
		return c
	}
	return []*cobra.Command{
		one("vxdctl -c mode", "c", "cluster", "Veritas-style command for this node's role in shared disk groups",
			"Prints whether the cluster functions are active here, and which node is master.", a.vxdctl),
		one("vxclustadm nidmap|nodestate|setmaster NODE", "v", "verbose",
			"Veritas-style command for volume cluster show and dg master",
			"nidmap lists the nodes with their part, nodestate says what this one is, setmaster has a node serve all "+
				"shared disk groups.", a.vxclustadm),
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

func (a *app) vxdctl(_ context.Context, _ *volumes, m *v1.ShowVolumeClusterResponse, args []string) error {
	if !slices.Equal(args, []string{"-c", "mode"}) {
		return usage("vxdctl -c mode is the only form that is known here; holdfast --help shows the rest")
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

func (a *app) vxclustadm(ctx context.Context, v *volumes, m *v1.ShowVolumeClusterResponse, args []string) error {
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
		table(a.Out, rows...)
	case args[len(args)-1] == "nodestate" && len(args) <= 2:
		if !slices.Contains(m.GetNodes(), m.GetNode()) {
			fmt.Fprintln(a.Out, "state: out of cluster")
			return nil
		}
		fmt.Fprintf(a.Out, "state: cluster member\n       nodeId=%d\n       members=%s\n       reconfig_seqnum=%d\n", slices.Index(m.GetNodes(), m.GetNode()), strings.Join(m.GetNodes(), ","), m.GetEpoch())
	case args[0] == "setmaster" && len(args) == 2:
		for _, g := range m.GetGroups() {
			if _, err := call(ctx, v.client, v.groups.SetMaster, &v1.SetMasterRequest{Group: g.GetName(), Node: args[1]}); err != nil {
				return err
			}
		}
	default:
		return usage("vxclustadm knows nidmap, nodestate and setmaster NODE here")
	}
	return nil
}
