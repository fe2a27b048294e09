package vcs

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// An haKind is a kind of object, with the forms that all ha commands have for looking at it.
type haKind struct {
	// title is the first column's; noun is Holdfast's word.
	title, noun string
	objects     func(*tool.View) []*haObject
	// onSystems: its objects have attributes for each system.
	onSystems bool
}

var (
	haGroupKind    = haKind{"Group", "group", haGroups, true}
	haResourceKind = haKind{"Resource", "resource", haResources, true}
	haSystemKind   = haKind{"System", "node", haSystems, false}
	haTypeKind     = haKind{"Type", "type", haTypes, false}
	haClusterKind  = haKind{"", "cluster", haCluster, false}
)

// selected are the objects with these names, or all, as far as they pass the options -group and -type.
func (k haKind) selected(x *tool.Call, v *tool.View, names ...string) ([]*haObject, error) {
	all := k.objects(v)
	err := cmp.Or(tool.AllThere(k.noun, all, names...), tool.AllThere("node", v.GetNodes(), x.Options["-sys"]...),
		tool.AllThere("group", v.GetGroups(), x.Options["-group"]...),
		tool.AllThere("type", v.Cfg.GetTypes(), x.Options["-type"]...))
	return slices.DeleteFunc(all, func(o *haObject) bool {
		return !tool.Chosen(names, o.name) || !tool.Chosen(x.Options["-group"], o.global["Group"]) ||
			!tool.Chosen(x.Options["-type"], o.global["Type"])
	}), err
}

func (k haKind) display(x *tool.Call, v *tool.View) error {
	return k.table(x, v, x.Options["-attribute"])
}

func (k haKind) table(x *tool.Call, v *tool.View, attributes []string) error {
	objects, err := k.selected(x, v, x.Operands...)
	if err == nil && len(objects) > 0 {
		err = haKnows(objects, attributes...)
	}
	if err != nil {
		return err
	}
	row := func(name, attribute, system, value string) {
		switch {
		case k.onSystems:
			x.Printf("%-12s %-21s %-10s %s", name, attribute, system, kit.OneLine(value))
		case k.title != "":
			x.Printf("%-12s %-21s %s", name, attribute, kit.OneLine(value))
		default:
			x.Printf("%-24s %s", attribute, kit.OneLine(value))
		}
	}
	row("#"+k.title, kit.Either(k.title == "", "#Attribute", "Attribute"), "System", "Value")
	for i, o := range objects {
		if i > 0 && len(attributes) == 0 {
			x.Printf("#")
		}
		for _, name := range o.attributes() {
			if value, global := o.global[name]; global && tool.Chosen(attributes, name) {
				row(o.name, name, "global", value)
			}
			for _, system := range o.systems {
				if value, ok := o.local[name][system]; ok && tool.Chosen(attributes, name) &&
					tool.Chosen(x.Options["-sys"], system) {
					row(o.name, name, system, value)
				}
			}
		}
	}
	return nil
}

// haKnows fails for an attribute that none of the objects has.
func haKnows(objects []*haObject, attributes ...string) error {
	var known []string
	for _, o := range objects {
		known = append(known, o.attributes()...)
	}
	slices.Sort(known)
	for _, name := range attributes {
		if !slices.Contains(known, name) {
			return kit.NotThere("attribute", name, slices.Compact(known))
		}
	}
	return nil
}

// state prints a table, or only the state if the line names one object on one system.
func (k haKind) state(x *tool.Call, v *tool.View) error {
	attribute := kit.Either(k.onSystems, "State", "SysState")
	if len(x.Operands) != 1 || k.onSystems && len(x.Options["-sys"]) != 1 {
		return k.table(x, v, []string{attribute})
	}
	value, err := k.lookUp(x, v, x.Operand(0), attribute, x.Value("-sys"))
	if err == nil {
		x.Printf("%s", strings.Trim(value, "|"))
	}
	return err
}

// lookUp finds one value. Without a system, that of a local attribute is this node's.
func (k haKind) lookUp(x *tool.Call, v *tool.View, name, attribute, system string) (string, error) {
	objects, err := k.selected(x, v, name)
	if err == nil {
		err = haKnows(objects, attribute)
	}
	if err != nil {
		return "", err
	}
	system = cmp.Or(system, v.Self())
	value, ok := objects[0].on(system, attribute)
	if !ok {
		return "", kit.Usage("%s is not in the system list of %s %s", system, k.noun, name)
	}
	return value, nil
}

// named gives the cluster's forms, which name no object, the operands of the others.
func (k haKind) named(x *tool.Call, v *tool.View) []string {
	if k.title == "" {
		return append([]string{v.GetCluster()}, x.Operands...)
	}
	return x.Operands
}

func (k haKind) value(x *tool.Call, v *tool.View) error {
	words := k.named(x, v)
	value, err := k.lookUp(x, v, words[0], words[1], cmp.Or(kit.ArgAt(words, 2), x.Value("-sys")))
	if err == nil {
		x.Printf("%s", value)
	}
	return err
}

func (k haKind) wait(x *tool.Call) error {
	limit, err := x.Seconds("-time")
	if err != nil {
		return err
	}
	n := len(x.Operands)
	what := fmt.Sprintf("%s is not %s", strings.Join(x.Operands[:n-1], " "), x.Operands[n-1])
	return x.Poll(limit, what, func() (bool, error) {
		v, err := x.View()
		if err != nil {
			return false, err
		}
		words := k.named(x, v)
		value, err := k.lookUp(x, v, words[0], words[1], x.Value("-sys"))
		return err == nil && v.GetSource().GetQuorum() && haEqual(value, words[2]), err
	})
}

func haEqual(a, b string) bool { return strings.Trim(a, "|") == strings.Trim(b, "|") }

var haCondition = regexp.MustCompile(`^(\w+)(=~|!=|=)(.*)$`)

// list prints the objects that meet all conditions, once for each of their systems.
func (k haKind) list(x *tool.Call, v *tool.View) error {
	objects := k.objects(v)
	var conditions [][]string
	for _, text := range x.Operands {
		c := haCondition.FindStringSubmatch(text)
		if c == nil {
			return kit.Usage("%q is not a condition; write Attribute=Value, Attribute!=Value or Attribute=~Part", text)
		}
		// An attribute of a type that no resource has is no mistake.
		declared := k.noun == "resource" && slices.ContainsFunc(v.Cfg.GetTypes(), declares(c[1]))
		if err := haKnows(objects, c[1]); err != nil && len(objects) > 0 && !declared {
			return err
		}
		conditions = append(conditions, c[1:])
	}
	for _, o := range objects {
		systems := o.systems
		if !k.onSystems {
			systems = []string{""}
		}
		for _, system := range systems {
			if !slices.ContainsFunc(conditions, func(c []string) bool { return !o.meets(system, c[0], c[1], c[2]) }) {
				x.Printf("%-20s %s", o.name, system)
			}
		}
	}
	return nil
}

func (o *haObject) meets(system, attribute, operator, want string) bool {
	value, ok := o.on(system, attribute)
	if operator == "=~" {
		return ok && strings.Contains(value, want)
	}
	return ok && haEqual(value, want) == (operator == "=")
}
