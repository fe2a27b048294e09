package vcs

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

func hares() tool.Command {
	k := haResourceKind
	return tool.Command{Name: "hares", Short: "Show, start and change resources", Native: "resource",
		Forms: []tool.Form{
			atAnyCluster(tool.NewForm("-state [RESOURCE...] [-sys SYSTEM...]", "resource list", tool.Shows(k.state))),
			atAnyCluster(tool.NewForm("-list [CONDITION...]", "resource list", tool.Shows(k.list))),
			atAnyCluster(tool.NewForm("-display [RESOURCE...] [-attribute ATTRIBUTE...]... [-group GROUP...] "+
				"[-type TYPE...] [-sys SYSTEM...]", "resource show", tool.Shows(k.display))),
			atAnyCluster(tool.NewForm("-value RESOURCE ATTRIBUTE [SYSTEM] [-sys SYSTEM]", "resource show",
				tool.Shows(k.value))),
			atAnyCluster(tool.NewForm("-wait RESOURCE ATTRIBUTE VALUE [-sys SYSTEM] [-time SECONDS]",
				"operation wait", k.wait)),
			tool.NewForm("-dep [RESOURCE...]", "map", tool.Shows(haResourceDependencies)),
			tool.Begins("-online RESOURCE -sys SYSTEM", "resource online", "-sys", "--node="),
			tool.Begins("-offline RESOURCE -sys SYSTEM", "resource offline", "-sys", "--node="),
			tool.Runs("-clear RESOURCE [-sys SYSTEM]", "resource clear", "-sys", "--node="),
			tool.Runs("-clearadminwait [-fault] RESOURCE -sys SYSTEM", "resource clear-admin-wait", "-sys", "--node=",
				"-fault", "--fault"),
			tool.Runs("-probe RESOURCE -sys SYSTEM", "resource probe", "-sys", "--node="),
			tool.NewForm("-action RESOURCE TOKEN [-actionargs ARGUMENT...] -sys SYSTEM", "resource action",
				func(x *tool.Call) error {
					return x.Aloud("resource action", x.Flags("-sys", "--node="),
						append(x.Operands, x.Options["-actionargs"]...)...)
				}),
			tool.NewForm("-add RESOURCE TYPE GROUP", "apply", edits((*haEdit).addResource)),
			tool.NewForm("-delete RESOURCE", "apply", editsResource((*haEdit).deleteResource)),
			tool.NewForm("-modify RESOURCE"+haModify+" [-sys SYSTEM]", "apply",
				editsResource((*haEdit).modifyResource)),
			tool.NewForm("-link PARENT CHILD [-min COUNT]", "apply", editsResource((*haEdit).linkResources)),
			tool.NewForm("-unlink PARENT CHILD", "apply", editsResource((*haEdit).unlinkResources)),
			tool.NewForm("-local RESOURCE ATTRIBUTE", "apply", editsResource((*haEdit).scope)),
			tool.NewForm("-global RESOURCE ATTRIBUTE", "apply", editsResource((*haEdit).scope)),
			tool.NewForm("-override RESOURCE ATTRIBUTE", "apply", editsResource((*haEdit).override)),
			tool.NewForm("-undo_override RESOURCE ATTRIBUTE", "apply", editsResource((*haEdit).override)),
		},
		Instead: map[string]string{
			"-offprop":      "holdfast group offline stops a whole group in order",
			"-parentprop":   "holdfast group offline stops a whole group in order",
			"-ignoreparent": "freeze the group with holdfast group freeze, and stop the service by hand",
			"-refreshinfo":  "holdfast resource info shows what the agent has last said",
			"-clus":         haGlobal,
		}}
}

func haResourceDependencies(x *tool.Call, v *tool.View) error {
	if err := tool.AllThere("resource", haResources(v), x.Operands...); err != nil {
		return err
	}
	x.Printf("%-12s %-12s %s", "#Group", "Parent", "Child")
	for _, info := range v.Resources {
		r := info.GetResource()
		for _, child := range childrenOf(r) {
			if tool.Chosen(x.Operands, r.GetName()) || tool.Chosen(x.Operands, child) {
				x.Printf("%-12s %-12s %s", info.GetGroup(), r.GetName(), child)
			}
		}
	}
	return nil
}

func childrenOf(r *v1.Resource) []string {
	children := slices.Clone(r.GetRequires())
	for _, some := range r.GetRequiresAtLeast() {
		children = append(children, some.GetOf()...)
	}
	return children
}

func editsResource(change func(*haEdit, *v1.Group, *v1.Resource) error) func(*tool.Call) error {
	return edits(func(e *haEdit) error {
		g, r, err := e.resource(e.Operand(0))
		if err == nil {
			err = change(e, g, r)
		}
		if err != nil {
			return err
		}
		return e.commit(g)
	})
}

// addResource adds one that is not enabled, as VCS does.
func (e *haEdit) addResource() error {
	r := &v1.Resource{Name: e.Operand(0), Type: e.Operand(1), Enabled: new(false)}
	if _, old, _ := e.resource(r.Name); old != nil {
		return tool.Exists("resource", r.Name)
	}
	g, err := e.group(e.Operand(2))
	if err = cmp.Or(err, tool.AllThere("type", e.cfg.Types, r.Type)); err != nil {
		return err
	}
	draft := kit.ByName(e.drafts.Groups, g.Name)
	if draft == nil {
		draft = &v1.Group{Name: g.Name}
		e.drafts.Groups = append(e.drafts.Groups, draft)
	}
	draft.Resources = append(draft.Resources, r)
	return e.commit(draft)
}

func (e *haEdit) deleteResource(g *v1.Group, r *v1.Resource) error {
	g.Resources = slices.DeleteFunc(g.Resources, func(other *v1.Resource) bool { return other == r })
	for _, parent := range g.Resources {
		parent.Requires = slices.DeleteFunc(parent.Requires, func(child string) bool { return child == r.Name })
	}
	return nil
}

func (e *haEdit) linkResources(g *v1.Group, r *v1.Resource) error {
	children := strings.Split(e.Operand(1), ",")
	for _, child := range children {
		other, _, err := e.resource(child)
		switch {
		case err != nil:
			return err
		case other.Name != g.Name:
			return kit.Usage("%s is in another group", child).Then("link the groups with hagrp -link")
		case other != g && slices.Contains(e.drafts.Groups, other):
			return &kit.Failure{Code: errcode.Conflict, Message: child + " is a draft",
				Next: "haconf -dump says what it lacks"}
		}
	}
	if !e.Has("-min") {
		r.Requires = append(r.Requires, children...)
		return nil
	}
	n, err := strconv.ParseUint(e.Value("-min"), 10, 32)
	if err != nil {
		return kit.Usage("-min %s: write a number", e.Value("-min"))
	}
	r.RequiresAtLeast = append(r.RequiresAtLeast, &v1.AtLeast{Of: children, Count: uint32(n)})
	return nil
}

func (e *haEdit) unlinkResources(_ *v1.Group, r *v1.Resource) error {
	before, child := len(childrenOf(r)), e.Operand(1)
	r.Requires = slices.DeleteFunc(r.Requires, func(name string) bool { return name == child })
	r.RequiresAtLeast = slices.DeleteFunc(r.RequiresAtLeast, func(some *v1.AtLeast) bool {
		return strings.Join(some.Of, ",") == child
	})
	if len(childrenOf(r)) == before {
		return notLinked(e.Operands)
	}
	return nil
}

func declares(attribute string) func(*v1.ResourceType) bool {
	return func(t *v1.ResourceType) bool { return kit.ByName(t.GetAttributes(), attribute) != nil }
}

func (e *haEdit) modifyResource(_ *v1.Group, r *v1.Resource) error {
	name, values, declared := e.Operand(1), given(e.Call, 2), kit.ByName(e.cfg.Types, r.Type).GetAttributes()
	own, err := e.attributesOf(r)
	if err != nil {
		return err
	}
	a := kit.ByName(declared, name)
	isMask := a == nil && (name == "NetMask" || name == "PrefixLen") &&
		kit.ByName(declared, "Address").GetKind() == v1.AttributeKind_ATTRIBUTE_KIND_PREFIX
	switch {
	case isMask:
		return e.setMask(own, cmp.Or(own["Address"], r.Attributes["Address"]), values)
	case a != nil:
		value, err := e.attributeValue(a, cmp.Or(own[name], r.Attributes[name]), values)
		if own[name] = value; value == "" {
			delete(own, name)
		}
		return err
	case e.Has("-sys") && (haFields(r)[name] != nil || haFields(r.Limits)[name] != nil):
		return kit.Usage("%s is the same on all systems: leave out -sys", name)
	}
	if haFields(r.Limits)[name] != nil {
		r.Limits = cmp.Or(r.Limits, &v1.Limits{})
	}
	return haSetNamed(e.Call, name, values, kit.NamesOf(declared), r, r.Limits)
}

// attributesOf a resource, or with -sys its attributes on that system, ready to be changed.
func (e *haEdit) attributesOf(r *v1.Resource) (map[string]string, error) {
	own := &r.Attributes
	if node := e.Value("-sys"); node != "" {
		if err := tool.AllThere("node", e.cfg.Nodes, node); err != nil {
			return nil, err
		}
		if r.NodeAttributes == nil {
			r.NodeAttributes = map[string]*v1.Values{}
		}
		r.NodeAttributes[node] = cmp.Or(r.NodeAttributes[node], &v1.Values{})
		own = &r.NodeAttributes[node].Values
	}
	if *own == nil {
		*own = map[string]string{}
	}
	return *own, nil
}

// attributeValue turns the words of a -modify line into the text of an attribute.
func (e *haEdit) attributeValue(a *v1.Attribute, old string, values []string) (string, error) {
	isMap := a.Kind == v1.AttributeKind_ATTRIBUTE_KIND_MAP
	if !isMap && a.Kind != v1.AttributeKind_ATTRIBUTE_KIND_LIST {
		value, err := haScalar(e.Call, values)
		_, notNumber := strconv.ParseUint(value, 10, 32)
		_, length, hasLength := strings.Cut(old, "/")
		switch {
		case a.Kind == v1.AttributeKind_ATTRIBUTE_KIND_BOOLEAN && (value == "0" || value == "1"):
			value = strconv.FormatBool(value == "1")
		case a.Kind == v1.AttributeKind_ATTRIBUTE_KIND_DURATION && notNumber == nil:
			value += "s"
		case a.Kind == v1.AttributeKind_ATTRIBUTE_KIND_PREFIX && hasLength && !strings.Contains(value, "/"):
			value += "/" + length
		}
		return value, err
	}
	entries, _, err := foreign.Split(old)
	if err != nil {
		return "", kit.Usage("%s: %v", a.Name, err)
	}
	words, width := entries, 1
	if isMap {
		words, width = nil, 2
		for _, entry := range entries {
			key, value, _ := strings.Cut(entry, "=")
			words = append(words, key, value)
		}
	}
	words, err = haCollection(e.Call, words, values, width)
	entries = nil
	for entry := range slices.Chunk(words, width) {
		entries = append(entries, strings.Join(entry, "="))
	}
	return foreign.Join(entries), err
}

// setMask changes the prefix length of Address, which VCS keeps in an attribute of its own.
func (e *haEdit) setMask(own map[string]string, address string, values []string) error {
	length, err := haScalar(e.Call, values)
	if err != nil {
		return err
	}
	if mask, err := netip.ParseAddr(length); err == nil {
		ones, bits := net.IPMask(mask.AsSlice()).Size()
		if bits == 0 {
			return kit.Usage("%s is not a netmask", length)
		}
		length = strconv.Itoa(ones)
	}
	address, _, _ = strings.Cut(address, "/")
	own["Address"] = address + "/" + length
	return nil
}

// scope is -local and -global. Any attribute of a type may have a value for one system without being made local.
func (e *haEdit) scope(_ *v1.Group, r *v1.Resource) error {
	name := e.Operand(1)
	if e.Has("-global") {
		maps.DeleteFunc(r.NodeAttributes, func(_ string, own *v1.Values) bool {
			delete(own.Values, name)
			return len(own.Values) == 0
		})
	}
	return tool.AllThere("attribute", kit.ByName(e.cfg.Types, r.Type).GetAttributes(), name)
}

// override is -override and -undo_override. Any limit may be set on a resource without being overridden first.
func (e *haEdit) override(_ *v1.Group, r *v1.Resource) error {
	limits := haFields(r.Limits)
	f := limits[e.Operand(1)]
	if f == nil {
		return kit.NotThere("limit", e.Operand(1), slices.Sorted(maps.Keys(limits)))
	}
	if e.Has("-undo_override") && r.Limits != nil {
		if r.Limits.ProtoReflect().Clear(f); proto.Size(r.Limits) == 0 {
			r.Limits = nil
		}
	}
	return nil
}
