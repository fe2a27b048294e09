package cli

import (
	"cmp"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

func cmruncl() compatTool {
	return compatTool{name: "cmruncl", short: "Start this node, and wait for the cluster", native: "cluster",
		getopt: true,
		forms: []compatForm{{"[-v] [-f] [-n NODE]...", "", func(x *compatCall) error {
			return x.startNodes(x.options["-n"], !x.has("-n"))
		}}},
		instead: map[string]string{"-t": "holdfast simulate -f shows what a new start would do"}}
}

func cmrunnode() compatTool {
	return compatTool{name: "cmrunnode", short: "Start this node", native: "node", getopt: true,
		forms: []compatForm{{"[-v] [NODE...]", "", func(x *compatCall) error {
			return x.startNodes(x.operands, false)
		}}},
		instead: map[string]string{"-t": "holdfast simulate --join shows what would follow"}}
}

func cmhaltcl() compatTool {
	return compatTool{name: "cmhaltcl", short: "Stop all nodes", native: "node stop", getopt: true,
		forms: []compatForm{{"[-v] [-f] [-d]", "node stop", withView(func(x *compatCall, v *compatView) error {
			return cmHalt(x, v, namesOf(v.GetNodes()), x.flags("-d", "--detach"))
		})}}}
}

func cmhaltnode() compatTool {
	halt := func(x *compatCall, v *compatView) error {
		return cmHalt(x, v, x.nodesOrSelf(v), x.flags("-d", "--detach", "-f", "--evacuate"))
	}
	return compatTool{name: "cmhaltnode", short: "Stop nodes", native: "node stop", getopt: true,
		forms: []compatForm{{"[-v] [-f] [-d] [-t] [NODE...]", "node stop", withView(halt)}}}
}

func cmHalt(x *compatCall, v *compatView, nodes, flags []string) error {
	if x.has("-f") && x.has("-d") {
		return usage("-f halts the packages and -d leaves them running: give one of them")
	}
	for _, g := range v.GetGroups() {
		isSystem := byName(v.cfg.GetGroups(), g.GetName()).GetPackage().GetType() ==
			v1.PackageType_PACKAGE_TYPE_SYSTEM_MULTI_NODE
		for _, node := range g.GetActiveOn() {
			if slices.Contains(nodes, node) && !isSystem && !x.has("-f") && !x.has("-d") {
				return &failure{code: errcode.Conflict, message: "package " + g.GetName() + " is running on " + node,
					next: "halt it first, or give -f; -d leaves it running without the cluster"}
			}
		}
	}
	if !x.has("-t") {
		return x.stopNodes(v, nodes, flags)
	}
	var steps []*v1.SimulateStep
	for _, node := range nodes {
		steps = append(steps, &v1.SimulateStep{Step: &v1.SimulateStep_StopNode{
			StopNode: &v1.StopNodeName{Node: node, Evacuate: true}}})
	}
	if x.has("-d") {
		return usage("-t says what moves, and with -d nothing does")
	}
	return x.preview(x.ctx, x.c, steps...)
}

const cmPartial = "start single resources with holdfast resource online, and halt them with holdfast package halt"

func cmrunpkg() compatTool {
	run := func(x *compatCall, v *compatView) error {
		return cmEach(x, v, "package run", v.childrenFirst(x.operands), v.self())
	}
	return compatTool{name: "cmrunpkg", short: "Run packages", native: "package run", getopt: true,
		forms:   []compatForm{{"[-v] [-t] [-n NODE]... PACKAGE...", "package run", withView(run)}},
		instead: map[string]string{"-m": cmPartial, "-e": cmPartial}}
}

func cmhaltpkg() compatTool {
	halt := func(x *compatCall, v *compatView) error {
		packages := v.childrenFirst(x.operands)
		slices.Reverse(packages)
		return cmEach(x, v, "package halt", packages, "")
	}
	return compatTool{name: "cmhaltpkg", short: "Halt packages", native: "package halt", getopt: true,
		forms:   []compatForm{{"[-v] [-t] [-n NODE]... PACKAGE...", "package halt", withView(halt)}},
		instead: map[string]string{"-s": cmPartial}}
}

// cmEach runs or halts packages in turn. Without -n, a failover package is meant on its usual node.
func cmEach(x *compatCall, v *compatView, command string, packages []string, usual string) error {
	err := cmp.Or(allThere("package", v.GetGroups(), packages...), allThere("node", v.GetNodes(), x.options["-n"]...))
	if err != nil {
		return err
	}
	var steps []*v1.SimulateStep
	for _, name := range packages {
		nodes, multi := x.options["-n"], several(byName(v.GetGroups(), name))
		if len(nodes) > 1 && !multi {
			return usage("%s runs on one node: give -n once", name)
		}
		if len(nodes) == 0 {
			nodes = []string{either(multi, "", usual)}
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
	if x.has("-t") {
		return x.preview(x.ctx, x.c, steps...)
	}
	for _, step := range steps {
		on := cmp.Or(step.GetOnline(), step.GetOffline())
		if err := x.aloud(command, []string{"--node=" + on.GetNode()}, on.GetGroup()); err != nil {
			return err
		}
	}
	return nil
}

func cmmodpkg() compatTool {
	each := func(command string) func(*compatCall) error {
		return withView(func(x *compatCall, v *compatView) error {
			err := cmp.Or(allThere("package", v.GetGroups(), x.operands...),
				allThere("node", v.GetNodes(), x.options["-n"]...))
			for i := 0; err == nil && i < len(x.operands); i++ {
				err = x.aloud(command, x.flags("-n", "--node="), x.operands[i])
				// A fault bars a node too, and cmviewcl shows that as switching off.
				for _, on := range byName(v.GetGroups(), x.operands[i]).GetNodes() {
					if err == nil && x.has("-e") && on.GetFaulted() && slices.Contains(x.options["-n"], on.GetNode()) {
						err = x.native("group clear", []string{"--node=" + on.GetNode()}, x.operands[i])
					}
				}
			}
			return err
		})
	}
	return compatTool{name: "cmmodpkg", short: "Turn switching and maintenance on and off", native: "package",
		getopt: true,
		forms: []compatForm{
			{"-e [-v] [-n NODE]... PACKAGE...", "package enable", each("package enable")},
			{"-d [-v] [-n NODE]... PACKAGE...", "package disable", each("package disable")},
			{"-m on [-v] [-n NODE] PACKAGE...", "group maintenance", each("group maintenance on")},
			{"-m off [-v] [-n NODE] PACKAGE...", "group maintenance", func(x *compatCall) error {
				delete(x.options, "-n") // a package is maintained on one node only
				return each("group maintenance off")(x)
			}},
		},
		instead: map[string]string{
			"-R": "restart counts expire by themselves; holdfast resource show has them",
			"-t": "holdfast simulate --help shows how to preview a change of switching",
		}}
}
