package serviceguard

import (
	"cmp"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func cmruncl() tool.Command {
	return tool.Command{Name: "cmruncl", Short: "Start this node, and wait for the cluster", Native: "cluster",
		Getopt: true,
		Forms: []tool.Form{tool.NewForm("[-v] [-f] [-n NODE]...", "", func(x *tool.Call) error {
			return x.StartNodes(x.Options["-n"], !x.Has("-n"))
		})},
		Instead: map[string]string{"-t": "holdfast simulate -f shows what a new start would do"}}
}

func cmrunnode() tool.Command {
	return tool.Command{Name: "cmrunnode", Short: "Start this node", Native: "node", Getopt: true,
		Forms: []tool.Form{tool.NewForm("[-v] [NODE...]", "", func(x *tool.Call) error {
			return x.StartNodes(x.Operands, false)
		})},
		Instead: map[string]string{"-t": "holdfast simulate --join shows what would follow"}}
}

func cmhaltcl() tool.Command {
	return tool.Command{Name: "cmhaltcl", Short: "Stop all nodes", Native: "node stop", Getopt: true,
		Forms: []tool.Form{tool.NewForm("[-v] [-f] [-d]", "node stop",
			tool.WithView(func(x *tool.Call, v *tool.View) error {
				return cmHalt(x, v, kit.NamesOf(v.GetNodes()), x.Flags("-d", "--detach"))
			}))}}
}

func cmhaltnode() tool.Command {
	halt := func(x *tool.Call, v *tool.View) error {
		return cmHalt(x, v, x.NodesOrSelf(v), x.Flags("-d", "--detach", "-f", "--evacuate"))
	}
	return tool.Command{Name: "cmhaltnode", Short: "Stop nodes", Native: "node stop", Getopt: true,
		Forms: []tool.Form{tool.NewForm("[-v] [-f] [-d] [-t] [NODE...]", "node stop", tool.WithView(halt))}}
}

func cmHalt(x *tool.Call, v *tool.View, nodes, flags []string) error {
	if x.Has("-f") && x.Has("-d") {
		return kit.Usage("-f halts the packages and -d leaves them running: give one of them")
	}
	for _, g := range v.GetGroups() {
		isSystem := kit.ByName(v.Cfg.GetGroups(), g.GetName()).GetPackage().GetType() ==
			v1.PackageType_PACKAGE_TYPE_SYSTEM_MULTI_NODE
		for _, node := range g.GetActiveOn() {
			if slices.Contains(nodes, node) && !isSystem && !x.Has("-f") && !x.Has("-d") {
				return &kit.Failure{Code: errcode.Conflict, Message: "package " + g.GetName() + " is running on " +
					node,
					Next: "halt it first, or give -f; -d leaves it running without the cluster"}
			}
		}
	}
	if !x.Has("-t") {
		return x.StopNodes(v, nodes, flags)
	}
	var steps []*v1.SimulateStep
	for _, node := range nodes {
		steps = append(steps, &v1.SimulateStep{Step: &v1.SimulateStep_StopNode{
			StopNode: &v1.StopNodeName{Node: node, Evacuate: true}}})
	}
	if x.Has("-d") {
		return kit.Usage("-t says what moves, and with -d nothing does")
	}
	return groupcmd.Preview(x.Ctx, x.App, x.Client, steps...)
}

const cmPartial = "start single resources with holdfast resource online, and halt them with holdfast package halt"

func cmrunpkg() tool.Command {
	run := func(x *tool.Call, v *tool.View) error {
		return cmEach(x, v, "package run", apiview.ChildrenFirst(v.Cfg, x.Operands), v.Self())
	}
	return tool.Command{Name: "cmrunpkg", Short: "Run packages", Native: "package run", Getopt: true,
		Forms:   []tool.Form{tool.NewForm("[-v] [-t] [-n NODE]... PACKAGE...", "package run", tool.WithView(run))},
		Instead: map[string]string{"-m": cmPartial, "-e": cmPartial}}
}

func cmhaltpkg() tool.Command {
	halt := func(x *tool.Call, v *tool.View) error {
		packages := apiview.ChildrenFirst(v.Cfg, x.Operands)
		slices.Reverse(packages)
		return cmEach(x, v, "package halt", packages, "")
	}
	return tool.Command{Name: "cmhaltpkg", Short: "Halt packages", Native: "package halt", Getopt: true,
		Forms:   []tool.Form{tool.NewForm("[-v] [-t] [-n NODE]... PACKAGE...", "package halt", tool.WithView(halt))},
		Instead: map[string]string{"-s": cmPartial}}
}

// cmEach runs or halts packages in turn. Without -n, a failover package is meant on its usual node.
func cmEach(x *tool.Call, v *tool.View, command string, packages []string, usual string) error {
	err := cmp.Or(tool.AllThere("package", v.GetGroups(), packages...),
		tool.AllThere("node", v.GetNodes(), x.Options["-n"]...))
	if err != nil {
		return err
	}
	var steps []*v1.SimulateStep
	for _, name := range packages {
		nodes, multi := x.Options["-n"], kit.Several(kit.ByName(v.GetGroups(), name))
		if len(nodes) > 1 && !multi {
			return kit.Usage("%s runs on one node: give -n once", name)
		}
		if len(nodes) == 0 {
			nodes = []string{kit.Either(multi, "", usual)}
		}
		for _, node := range nodes {
			on := &v1.GroupOnNodeName{Group: name, Node: node}
			step := &v1.SimulateStep{Step: &v1.SimulateStep_Offline{Offline: on}}
			if command == "package run" {
				step.Step = &v1.SimulateStep_Online{Online: on}
			}
			steps = append(steps, step)
		}
	}
	if x.Has("-t") {
		return groupcmd.Preview(x.Ctx, x.App, x.Client, steps...)
	}
	for _, step := range steps {
		on := cmp.Or(step.GetOnline(), step.GetOffline())
		if err := x.Aloud(command, []string{"--node=" + on.GetNode()}, on.GetGroup()); err != nil {
			return err
		}
	}
	return nil
}

func cmmodpkg() tool.Command {
	each := func(command string) func(*tool.Call) error {
		return tool.WithView(func(x *tool.Call, v *tool.View) error {
			err := cmp.Or(tool.AllThere("package", v.GetGroups(), x.Operands...),
				tool.AllThere("node", v.GetNodes(), x.Options["-n"]...))
			for i := 0; err == nil && i < len(x.Operands); i++ {
				err = x.Aloud(command, x.Flags("-n", "--node="), x.Operands[i])
				// A fault bars a node too, and cmviewcl shows that as switching off.
				for _, on := range kit.ByName(v.GetGroups(), x.Operands[i]).GetNodes() {
					if err == nil && x.Has("-e") && on.GetFaulted() && slices.Contains(x.Options["-n"], on.GetNode()) {
						err = x.Native("group clear", []string{"--node=" + on.GetNode()}, x.Operands[i])
					}
				}
			}
			return err
		})
	}
	return tool.Command{Name: "cmmodpkg", Short: "Turn switching and maintenance on and off", Native: "package",
		Getopt: true,
		Forms: []tool.Form{
			tool.NewForm("-e [-v] [-n NODE]... PACKAGE...", "package enable", each("package enable")),
			tool.NewForm("-d [-v] [-n NODE]... PACKAGE...", "package disable", each("package disable")),
			tool.NewForm("-m on [-v] [-n NODE] PACKAGE...", "group maintenance", each("group maintenance on")),
			tool.NewForm("-m off [-v] [-n NODE] PACKAGE...", "group maintenance", func(x *tool.Call) error {
				delete(x.Options, "-n") // a package is maintained on one node only
				return each("group maintenance off")(x)
			}),
		},
		Instead: map[string]string{
			"-R": "restart counts expire by themselves; holdfast resource show has them",
			"-t": "holdfast simulate --help shows how to preview a change of switching",
		}}
}
