package groupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// What holds groups, and what asks about them.
func groupFlagCommands(a *kit.App) []*cobra.Command {
	return []*cobra.Command{
		groupFreezeCommand(a), groupUnfreezeCommand(a), enableCommand(a), disableCommand(a), autoEnableCommand(a),
		switchingCommand(a), maintenanceCommand(a), adminWaitCommand(a, "clear-admin-wait (GROUP | RESOURCE)", true),
		dependenciesCommand(a), drillCommand(a),
	}
}

func groupFreezeCommand(a *kit.App) *cobra.Command {
	f := &Freezing{}
	c := a.WithOutput(&cobra.Command{
		Use:   "freeze GROUP [--temporary [--until TIME]]",
		Short: "Suspend all actions on a group; monitoring continues", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Suspend failover, cleaning and commands for a group. Monitoring continues. A freeze is
part of the configuration unless it is --temporary.`,
		Example: "  holdfast group freeze web --temporary --until 30m --reason \"schema change\"",
	})
	c.RunE = a.WithClient(func(ctx context.Context, cl *kit.Client, args []string) error {
		length, err := f.Length(c)
		if err != nil {
			return err
		}
		if _, err := kit.Call(ctx, cl, cl.Groups.Freeze, &v1.FreezeGroupRequest{Group: args[0], Temporary: f.Temporary,
			Reason: f.Reason, Length: length}); err != nil {
			return err
		}
		return a.Did(args[0], args[0]+" is frozen: nothing is done about it"+f.Text())
	})
	f.Flags(c)
	return c
}

func groupUnfreezeCommand(a *kit.App) *cobra.Command {
	dry := false
	c := a.WithOutput(&cobra.Command{
		Use: "unfreeze GROUP", Short: "Resume managing a group, and show the consequences", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			return Unfreeze(ctx, a, c, &v1.FreezeName{Group: args[0]}, dry, func() error {
				_, err := kit.Call(ctx, c, c.Groups.Unfreeze, &v1.UnfreezeGroupRequest{Group: args[0]})
				return err
			})
		}),
	})
	DryFlag(c, &dry)
	return c
}

func enableCommand(a *kit.App) *cobra.Command {
	node, dry := "", false
	c := a.WithOutput(&cobra.Command{
		Use: "enable GROUP [--node NODE]", Short: "Let a group run on a node again, or everywhere",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if dry {
				return Preview(ctx, a, c,
					&v1.SimulateStep{Step: &v1.SimulateStep_Enable{Enable: &v1.EnableName{Group: args[0], Node: node,
						Enabled: true}}})
			}
			if _, err := kit.Call(ctx, c, c.Groups.Enable,
				&v1.EnableGroupRequest{Group: args[0], Node: node}); err != nil {
				return err
			}
			return a.Did(args[0], args[0]+" may run "+kit.OnNodeOr(node, "everywhere")+" again")
		}),
	})
	a.NodeFlag(c, &node, "node", "on this node (default: everywhere)")
	DryFlag(c, &dry)
	return c
}

func disableCommand(a *kit.App) *cobra.Command {
	var node, reason string
	c := a.WithOutput(&cobra.Command{
		Use:   "disable GROUP [--node NODE]",
		Short: "Prevent a group from starting on a node, or anywhere; does not stop it", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if _, err := kit.Call(ctx, c, c.Groups.Disable,
				&v1.DisableGroupRequest{Group: args[0], Node: node, Reason: reason}); err != nil {
				return err
			}
			return a.Did(args[0], args[0]+" may not come online "+kit.OnNodeOr(node, "anywhere"))
		}),
	})
	a.NodeFlag(c, &node, "node", "on this node (default: everywhere)")
	reasonFlag(c, &reason)
	return c
}

func reasonFlag(c *cobra.Command, to *string) {
	c.Flags().StringVar(to, "reason", "", "a note for other administrators")
	kit.Must(c.RegisterFlagCompletionFunc("reason", cobra.NoFileCompletions))
}

func autoEnableCommand(a *kit.App) *cobra.Command {
	node := ""
	c := a.WithOutput(&cobra.Command{
		Use:   "autoenable GROUP --node NODE",
		Short: "Override: confirm that a group in an unknown state is not running", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Confirm that a group does not run on a node where its state is unknown, so that it may
start elsewhere. Check the node first. If the group does run there, it will run twice
and may destroy its data.`,
	})
	c.RunE = a.WithClient(func(ctx context.Context, cl *kit.Client, args []string) error {
		if node == "" {
			return kit.Usage("name the node on which it does not run with --node").Hint(c)
		}
		if _, err := kit.Call(ctx, cl, cl.Groups.AutoEnable,
			&v1.AutoEnableGroupRequest{Group: args[0], Node: node}); err != nil {
			return err
		}
		return a.Did(args[0], args[0]+" counts as not running on "+node)
	})
	a.NodeFlag(c, &node, "node", "where it does not run")
	return c
}

// onOff is a command whose first word is on or off.
func onOff(
	a *kit.App, use, short, long string,
	do func(ctx context.Context, c *kit.Client, group string, on bool) (string, error),
) *cobra.Command {
	c := a.WithOutput(&cobra.Command{Use: use, Short: short, Long: long, Args: kit.Args(2, 2),
		ValidArgsFunction: a.Complete(func(*v1.Configuration) []string { return []string{"on", "off"} },
			kit.GroupNames)})
	c.RunE = a.WithClient(func(ctx context.Context, cl *kit.Client, args []string) error {
		if args[0] != "on" && args[0] != "off" {
			return kit.Usage("%q: write on or off, then the group", args[0]).Hint(c)
		}
		text, err := do(ctx, cl, args[1], args[0] == "on")
		if err != nil {
			return err
		}
		return a.Did(args[1], text)
	})
	return c
}

func switchingCommand(a *kit.App) *cobra.Command {
	reason := ""
	c := onOff(a, "switching (on | off) GROUP", "Turn automatic start and failover of a group on or off",
		`Turn automatic start and failover on or off. The group keeps running, and commands still
work.`,
		func(ctx context.Context, c *kit.Client, group string, on bool) (string, error) {
			if on && reason != "" {
				return "", kit.Usage("--reason applies only to off")
			}
			if _, err := kit.Call(ctx, c, c.Groups.SetSwitching,
				&v1.SetGroupSwitchingRequest{Group: group, On: on, Reason: reason}); err != nil {
				return "", err
			}
			if on {
				return group + " starts and moves by itself again", nil
			}
			return group + " neither starts nor moves by itself", nil
		})
	reasonFlag(c, &reason)
	return c
}

func maintenanceCommand(a *kit.App) *cobra.Command {
	node := ""
	c := onOff(a, "maintenance (on | off) GROUP [--node NODE]", "Ignore a group's faults while you work on it",
		`Ignore a group's faults on one node, and take no automatic action, until you turn
maintenance off. The default node is where the group runs.`,
		func(ctx context.Context, c *kit.Client, group string, on bool) (string, error) {
			if !on && node != "" {
				return "", kit.Usage("--node goes with on: a group is maintained on one node at a time")
			}
			if _, err := kit.Call(ctx, c, c.Groups.SetMaintenance,
				&v1.SetGroupMaintenanceRequest{Group: group, On: on, Node: node}); err != nil {
				return "", err
			}
			if on {
				return group + " is in maintenance: its faults are ignored " + kit.OnNodeOr(node, "where it runs"), nil
			}
			return "maintenance of " + group + " has ended", nil
		})
	a.NodeFlag(c, &node, "node", "the node to work on (default: where it runs)")
	return c
}

// adminWaitCommand ends the wait of a resource for an administrator; of a
// group's, with groups, a name may be either.
func adminWaitCommand(a *kit.App, use string, groups bool) *cobra.Command {
	node, fault := "", false
	names := kit.ResourceNames
	if groups {
		names = func(c *v1.Configuration) []string { return append(kit.GroupNames(c), kit.ResourceNames(c)...) }
	}
	c := a.WithOutput(&cobra.Command{
		Use: use, Short: "Release resources from admin wait", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(names),
		Long: `Release resources from admin wait after you have repaired them. The next monitor decides
their state. With --fault they become faulted, or unable to go offline.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q := &v1.ClearAdminWaitRequest{Resource: args[0], Node: node, Fault: fault}
			if groups {
				q = &v1.ClearAdminWaitRequest{Group: args[0], Node: node, Fault: fault}
			}
			_, err := kit.Call(ctx, c, c.Resources.ClearAdminWait, q)
			if f := new(kit.Failure); groups && errors.As(err, &f) && f.Code == errcode.NotFound {
				var other error
				_, other = kit.Call(ctx, c, c.Resources.ClearAdminWait,
					&v1.ClearAdminWaitRequest{Resource: args[0], Node: node, Fault: fault})
				if other == nil || !errors.As(other, &f) || f.Code != errcode.NotFound {
					err = other
				}
			}
			if err != nil {
				return err
			}
			if !fault {
				return a.Did(args[0],
					args[0]+" is monitored again; what is still broken waits again: repair it, or repeat with --fault")
			}
			return a.Did(args[0], args[0]+" does not wait for an administrator any more")
		}),
	})
	a.NodeFlag(c, &node, "node", "on this node only")
	c.Flags().BoolVar(&fault, "fault", false, "mark them as faulted, or unable to go offline")
	return c
}

func dependenciesCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "dependencies [GROUP]", Short: "Draw the dependencies between groups, and mark unmet ones",
		Args: kit.Args(0, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Groups.Dependencies,
				&v1.GroupDependenciesRequest{Group: strings.Join(args, "")})
			if err != nil {
				return err
			}
			return a.Show("dependencies/1", m, func(w io.Writer) { writeDependencies(w, m) })
		}),
	})
}

func writeDependencies(w io.Writer, m *v1.GroupDependenciesResponse) {
	kit.Heading(w, m.GetSource())
	if len(m.GetDependencies()) == 0 {
		fmt.Fprintln(w, "no group depends on another one")
		return
	}
	d := &drawing{w: w, below: map[string][]*v1.DependencyInfo{}, state: map[string]string{}, drawn: map[string]bool{}}
	isChild := map[string]bool{}
	for _, dep := range m.GetDependencies() {
		d.below[dep.GetParent()] = append(d.below[dep.GetParent()], dep)
		isChild[dep.GetDependency().GetGroup()] = true
	}
	for _, g := range m.GetGroups() {
		d.state[g.GetName()] = kit.Word(g.GetState())
		if on := g.GetActiveOn(); len(on) > 0 {
			d.state[g.GetName()] += " on " + strings.Join(on, ", ")
		}
	}
	for _, g := range m.GetGroups() {
		if !isChild[g.GetName()] {
			d.root(g.GetName())
		}
	}
	for _, g := range m.GetGroups() { // of mutual exclusions nobody is the root
		if !d.drawn[g.GetName()] {
			d.root(g.GetName())
		}
	}
}

// drawing of trees of groups, parents above what they depend on.
type drawing struct {
	w     io.Writer
	below map[string][]*v1.DependencyInfo
	state map[string]string
	drawn map[string]bool
}

func (d *drawing) root(name string) {
	fmt.Fprintf(d.w, "%s (%s)\n", name, d.state[name])
	d.children(name, "")
}

func (d *drawing) children(name, indent string) {
	d.drawn[name] = true
	for i, dep := range d.below[name] {
		branch, next := "├─ ", "│  "
		if i == len(d.below[name])-1 {
			branch, next = "└─ ", "   "
		}
		child := dep.GetDependency().GetGroup()
		again := ""
		if d.drawn[child] && len(d.below[child]) > 0 {
			again = ", drawn above"
		}
		fmt.Fprintf(d.w, "%s%s%s: %s (%s)%s\n", indent, branch, dep.GetText(), child, d.state[child], again)
		if dep.GetBroken() != "" {
			fmt.Fprintf(d.w, "%s%snot kept: %s\n", indent, next, dep.GetBroken())
		}
		if again == "" {
			d.children(child, indent+next)
		}
	}
}

func drillCommand(a *kit.App) *cobra.Command {
	node := ""
	timeout := time.Minute
	c := a.WithOutput(&cobra.Command{
		Use: "drill GROUP --node NODE", Short: "Check whether a group could start on a node; starts nothing",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Find out whether a group would come online on a node, without starting it: ask the
planner, then have the agents there look whether each resource would find what it
needs (its mount point, device, program, a free address …). A drill runs none of the
group's programs, so it can't tell whether they work, with their libraries,
configuration and data. It marks what else it can't know as "not checked".`,
		Example: "  holdfast group drill web --node n2",
	})
	c.RunE = a.WithClient(func(ctx context.Context, cl *kit.Client, args []string) error {
		if node == "" {
			return kit.Usage("name the node with --node").Hint(c)
		}
		ctx, cancel := context.WithTimeout(ctx, timeout+kit.CallLimit)
		defer cancel()
		m, err := cl.Groups.Drill(ctx,
			&v1.DrillGroupRequest{Group: args[0], Node: node, Timeout: durationpb.New(timeout)})
		if err != nil {
			return cl.Failed(err)
		}
		if err := a.Show("drill/1", m, func(w io.Writer) { writeDrill(w, m) }); err != nil {
			return err
		}
		if !m.GetWould() {
			return &kit.Failure{Code: errcode.Failed, Message: m.GetVerdict(),
				Next: "fix the failed checks, and run the drill again"}
		}
		return nil
	})
	a.NodeFlag(c, &node, "node", "where it would come online")
	c.Flags().DurationVar(&timeout, "timeout", time.Minute, "how long the checks may take together")
	return c
}

func writeDrill(w io.Writer, m *v1.DrillGroupResponse) {
	kit.Heading(w, m.GetSource())
	rows := [][]string{{"RESOURCE", "TYPE", "CHECK", "RESULT", "FOUND"}}
	for _, c := range m.GetChecks() {
		rows = append(rows, []string{c.GetResource(), c.GetType(), c.GetCheck(), kit.Word(c.GetResult()),
			strings.ReplaceAll(strings.TrimSpace(c.GetMessage()), "\n", "; ")})
	}
	kit.Table(w, rows...)
	// Another verdict is the command's error.
	if m.GetWould() {
		fmt.Fprintf(w, "\n%s\n", m.GetVerdict())
		fmt.Fprintln(w, "Not checked: whether programs work, with their libraries, configuration and data. "+
			"Only a start shows that.")
	}
}
