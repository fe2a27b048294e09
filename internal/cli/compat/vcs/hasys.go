package vcs

import (
	"cmp"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func hasys() tool.Command {
	k := haSystemKind
	return tool.Command{Name: "hasys", Short: "Show and freeze systems", Native: "node",
		Forms: []tool.Form{
			atAnyCluster(tool.NewForm("-state [SYSTEM...]", "node list", tool.Shows(k.state))),
			atAnyCluster(tool.NewForm("-list [CONDITION...]", "node list", tool.Shows(k.list))),
			atAnyCluster(tool.NewForm("-display [SYSTEM...] [-attribute ATTRIBUTE...]...", "node show",
				tool.Shows(k.display))),
			atAnyCluster(tool.NewForm("-value SYSTEM ATTRIBUTE", "node show", tool.Shows(k.value))),
			atAnyCluster(tool.NewForm("-wait SYSTEM ATTRIBUTE VALUE [-time SECONDS]", "node show", k.wait)),
			tool.NewForm("-nodeid [ID]", "node list", tool.WithView(haNodeID)),
			tool.NewForm("-freeze [-persistent] [-evacuate] SYSTEM", "node freeze", func(x *tool.Call) error {
				if x.Has("-evacuate") {
					return x.Begin("node freeze --evacuate", temporary(x), x.Operands...)
				}
				return x.Native("node freeze", temporary(x), x.Operands...)
			}),
			tool.Runs("-unfreeze [-persistent] SYSTEM", "node unfreeze"),
			tool.NewForm("-modify SYSTEM"+haModify, "apply", edits(func(e *haEdit) error {
				if err := tool.AllThere("node", e.cfg.Nodes, e.Operand(0)); err != nil {
					return err
				}
				n := kit.ByName(e.cfg.Nodes, e.Operand(0))
				if err := haSetNamed(e.Call, e.Operand(1), given(e.Call, 2), nil, n); err != nil {
					return err
				}
				return e.apply(&v1.Configuration{Nodes: []*v1.Node{n}}, false)
			})),
			tool.Runs("-delete SYSTEM", "node remove"),
		},
		Instead: map[string]string{
			"-add":   "a node needs its addresses and a certificate: holdfast node token --help",
			"-force": "no node waits with a stale configuration; holdfast cluster seed starts groups with fewer nodes",
			"-load":  "holdfast node load reports a load for each dimension",
			"-clus":  haGlobal,
		}}
}

// haNodeID prints this node's number, or the name of the node with a number.
func haNodeID(x *tool.Call, v *tool.View) error {
	for _, o := range haSystems(v) {
		switch id := o.global["NodeId"]; {
		case len(x.Operands) == 0 && o.name == v.Self():
			x.Printf("%s", id)
			return nil
		case x.Operand(0) == id:
			x.Printf("%s", o.name)
			return nil
		}
	}
	return tool.NotListed("node with the number", x.Operand(0), "lltstat -n")
}

func hatype() tool.Command {
	k := haTypeKind
	return tool.Command{Name: "hatype", Short: "Show and change resource types", Native: "type",
		Forms: []tool.Form{
			tool.NewForm("-list [CONDITION...]", "type list", tool.Shows(k.list)),
			tool.NewForm("-display [TYPE...] [-attribute ATTRIBUTE...]...", "type show", tool.Shows(k.display)),
			tool.NewForm("-value TYPE ATTRIBUTE", "type show", tool.Shows(k.value)),
			tool.NewForm("-resources TYPE", "resource list", tool.Shows(func(x *tool.Call, v *tool.View) error {
				for _, r := range v.Resources {
					if r.GetResource().GetType() == x.Operand(0) {
						x.Printf("%s", r.GetResource().GetName())
					}
				}
				return tool.AllThere("type", v.Cfg.GetTypes(), x.Operands...)
			})),
			tool.NewForm("-modify TYPE"+haModify, "apply", editsType(func(e *haEdit, t *v1.ResourceType) error {
				t.Limits = cmp.Or(t.Limits, &v1.Limits{})
				if err := haSetNamed(e.Call, e.Operand(1), given(e.Call, 2), nil, t, t.Limits); err != nil {
					return err
				}
				return e.apply(&v1.Configuration{Types: []*v1.ResourceType{t}}, false)
			})),
			tool.NewForm("-delete TYPE", "apply --prune", editsType(func(e *haEdit, t *v1.ResourceType) error {
				e.cfg.Types = slices.DeleteFunc(e.cfg.Types, func(other *v1.ResourceType) bool { return other == t })
				return e.applyAll()
			})),
		},
		Instead: map[string]string{"-add": "holdfast type import-script makes a type from an agent's directory"}}
}

func editsType(change func(*haEdit, *v1.ResourceType) error) func(*tool.Call) error {
	return edits(func(e *haEdit) error {
		t := kit.ByName(e.cfg.Types, e.Operand(0))
		switch {
		case t == nil:
			return tool.AllThere("type", e.cfg.Types, e.Operand(0))
		case t.Bundled:
			return kit.Usage("%s is bundled, and does not change", t.Name).Then(
				"set limits on its resources with hares -modify, or with holdfast apply")
		}
		return change(e, t)
	})
}

func haclus() tool.Command {
	k, all := haClusterKind, haKind{"Cluster", "cluster", haClusters, false}
	states := tool.Shows(func(x *tool.Call, v *tool.View) error { return all.table(x, v, []string{"ClusState"}) })
	return tool.Command{Name: "haclus", Short: "Show and change the cluster", Native: "cluster",
		Forms: []tool.Form{
			atAnyCluster(tool.NewForm("-display [-attribute ATTRIBUTE...]...", "cluster show", tool.Shows(k.display))),
			atAnyCluster(tool.NewForm("-value ATTRIBUTE", "cluster show", tool.Shows(k.value))),
			tool.NewForm("-wait ATTRIBUTE VALUE [-time SECONDS]", "status", k.wait),
			tool.NewForm("-list", "cluster show", tool.Shows(all.list)),
			tool.NewForm("-state [CLUSTER...]", "status", states),
			tool.NewForm("-status", "site list", states),
			tool.Runs("-delete CLUSTER", "site remove"),
			tool.NewForm("-modify"+haModify, "cluster set", edits(func(e *haEdit) error {
				if err := haSetNamed(e.Call, e.Operand(0), given(e.Call, 1), nil, e.cfg.Cluster); err != nil {
					return err
				}
				return e.apply(&v1.Configuration{Cluster: e.cfg.Cluster}, false)
			})),
		},
		Instead: map[string]string{
			"-add":     "holdfast site join pairs two clusters with a token",
			"-declare": "take each group over with hagrp -online -force, or with holdfast site takeover",
		}}
}

func hastart() tool.Command {
	return tool.Command{Name: "hastart", Short: "Start this node", Native: "node",
		Forms: []tool.Form{tool.NewForm("", "", (*tool.Call).StartHere)},
		Instead: map[string]string{
			"-onenode": "start without it; holdfast cluster seed starts groups with fewer nodes",
			"-force":   "start without it; holdfast status says what the node waits for",
			"-stale":   "start without it; holdfast status says what the node waits for",
		}}
}

func hastop() tool.Command {
	stop := tool.WithView(func(x *tool.Call, v *tool.View) error {
		nodes := x.NodesOrSelf(v)
		if x.Has("-all") {
			nodes = kit.NamesOf(v.GetNodes())
		}
		return x.StopNodes(v, nodes, x.Flags("-force", "--detach", "-evacuate", "--evacuate"))
	})
	return tool.Command{Name: "hastop", Short: "Stop nodes", Native: "node stop",
		Forms: []tool.Form{
			tool.NewForm("-local [-force] [-evacuate]", "node stop", stop),
			tool.NewForm("-sys SYSTEM... [-force] [-evacuate]", "node stop", stop),
			tool.NewForm("-all [-force]", "node stop", stop),
		},
		Instead: map[string]string{"-noautodisable": "leave it out: holdfast node stop disables no group"}}
}
