package cli

import (
	"cmp"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

func hasys() compatTool {
	k := haSystemKind
	return compatTool{name: "hasys", short: "Show and freeze systems", native: "node",
		forms: []compatForm{
			{"-state [SYSTEM...]", "node list", shows(k.state)},
			{"-list [CONDITION...]", "node list", shows(k.list)},
			{"-display [SYSTEM...] [-attribute ATTRIBUTE...]", "node show", shows(k.display)},
			{"-value SYSTEM ATTRIBUTE", "node show", shows(k.value)},
			{"-wait SYSTEM ATTRIBUTE VALUE [-time SECONDS]", "node show", k.wait},
			{"-nodeid [ID]", "node list", withView(haNodeID)},
			{"-freeze [-persistent] [-evacuate] SYSTEM", "node freeze", func(x *compatCall) error {
				if x.has("-evacuate") {
					return x.begin("node freeze --evacuate", x.temporary(), x.operands...)
				}
				return x.native("node freeze", x.temporary(), x.operands...)
			}},
			runs("-unfreeze [-persistent] SYSTEM", "node unfreeze"),
			{"-modify SYSTEM" + haModify, "apply", edits(func(e *haEdit) error {
				if err := allThere("node", e.cfg.Nodes, e.operand(0)); err != nil {
					return err
				}
				n := byName(e.cfg.Nodes, e.operand(0))
				if err := e.haSetNamed(e.operand(1), e.given(2), nil, n); err != nil {
					return err
				}
				return e.apply(&v1.Configuration{Nodes: []*v1.Node{n}}, false)
			})},
			runs("-delete SYSTEM", "node remove"),
		},
		instead: map[string]string{
			"-add":   "a node needs its addresses and a certificate: holdfast node token --help",
			"-force": "no node waits with a stale configuration; holdfast cluster seed starts groups with fewer nodes",
			"-load":  "holdfast node load reports a load for each dimension",
			"-clus":  haGlobal,
		}}
}

// haNodeID prints this node's number, or the name of the node with a number.
func haNodeID(x *compatCall, v *compatView) error {
	for _, o := range haSystems(v) {
		switch id := o.global["NodeId"]; {
		case len(x.operands) == 0 && o.name == v.self():
			x.printf("%s", id)
			return nil
		case x.operand(0) == id:
			x.printf("%s", o.name)
			return nil
		}
	}
	return vxNotFound("node with the number", x.operand(0), "lltstat -n")
}

func hatype() compatTool {
	k := haTypeKind
	return compatTool{name: "hatype", short: "Show and change resource types", native: "type",
		forms: []compatForm{
			{"-list [CONDITION...]", "type list", shows(k.list)},
			{"-display [TYPE...] [-attribute ATTRIBUTE...]", "type show", shows(k.display)},
			{"-value TYPE ATTRIBUTE", "type show", shows(k.value)},
			{"-resources TYPE", "resource list", shows(func(x *compatCall, v *compatView) error {
				for _, r := range v.resources {
					if r.GetResource().GetType() == x.operand(0) {
						x.printf("%s", r.GetResource().GetName())
					}
				}
				return allThere("type", v.cfg.GetTypes(), x.operands...)
			})},
			{"-modify TYPE" + haModify, "apply", editsType(func(e *haEdit, t *v1.ResourceType) error {
				t.Limits = cmp.Or(t.Limits, &v1.Limits{})
				if err := e.haSetNamed(e.operand(1), e.given(2), nil, t, t.Limits); err != nil {
					return err
				}
				return e.apply(&v1.Configuration{Types: []*v1.ResourceType{t}}, false)
			})},
			{"-delete TYPE", "apply --prune", editsType(func(e *haEdit, t *v1.ResourceType) error {
				e.cfg.Types = slices.DeleteFunc(e.cfg.Types, func(other *v1.ResourceType) bool { return other == t })
				return e.applyAll()
			})},
		},
		instead: map[string]string{"-add": "holdfast type import-script makes a type from an agent's directory"}}
}

func editsType(change func(*haEdit, *v1.ResourceType) error) func(*compatCall) error {
	return edits(func(e *haEdit) error {
		t := byName(e.cfg.Types, e.operand(0))
		switch {
		case t == nil:
			return allThere("type", e.cfg.Types, e.operand(0))
		case t.Bundled:
			return usage("%s is bundled, and does not change", t.Name).then(
				"set limits on its resources with hares -modify, or with holdfast apply")
		}
		return change(e, t)
	})
}

func haclus() compatTool {
	k := haClusterKind
	return compatTool{name: "haclus", short: "Show and change the cluster", native: "cluster",
		forms: []compatForm{
			{"-display [-attribute ATTRIBUTE...]", "cluster show", shows(k.display)},
			{"-value ATTRIBUTE", "cluster show", shows(k.value)},
			{"-wait ATTRIBUTE VALUE [-time SECONDS]", "status", k.wait},
			{"-list", "cluster show", shows(k.list)},
			{"-state", "status", shows(func(x *compatCall, v *compatView) error {
				return haKind{"Cluster", k.noun, k.objects, false}.table(x, v, []string{"ClusState"})
			})},
			{"-modify" + haModify, "cluster set", edits(func(e *haEdit) error {
				if err := e.haSetNamed(e.operand(0), e.given(1), nil, e.cfg.Cluster); err != nil {
					return err
				}
				return e.apply(&v1.Configuration{Cluster: e.cfg.Cluster}, false)
			})},
		},
		instead: map[string]string{"-add": haGlobal, "-delete": haGlobal, "-declare": haGlobal, "-status": haGlobal}}
}

func hastart() compatTool {
	return compatTool{name: "hastart", short: "Start this node", native: "node",
		forms: []compatForm{{"", "", (*compatCall).startHere}},
		instead: map[string]string{
			"-onenode": "start without it; holdfast cluster seed starts groups with fewer nodes",
			"-force":   "start without it; holdfast status says what the node waits for",
			"-stale":   "start without it; holdfast status says what the node waits for",
		}}
}

func hastop() compatTool {
	stop := withView(func(x *compatCall, v *compatView) error {
		nodes := x.nodesOrSelf(v)
		if x.has("-all") {
			nodes = namesOf(v.GetNodes())
		}
		return x.stopNodes(v, nodes, x.flags("-force", "--detach", "-evacuate", "--evacuate"))
	})
	return compatTool{name: "hastop", short: "Stop nodes", native: "node stop",
		forms: []compatForm{
			{"-local [-force] [-evacuate]", "node stop", stop},
			{"-sys SYSTEM... [-force] [-evacuate]", "node stop", stop},
			{"-all [-force]", "node stop", stop},
		},
		instead: map[string]string{"-noautodisable": "leave it out: holdfast node stop disables no group"}}
}
