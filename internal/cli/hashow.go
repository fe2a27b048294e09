package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// An haKind is a kind of object, with the forms that all ha commands have for looking at it.
type haKind struct {
	// title is the first column's; noun is Holdfast's word.
	title, noun string
	objects     func(*compatView) []*haObject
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
func (k haKind) selected(x *compatCall, v *compatView, names ...string) ([]*haObject, error) {
	all := k.objects(v)
	err := cmp.Or(allThere(k.noun, all, names...), allThere("node", v.GetNodes(), x.options["-sys"]...),
		allThere("group", v.GetGroups(), x.options["-group"]...),
		allThere("type", v.cfg.GetTypes(), x.options["-type"]...))
	return slices.DeleteFunc(all, func(o *haObject) bool {
		return !chosen(names, o.name) || !chosen(x.options["-group"], o.global["Group"]) ||
			!chosen(x.options["-type"], o.global["Type"])
	}), err
}

func (k haKind) display(x *compatCall, v *compatView) error {
	return k.table(x, v, x.options["-attribute"])
}

func (k haKind) table(x *compatCall, v *compatView, attributes []string) error {
	objects, err := k.selected(x, v, x.operands...)
	if err == nil && len(objects) > 0 {
		err = haKnows(objects, attributes...)
	}
	if err != nil {
		return err
	}
	row := func(name, attribute, system, value string) {
		switch {
		case k.onSystems:
			x.printf("%-12s %-21s %-10s %s", name, attribute, system, oneLine(value))
		case k.title != "":
			x.printf("%-12s %-21s %s", name, attribute, oneLine(value))
		default:
			x.printf("%-24s %s", attribute, oneLine(value))
		}
	}
	row("#"+k.title, either(k.title == "", "#Attribute", "Attribute"), "System", "Value")
	for i, o := range objects {
		if i > 0 && len(attributes) == 0 {
			x.printf("#")
		}
		for _, name := range o.attributes() {
			if value, global := o.global[name]; global && chosen(attributes, name) {
				row(o.name, name, "global", value)
			}
			for _, system := range o.systems {
				if value, ok := o.local[name][system]; ok && chosen(attributes, name) &&
					chosen(x.options["-sys"], system) {
					row(o.name, name, system, value)
				}
			}
		}
	}
	return nil
}

// oneLine keeps a user's text from passing for another row.
func oneLine(text string) string { return strings.NewReplacer("\n", " ", "\r", " ").Replace(text) }

// haKnows fails for an attribute that none of the objects has.
func haKnows(objects []*haObject, attributes ...string) error {
	var known []string
	for _, o := range objects {
		known = append(known, o.attributes()...)
	}
	slices.Sort(known)
	for _, name := range attributes {
		if !slices.Contains(known, name) {
			return notThere("attribute", name, slices.Compact(known))
		}
	}
	return nil
}

// state prints a table, or only the state if the line names one object on one system.
func (k haKind) state(x *compatCall, v *compatView) error {
	attribute := either(k.onSystems, "State", "SysState")
	if len(x.operands) != 1 || k.onSystems && len(x.options["-sys"]) != 1 {
		return k.table(x, v, []string{attribute})
	}
	value, err := k.lookUp(x, v, x.operand(0), attribute, x.value("-sys"))
	if err == nil {
		x.printf("%s", strings.Trim(value, "|"))
	}
	return err
}

// lookUp finds one value. Without a system, that of a local attribute is this node's.
func (k haKind) lookUp(x *compatCall, v *compatView, name, attribute, system string) (string, error) {
	objects, err := k.selected(x, v, name)
	if err == nil {
		err = haKnows(objects, attribute)
	}
	if err != nil {
		return "", err
	}
	system = cmp.Or(system, v.self())
	value, ok := objects[0].on(system, attribute)
	if !ok {
		return "", usage("%s is not in the system list of %s %s", system, k.noun, name)
	}
	return value, nil
}

// named gives the cluster's forms, which name no object, the operands of the others.
func (k haKind) named(x *compatCall, v *compatView) []string {
	if k.title == "" {
		return append([]string{v.GetCluster()}, x.operands...)
	}
	return x.operands
}

func (k haKind) value(x *compatCall, v *compatView) error {
	words := k.named(x, v)
	value, err := k.lookUp(x, v, words[0], words[1], cmp.Or(at(words, 2), x.value("-sys")))
	if err == nil {
		x.printf("%s", value)
	}
	return err
}

func (k haKind) wait(x *compatCall) error {
	limit, err := x.seconds("-time")
	if err != nil {
		return err
	}
	n := len(x.operands)
	what := fmt.Sprintf("%s is not %s", strings.Join(x.operands[:n-1], " "), x.operands[n-1])
	return x.poll(limit, what, func() (bool, error) {
		v, err := x.view()
		if err != nil {
			return false, err
		}
		words := k.named(x, v)
		value, err := k.lookUp(x, v, words[0], words[1], x.value("-sys"))
		return err == nil && v.GetSource().GetQuorum() && haEqual(value, words[2]), err
	})
}

func haEqual(a, b string) bool { return strings.Trim(a, "|") == strings.Trim(b, "|") }

var haCondition = regexp.MustCompile(`^(\w+)(=~|!=|=)(.*)$`)

// list prints the objects that meet all conditions, once for each of their systems.
func (k haKind) list(x *compatCall, v *compatView) error {
	objects := k.objects(v)
	var conditions [][]string
	for _, text := range x.operands {
		c := haCondition.FindStringSubmatch(text)
		if c == nil {
			return usage("%q is not a condition; write Attribute=Value, Attribute!=Value or Attribute=~Part", text)
		}
		// An attribute of a type that no resource has is no mistake.
		declared := k.noun == "resource" && slices.ContainsFunc(v.cfg.GetTypes(), declares(c[1]))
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
				x.printf("%-20s %s", o.name, system)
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
