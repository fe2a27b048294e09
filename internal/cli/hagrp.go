package cli

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

const haGlobal = "Holdfast has no global clusters; holdfast replica --help shows how a service moves between sites"

func hagrp() compatTool {
	k := haGroupKind
	return compatTool{name: "hagrp", short: "Show, move and change service groups", native: "group",
		forms: []compatForm{
			{"-state [GROUP...] [-sys SYSTEM...]", "group list", shows(k.state)},
			{"-list [CONDITION...]", "group list", shows(k.list)},
			{"-display [GROUP...] [-attribute ATTRIBUTE...] [-sys SYSTEM...]", "group show", shows(k.display)},
			{"-value GROUP ATTRIBUTE [SYSTEM] [-sys SYSTEM]", "group show", shows(k.value)},
			{"-wait GROUP ATTRIBUTE VALUE [-sys SYSTEM] [-time SECONDS]", "operation wait", k.wait},
			{"-resources GROUP", "resource list --group", shows(haGroupResources)},
			{"-dep [GROUP...]", "group dependencies", shows(haGroupDependencies)},
			{"-forecast GROUP", "group show --forecast", func(x *compatCall) error {
				return x.aloud("group show --forecast", nil, x.operands...)
			}},
			begins("-online GROUP -sys SYSTEM [-propagate]", "group online", "-sys", "--node=", "-propagate",
				"--propagate"),
			begins("-online GROUP -any", "group online"),
			begins("-offline [-force] GROUP -sys SYSTEM [-propagate]", "group offline", "-sys", "--node=", "-force",
				"--force", "-propagate", "--propagate"),
			begins("-offline [-force] GROUP -any", "group offline", "-force", "--force"),
			begins("-switch GROUP -to SYSTEM", "group switch", "-to", "--to="),
			begins("-switch GROUP -any", "group switch"),
			begins("-migrate GROUP -to SYSTEM", "group migrate", "-to", "--to="),
			{"-freeze GROUP [-persistent]", "group freeze", func(x *compatCall) error {
				return x.native("group freeze", x.temporary(), x.operands...)
			}},
			runs("-unfreeze GROUP [-persistent]", "group unfreeze"),
			runs("-enable GROUP [-sys SYSTEM]", "group enable", "-sys", "--node="),
			runs("-disable GROUP [-sys SYSTEM]", "group disable", "-sys", "--node="),
			runs("-autoenable GROUP -sys SYSTEM", "group autoenable", "-sys", "--node="),
			runs("-clear GROUP [-sys SYSTEM]", "group clear", "-sys", "--node="),
			runs("-clearadminwait [-fault] GROUP -sys SYSTEM", "group clear-admin-wait", "-sys", "--node=", "-fault",
				"--fault"),
			runs("-flush [-force] GROUP -sys SYSTEM", "group flush", "-sys", "--node=", "-force", "--force"),
			{"-add GROUP", "apply", edits((*haEdit).addGroup)},
			{"-delete GROUP", "apply --prune", edits((*haEdit).deleteGroup)},
			{"-modify GROUP" + haModify, "apply", editsGroup((*haEdit).modifyGroup)},
			{"-link PARENT CHILD CATEGORY LOCATION [RIGIDITY]", "apply", editsGroup((*haEdit).linkGroups)},
			{"-unlink PARENT CHILD", "apply", editsGroup((*haEdit).unlinkGroups)},
			{"-enableresources GROUP", "apply", editsGroup((*haEdit).enableResources)},
			{"-disableresources GROUP", "apply", editsGroup((*haEdit).enableResources)},
		},
		instead: map[string]string{
			"-nopre": "in a preonline trigger, exit with 0 instead; set preOnlineVeto with holdfast apply",
			"-clus":  haGlobal,
			"-site":  "name a node with -sys; holdfast group show --forecast ranks them",
		}}
}

func (x *compatCall) temporary() []string {
	if x.has("-persistent") {
		return nil
	}
	return []string{"--temporary"}
}

func haGroupResources(x *compatCall, v *compatView) error {
	for _, r := range v.resourcesOf(x.operand(0)) {
		x.printf("%s", r.GetResource().GetName())
	}
	return allThere("group", v.GetGroups(), x.operands...)
}

func haGroupDependencies(x *compatCall, v *compatView) error {
	if err := allThere("group", v.GetGroups(), x.operands...); err != nil {
		return err
	}
	x.printf("%-12s %-12s %s", "#Parent", "Child", "Relationship")
	for _, g := range v.cfg.GetGroups() {
		for _, d := range g.GetDependsOn() {
			if chosen(x.operands, g.GetName()) || chosen(x.operands, d.GetGroup()) {
				x.printf("%-12s %-12s %s %s %s", g.GetName(), d.GetGroup(), word(d.GetCategory()),
					word(d.GetLocation()), word(d.GetRigidity()))
			}
		}
	}
	return nil
}

func editsGroup(change func(*haEdit, *v1.Group) error) func(*compatCall) error {
	return edits(func(e *haEdit) error {
		g, err := e.group(e.operand(0))
		if err == nil {
			err = change(e, g)
		}
		if err != nil {
			return err
		}
		return e.commit(g)
	})
}

func exists(what, name string) error {
	return &failure{code: errcode.Conflict, message: "the " + what + " " + name + " exists already"}
}

func (e *haEdit) addGroup() error {
	g := &v1.Group{Name: e.operand(0)}
	if byName(slices.Concat(e.cfg.Groups, e.drafts.Groups), g.Name) != nil {
		return exists("group", g.Name)
	}
	e.drafts.Groups = append(e.drafts.Groups, g)
	return e.commit(g)
}

func (e *haEdit) deleteGroup() error {
	g, err := e.group(e.operand(0))
	if err != nil {
		return err
	}
	draft := byName(e.drafts.Groups, g.Name)
	if left := namesOf(slices.Concat(g.Resources, draft.GetResources())); len(left) > 0 {
		return &failure{code: errcode.Conflict, message: g.Name + " has resources: " + few(slices.Compact(left), 5),
			next: "remove them first with hares -delete"}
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
	name, values := e.operand(1), e.given(2)
	if name == "Parallel" && slices.Equal(values, []string{"2"}) {
		g.Parallel, g.Hybrid = false, true
		return nil
	}
	g.Hybrid = g.Hybrid && name != "Parallel"
	if err := e.haSetNamed(name, values, nil, g); err != nil || name != "SystemList" {
		return err
	}
	// As in VCS, a system that leaves the list takes its other entries along.
	gone := func(node string) bool { return !slices.Contains(g.SystemList, node) }
	g.AutoStartList = slices.DeleteFunc(g.AutoStartList, gone)
	g.DisabledNodes = slices.DeleteFunc(g.DisabledNodes, gone)
	return nil
}

func (e *haEdit) linkGroups(g *v1.Group) error {
	d := &v1.GroupDependency{Group: e.operand(1)}
	fields := d.ProtoReflect().Descriptor().Fields()
	for i, key := range []string{"category", "location", "rigidity"}[:len(e.operands)-2] {
		if err := e.haSet(d, fields.ByJSONName(key), e.operands[2+i:3+i]); err != nil {
			return err
		}
	}
	g.DependsOn = append(g.DependsOn, d)
	return nil
}

func (e *haEdit) unlinkGroups(g *v1.Group) error {
	i := slices.IndexFunc(g.DependsOn, func(d *v1.GroupDependency) bool { return d.Group == e.operand(1) })
	if i < 0 {
		return notLinked(e.operands)
	}
	g.DependsOn = slices.Delete(g.DependsOn, i, i+1)
	return nil
}

func notLinked(pair []string) error {
	return &failure{code: errcode.NotFound, message: strings.Join(pair, " does not depend on "),
		next: "-dep lists the dependencies"}
}

func (e *haEdit) enableResources(g *v1.Group) error {
	if draft := byName(e.drafts.Groups, g.Name); draft != nil && draft != g {
		return &failure{code: errcode.Conflict, next: "haconf -dump says what they lack",
			message: "resources of the group are drafts: " + few(namesOf(draft.Resources), 5)}
	}
	for _, r := range g.Resources {
		r.Enabled = new(e.has("-enableresources"))
	}
	return nil
}
