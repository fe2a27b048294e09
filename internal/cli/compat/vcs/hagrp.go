package vcs

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

const haGlobal = "holdfast site run CLUSTER COMMAND gives a command to another cluster"

func hagrp() tool.Command {
	k := haGroupKind
	return tool.Command{Name: "hagrp", Short: "Show, move and change service groups", Native: "group",
		Forms: []tool.Form{
			atAnyCluster(tool.NewForm("-state [GROUP...] [-sys SYSTEM...]", "group list", tool.Shows(k.state))),
			atAnyCluster(tool.NewForm("-list [CONDITION...]", "group list", tool.Shows(k.list))),
			atAnyCluster(tool.NewForm("-display [GROUP...] [-attribute ATTRIBUTE...]... [-sys SYSTEM...]", "group show",
				tool.Shows(k.display))),
			atAnyCluster(tool.NewForm("-value GROUP ATTRIBUTE [SYSTEM] [-sys SYSTEM]", "group show",
				tool.Shows(k.value))),
			atAnyCluster(tool.NewForm("-wait GROUP ATTRIBUTE VALUE [-sys SYSTEM] [-time SECONDS]", "operation wait",
				k.wait)),
			tool.NewForm("-resources GROUP", "resource list --group", tool.Shows(haGroupResources)),
			tool.NewForm("-dep [GROUP...]", "group dependencies", tool.Shows(haGroupDependencies)),
			tool.NewForm("-forecast GROUP", "group show --forecast", func(x *tool.Call) error {
				return x.Aloud("group show --forecast", nil, x.Operands...)
			}),
			atAnyCluster(tool.NewForm("-online [-force] GROUP -sys SYSTEM [-propagate]", "group online", haOnline)),
			atAnyCluster(tool.NewForm("-online [-force] GROUP -any", "group online", haOnline)),
			atAnyCluster(tool.Begins("-offline [-force] GROUP -sys SYSTEM [-propagate]", "group offline",
				"-sys", "--node=", "-force", "--force", "-propagate", "--propagate")),
			atAnyCluster(tool.Begins("-offline [-force] GROUP -any", "group offline", "-force", "--force")),
			tool.NewForm("-switch GROUP -to SYSTEM [-clus CLUSTER] [-localclus]", "group switch", haSwitch),
			tool.NewForm("-switch GROUP -any [-clus CLUSTER] [-localclus]", "group switch", haSwitch),
			tool.Begins("-migrate GROUP -to SYSTEM", "group migrate", "-to", "--to="),
			atAnyCluster(tool.NewForm("-freeze GROUP [-persistent]", "group freeze", func(x *tool.Call) error {
				return x.Native("group freeze", temporary(x), x.Operands...)
			})),
			atAnyCluster(tool.Runs("-unfreeze GROUP [-persistent]", "group unfreeze")),
			tool.Runs("-enable GROUP [-sys SYSTEM]", "group enable", "-sys", "--node="),
			tool.Runs("-disable GROUP [-sys SYSTEM]", "group disable", "-sys", "--node="),
			tool.Runs("-autoenable GROUP -sys SYSTEM", "group autoenable", "-sys", "--node="),
			atAnyCluster(tool.Runs("-clear GROUP [-sys SYSTEM]", "group clear", "-sys", "--node=")),
			tool.Runs("-clearadminwait [-fault] GROUP -sys SYSTEM", "group clear-admin-wait", "-sys", "--node=",
				"-fault",
				"--fault"),
			atAnyCluster(tool.Runs("-flush [-force] GROUP -sys SYSTEM", "group flush", "-sys", "--node=",
				"-force", "--force")),
			tool.NewForm("-add GROUP", "apply", edits((*haEdit).addGroup)),
			tool.NewForm("-delete GROUP", "apply --prune", edits((*haEdit).deleteGroup)),
			tool.NewForm("-modify GROUP"+haModify, "apply", editsGroup((*haEdit).modifyGroup)),
			tool.NewForm("-link PARENT CHILD CATEGORY LOCATION [RIGIDITY]", "apply", editsGroup((*haEdit).linkGroups)),
			tool.NewForm("-unlink PARENT CHILD", "apply", editsGroup((*haEdit).unlinkGroups)),
			tool.NewForm("-enableresources GROUP", "apply", editsGroup((*haEdit).enableResources)),
			tool.NewForm("-disableresources GROUP", "apply", editsGroup((*haEdit).enableResources)),
		},
		Instead: map[string]string{
			"-nopre": "in a preonline trigger, exit with 0 instead; set preOnlineVeto with holdfast apply",
			"-clus":  haGlobal,
			"-site":  "name a node with -sys; holdfast group show --forecast ranks them",
		}}
}

func temporary(x *tool.Call) []string {
	if x.Has("-persistent") {
		return nil
	}
	return []string{"--temporary"}
}

func haGroupResources(x *tool.Call, v *tool.View) error {
	for _, r := range v.ResourcesOf(x.Operand(0)) {
		x.Printf("%s", r.GetResource().GetName())
	}
	return tool.AllThere("group", v.GetGroups(), x.Operands...)
}

func haGroupDependencies(x *tool.Call, v *tool.View) error {
	if err := tool.AllThere("group", v.GetGroups(), x.Operands...); err != nil {
		return err
	}
	x.Printf("%-12s %-12s %s", "#Parent", "Child", "Relationship")
	for _, g := range v.Cfg.GetGroups() {
		for _, d := range g.GetDependsOn() {
			if tool.Chosen(x.Operands, g.GetName()) || tool.Chosen(x.Operands, d.GetGroup()) {
				x.Printf("%-12s %-12s %s %s %s", g.GetName(), d.GetGroup(), kit.Word(d.GetCategory()),
					kit.Word(d.GetLocation()), kit.Word(d.GetRigidity()))
			}
		}
	}
	return nil
}

func editsGroup(change func(*haEdit, *v1.Group) error) func(*tool.Call) error {
	return edits(func(e *haEdit) error {
		g, err := e.group(e.Operand(0))
		if err == nil {
			err = change(e, g)
		}
		if err != nil {
			return err
		}
		return e.commit(g)
	})
}

func (e *haEdit) addGroup() error {
	g := &v1.Group{Name: e.Operand(0)}
	if kit.ByName(slices.Concat(e.cfg.Groups, e.drafts.Groups), g.Name) != nil {
		return tool.Exists("group", g.Name)
	}
	e.drafts.Groups = append(e.drafts.Groups, g)
	return e.commit(g)
}

func (e *haEdit) deleteGroup() error {
	g, err := e.group(e.Operand(0))
	if err != nil {
		return err
	}
	draft := kit.ByName(e.drafts.Groups, g.Name)
	if left := kit.NamesOf(slices.Concat(g.Resources, draft.GetResources())); len(left) > 0 {
		return &kit.Failure{Code: errcode.Conflict,
			Message: g.Name + " has resources: " + kit.Few(slices.Compact(left), 5),
			Next:    "remove them first with hares -delete"}
	}
	isIt := func(other *v1.Group) bool { return other == g }
	if g == draft {
		e.drafts.Groups = slices.DeleteFunc(e.drafts.Groups, isIt)
		return e.saveDrafts()
	}
	e.cfg.Groups = slices.DeleteFunc(e.cfg.Groups, isIt)
	return e.applyAll()
}

// applyAll makes the cluster's configuration this one, which is the only way to remove an object.
func (e *haEdit) applyAll() error {
	e.cfg.Types = slices.DeleteFunc(e.cfg.Types, (*v1.ResourceType).GetBundled)
	return e.apply(e.cfg, true)
}

func (e *haEdit) modifyGroup(g *v1.Group) error {
	name, values := e.Operand(1), given(e.Call, 2)
	if name == "Parallel" && slices.Equal(values, []string{"2"}) {
		g.Parallel, g.Hybrid = false, true
		return nil
	}
	g.Hybrid = g.Hybrid && name != "Parallel"
	if err := haSetNamed(e.Call, name, values, nil, g); err != nil || name != "SystemList" {
		return err
	}
	// As in VCS, a system that leaves the list takes its other entries along.
	gone := func(node string) bool { return !slices.Contains(g.SystemList, node) }
	g.AutoStartList = slices.DeleteFunc(g.AutoStartList, gone)
	g.DisabledNodes = slices.DeleteFunc(g.DisabledNodes, gone)
	return nil
}

func (e *haEdit) linkGroups(g *v1.Group) error {
	d := &v1.GroupDependency{Group: e.Operand(1)}
	fields := d.ProtoReflect().Descriptor().Fields()
	for i, key := range []string{"category", "location", "rigidity"}[:len(e.Operands)-2] {
		if err := haSet(e.Call, d, fields.ByJSONName(key), e.Operands[2+i:3+i]); err != nil {
			return err
		}
	}
	g.DependsOn = append(g.DependsOn, d)
	return nil
}

func (e *haEdit) unlinkGroups(g *v1.Group) error {
	i := slices.IndexFunc(g.DependsOn, func(d *v1.GroupDependency) bool { return d.Group == e.Operand(1) })
	if i < 0 {
		return notLinked(e.Operands)
	}
	g.DependsOn = slices.Delete(g.DependsOn, i, i+1)
	return nil
}

func notLinked(pair []string) error {
	return &kit.Failure{Code: errcode.NotFound, Message: strings.Join(pair, " does not depend on "),
		Next: "-dep lists the dependencies"}
}

func (e *haEdit) enableResources(g *v1.Group) error {
	if draft := kit.ByName(e.drafts.Groups, g.Name); draft != nil && draft != g {
		return &kit.Failure{Code: errcode.Conflict, Next: "haconf -dump says what they lack",
			Message: "resources of the group are drafts: " + kit.Few(kit.NamesOf(draft.Resources), 5)}
	}
	for _, r := range g.Resources {
		r.Enabled = new(e.Has("-enableresources"))
	}
	return nil
}
