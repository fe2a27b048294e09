package pacemaker

import (
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// The forms of pcs with which Ansible's modules read a cluster.

// pcsVersion prints the release whose formats these are. Modules choose their parser by it: from the next one on they
// expect = in place of a colon.
func pcsVersion(x *tool.Call) error {
	x.Printf("0.11.5")
	return nil
}

func pcsCIB(x *tool.Call, v *tool.View) error {
	section, scoped := strings.CutPrefix(x.Operand(0), "scope=")
	switch {
	case len(x.Operands) > 0 && !scoped:
		return kit.Usage("this CIB is read-only, so pcs saves no file to edit; it prints the CIB").Then(crmConfigure)
	case scoped && (section == "" || x.Has("--config")):
		return kit.Usage("give either scope=SECTION or --config")
	}
	return printCIB(x, v, kit.Either(x.Has("--config"), "configuration", section))
}

func pcsClusterConfig(x *tool.Call, v *tool.View) error {
	x.Printf("Cluster Name: %s\nCluster UUID: %s\nNodes:", v.GetCluster(), v.Cfg.GetCluster().GetUuid())
	for _, n := range v.GetNodes() {
		x.Printf("  %s:", n.GetName())
		for i, l := range n.GetLinks() {
			x.Printf("    Link %d address: %s", i, l.GetAddress())
		}
		x.Printf("    nodeid: %s", nodeID(v, n.GetName()))
	}
	return nil
}

func pcsProperties(x *tool.Call, v *tool.View) error {
	attributes, err := allAttributes(x, v)
	if err != nil {
		return err
	}
	values := allProperties(v, attributes)
	x.Printf("Cluster Properties:")
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if tool.Chosen(x.Operands, name) {
			x.Printf(" %s: %s", name, kit.OneLine(values[name]))
		}
	}
	return nil
}

func pcsNodeAttributes(x *tool.Call, v *tool.View) error {
	if err := tool.AllThere("node", v.GetNodes(), x.Operands...); err != nil {
		return err
	}
	attributes, err := allAttributes(x, v)
	if err != nil {
		return err
	}
	x.Printf("Node Attributes:")
	for _, n := range v.GetNodes() {
		line, values := "", lastingAttributes(attributes, n)
		for _, name := range slices.Sorted(maps.Keys(values)) {
			line += " " + name + "=" + kit.OneLine(values[name])
		}
		if line != "" && tool.Chosen(x.Operands, n.GetName()) {
			x.Printf(" %s:%s", n.GetName(), line)
		}
	}
	return nil
}

// pcsDefaults: Holdfast has defaults for each type, and none for the whole cluster.
func pcsDefaults(x *tool.Call, _ *tool.View) error {
	x.Printf("No defaults set")
	return nil
}

// chosenResources are all groups, or the one group or resource that the line names.
func chosenResources(x *tool.Call, v *tool.View) ([]*element, error) {
	resources, id := newCIB(v, nil).named("resources"), x.Operand(0)
	if id == "" {
		return resources.Children, nil
	}
	found := resources.find(func(e *element) bool {
		return e.get("id") == id && slices.Contains([]string{"primitive", "group", "clone"}, e.XMLName.Local)
	})
	if found == nil {
		return nil, tool.NotListed("resource", id, "pcs resource config")
	}
	return []*element{found}, nil
}

func pcsResourceConfig(x *tool.Call, v *tool.View) error {
	chosen, err := chosenResources(x, v)
	for _, e := range chosen {
		pcsDescribe(x, e, "")
	}
	return err
}

var pcsTitles = map[string]string{"group": "Group", "clone": "Clone", "instance_attributes": "Attributes",
	"meta_attributes": "Meta Attributes", "rule": "Rule"}

func pcsDescribe(x *tool.Call, e *element, indent string) {
	switch kind := e.XMLName.Local; kind {
	case "primitive":
		x.Printf("%sResource: %s (class=%s provider=%s type=%s)", indent, e.get("id"), e.get("class"),
			e.get("provider"), e.get("type"))
	case "nvpair":
		x.Printf("%s%s=%s", indent, e.get("name"), kit.OneLine(e.get("value")))
	case "expression":
		x.Printf("%sExpression: %s %s %s", indent, e.get("attribute"), e.get("operation"), e.get("value"))
	default:
		x.Printf("%s%s: %s", indent, pcsTitles[kind], e.get("id"))
	}
	for _, child := range e.Children {
		pcsDescribe(x, child, indent+"  ")
	}
}
