package groupcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Groups in the words of Serviceguard: the same services, other names.

func packageCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list", Short: "List packages: every group is one", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Groups.List, &v1.ListGroupsRequest{})
			if err != nil {
				return err
			}
			return a.Show("groups/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				rows := [][]string{{"PACKAGE", "STATUS", "STATE", "AUTO_RUN", "NODE", "NOTE"}}
				for _, g := range m.GetGroups() {
					rows = append(rows, packageRows(g)...)
				}
				kit.Table(w, rows...)
			})
		}),
	})
	show := a.WithOutput(&cobra.Command{
		Use: "show PACKAGE", Short: "Show a package: where it is, where it may be, and why not", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Groups.Show, &v1.ShowGroupRequest{Group: args[0]})
			if err != nil {
				return err
			}
			return a.Show("group/1", m, func(w io.Writer) { writePackage(w, m) })
		}),
	})
	run := groupOperation(a, "run PACKAGE", "Run a package", "node", "on this node (default: the first that can)",
		`Run a package. Like cmrunpkg, this halts or moves no other package, and does not turn on
automatic failover. For that, use holdfast package enable.`, false,
		func(ctx context.Context, c *kit.Client, group string, o *operationFlags) (*v1.Operation, error) {
			m, err := kit.Call(ctx, c, c.Groups.Online,
				&v1.OnlineGroupRequest{Group: group, Node: o.node, Propagate: o.propagate})
			return m.GetOperation(), err
		},
		func(at *v1.GroupOnNodeName) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_Online{Online: at}}
		})
	halt := groupOperation(a, "halt PACKAGE", "Halt a package", "node", "on this node only",
		`Halt a package. Like cmhaltpkg, this turns off automatic start and failover of a
Serviceguard package until you run holdfast package enable.`, true,
		func(ctx context.Context, c *kit.Client, group string, o *operationFlags) (*v1.Operation, error) {
			m, err := kit.Call(ctx, c, c.Groups.Offline,
				&v1.OfflineGroupRequest{Group: group, Node: o.node, Propagate: o.propagate, Force: o.force})
			return m.GetOperation(), err
		},
		func(at *v1.GroupOnNodeName) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_Offline{Offline: at}}
		})
	return kit.Grouped(&cobra.Command{Use: "package", Short: "Manage groups as Serviceguard packages"},
		list, show, run, halt, packageSwitch(a, true), packageSwitch(a, false))
}

// packageSwitch is enable and disable: of the package as a whole, or on single nodes.
func packageSwitch(a *kit.App, on bool) *cobra.Command {
	var nodes []string
	reason := ""
	use, short := "enable PACKAGE [--node NODE]...",
		"Let a package start and move by itself; with --node, let it run there"
	if !on {
		use, short = "disable PACKAGE [--node NODE]...",
			"Keep a package from starting and moving by itself; with --node, from running there"
	}
	c := a.WithOutput(&cobra.Command{
		Use: use, Short: short, Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: short + ".\n\nThese are the two switches of Serviceguard: AUTO_RUN of the whole package " +
			"(holdfast\ngroup switching), and that of each node (holdfast group enable, disable).",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if len(nodes) == 0 {
				if _, err := kit.Call(ctx, c, c.Groups.SetSwitching,
					&v1.SetGroupSwitchingRequest{Group: args[0], On: on, Reason: reason}); err != nil {
					return err
				}
				return a.Did(args[0], args[0]+map[bool]string{true: " starts and moves by itself",
					false: " neither starts nor moves by itself"}[on])
			}
			for _, n := range nodes {
				var err error
				if on {
					_, err = kit.Call(ctx, c, c.Groups.Enable, &v1.EnableGroupRequest{Group: args[0], Node: n})
				} else {
					_, err = kit.Call(ctx, c, c.Groups.Disable,
						&v1.DisableGroupRequest{Group: args[0], Node: n, Reason: reason})
				}
				if err != nil {
					return err
				}
			}
			return a.Did(args[0], args[0]+map[bool]string{true: " may run on ", false: " may not come online on "}[on]+
				strings.Join(nodes, ", "))
		}),
	})
	c.Flags().StringArrayVar(&nodes, "node", nil, "on this node only; may be given more than once")
	names := a.Complete(kit.NodeNames)
	kit.Must(c.RegisterFlagCompletionFunc("node",
		func(c *cobra.Command, _ []string, s string) ([]string, cobra.ShellCompDirective) {
			return names(c, nil, s)
		}))
	if !on {
		reasonFlag(c, &reason)
	}
	return c
}

// PackageState is a state as Serviceguard writes it.
func PackageState(s v1.PackageState) string { return strings.ReplaceAll(kit.Word(s), " ", "_") }

// PackageStatus is the coarse status that goes with a state.
func PackageStatus(s v1.PackageState) string {
	switch s {
	case v1.PackageState_PACKAGE_STATE_RUNNING, v1.PackageState_PACKAGE_STATE_MAINTENANCE,
		v1.PackageState_PACKAGE_STATE_HALT_WAIT, v1.PackageState_PACKAGE_STATE_FAIL_WAIT:
		return "up"
	case v1.PackageState_PACKAGE_STATE_HALTED, v1.PackageState_PACKAGE_STATE_FAILED,
		v1.PackageState_PACKAGE_STATE_BLOCKED,
		v1.PackageState_PACKAGE_STATE_RELOCATE_WAIT, v1.PackageState_PACKAGE_STATE_START_WAIT:
		return "down"
	case v1.PackageState_PACKAGE_STATE_HALT_ABORTED:
		return "partially_down"
	case v1.PackageState_PACKAGE_STATE_UNSPECIFIED:
		return "unknown"
	}
	return PackageState(s)
}

// AutoRun of a package.
func AutoRun(g *v1.GroupInfo) string {
	if slices.ContainsFunc(g.GetHolds(),
		func(h *v1.Hold) bool { return h.GetKind() == v1.HoldKind_HOLD_KIND_SWITCHING_OFF }) {
		return "disabled"
	}
	return "enabled"
}

func packageRows(g *v1.GroupInfo) (rows [][]string) {
	if !kit.Several(g) {
		s := g.GetPackageState()
		return [][]string{{g.GetName(), PackageStatus(s), PackageState(s), AutoRun(g), g.GetNode(),
			GroupNote(g, kit.Brief(g.GetMessage(), g.GetBrief()))}}
	}
	for _, i := range g.GetInstances() {
		s := i.GetPackageState()
		rows = append(rows, []string{g.GetName(), PackageStatus(s), PackageState(s), AutoRun(g), instancePlace(g, i),
			instanceNote(g, i)})
	}
	return rows
}

func PackageType(cfg *v1.Group, g *v1.GroupInfo) string {
	if t := cfg.GetPackage().GetType(); t != 0 {
		return strings.ReplaceAll(kit.Word(t), " ", "_")
	}
	if kit.Several(g) {
		return "multi_node"
	}
	return "failover"
}

func writePackage(w io.Writer, m *v1.ShowGroupResponse) {
	kit.Heading(w, m.GetSource())
	g, cfg := m.GetGroup(), m.GetConfiguration()
	state := PackageStatus(g.GetPackageState()) + "/" + PackageState(g.GetPackageState())
	if on := g.GetActiveOn(); len(on) > 0 {
		state += " on " + strings.Join(on, ", ")
	}
	policy := cfg.GetPackage().GetFailoverPolicy()
	priority := ""
	if p := cfg.GetPackage().GetPriority(); p > 0 {
		priority = fmt.Sprint(p)
	}
	var needs []string
	for _, d := range cfg.GetDependsOn() {
		needs = append(needs, d.GetGroup())
	}
	kit.Pairs(w, [2]string{"Package", g.GetName()}, [2]string{"Type", PackageType(cfg, g)}, [2]string{"State", state},
		[2]string{"AUTO_RUN", AutoRun(g)},
		[2]string{"Note", g.GetMessage()}, [2]string{"Order", strings.Join(cfg.GetSystemList(), " > ")},
		[2]string{"failover_policy", policy},
		[2]string{"failback_policy", cfg.GetPackage().GetFailbackPolicy()}, [2]string{"priority", priority},
		[2]string{"Depends on", strings.Join(needs, ", ")})
	WriteHolds(w, g.GetHolds())
	rows := [][]string{{"NODE", "STATUS", "STATE", "SWITCHING", "NOTE"}}
	for _, n := range g.GetNodes() {
		switching := "enabled"
		if slices.ContainsFunc(n.GetHolds(),
			func(h *v1.Hold) bool { return h.GetKind() == v1.HoldKind_HOLD_KIND_DISABLED }) {
			switching = "disabled"
		}
		rows = append(rows, []string{n.GetNode(), PackageStatus(n.GetPackageState()), PackageState(n.GetPackageState()),
			switching, PlaceNote(n)})
	}
	kit.Section(w, "Nodes", rows...)
	kit.Section(w, "Resources", resourceRows(m.GetResources(), false)...)
}
