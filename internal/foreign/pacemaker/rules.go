package pacemaker

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// A verdict is what a rule says of a node.
type verdict struct {
	holds bool
	// open names what is known only while the cluster runs: an attribute, or the date. holds means nothing then.
	open string
}

// maxRuleDepth bounds rules that refer to each other by id.
const maxRuleDepth = 6

// evaluate judges a rule by the attributes that the configuration gives a node.
func (im *importer) evaluate(rule *element, node string, depth int) verdict {
	if rule = im.resolve(rule); depth > maxRuleDepth || im.Errors.Full() || !im.afford(rule, 1) {
		im.Errors.Add(rule.at, "rules are nested too deeply, or refer to each other in a cycle", "")
		return verdict{}
	}
	either := strings.EqualFold(rule.attrs["boolean-op"], "or")
	out := verdict{holds: !either}
	var decisive *verdict
	for _, e := range rule.children {
		v := verdict{open: "the date"}
		switch e.name {
		case "rule":
			v = im.evaluate(e, node, depth+1)
		case "expression":
			v = im.compare(e, node)
		case "rsc_expression", "op_expression":
			v.open = "the kind of resource"
		}
		if v.open == "" && v.holds == either { // it decides, whatever the others say
			decisive = &v
		}
		out.open = cmp.Or(out.open, v.open)
	}
	return *cmp.Or(decisive, &out)
}

// evaluateWith judges a rule as if an agent had set an attribute of the node.
func (im *importer) evaluateWith(rule *element, node, attribute string, number int) verdict {
	if im.permanent(attribute) { // then something else has left the rule open
		return verdict{open: attribute}
	}
	im.attributes[node][attribute] = value{text: strconv.Itoa(number)}
	defer delete(im.attributes[node], attribute)
	return im.evaluate(rule, node, 0)
}

// permanent says whether the configuration gives some node an attribute. Agents set the others while they run.
func (im *importer) permanent(name string) bool {
	im.asked[name] = true
	for _, own := range im.attributes {
		if _, has := own[name]; has {
			return true
		}
	}
	return false
}

func (im *importer) compare(e *element, node string) verdict {
	name, operation, want := e.attrs["attribute"], e.attrs["operation"], e.attrs["value"]
	have, defined := im.attributes[node][name]
	switch {
	case !slices.Contains(comparisons, operation) && operation != "defined" && operation != "not_defined":
		im.Errors.Add(e.at, fmt.Sprintf("%q is no operation of a rule", operation),
			"write defined, not_defined, "+strings.Join(comparisons, ", "))
		return verdict{}
	case !im.permanent(name) || cmp.Or(e.attrs["value-source"], "literal") != "literal":
		return verdict{open: cmp.Or(name, "an attribute")}
	case operation == "defined" || operation == "not_defined":
		return verdict{holds: defined == (operation == "defined")}
	}
	order := -1 // Pacemaker takes a missing value for less than any other
	if defined {
		kind := e.attrs["type"]
		if kind == "" && operation != "eq" && operation != "ne" {
			kind = "number"
		}
		order = compareAs(kind, have.text, want)
	}
	return verdict{holds: map[string]bool{"eq": order == 0, "ne": order != 0, "lt": order < 0, "gt": order > 0,
		"lte": order <= 0, "gte": order >= 0}[operation]}
}

func compareAs(kind, a, b string) int {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	switch {
	case kind == "version":
		return slices.CompareFunc(strings.Split(a, "."), strings.Split(b, "."), func(a, b string) int {
			return compareAs("number", a, b)
		})
	case kind == "integer" && errA == nil && errB == nil:
		return cmp.Compare(math.Trunc(x), math.Trunc(y))
	case kind == "number" && errA == nil && errB == nil:
		return cmp.Compare(x, y)
	}
	return cmp.Compare(strings.ToLower(a), strings.ToLower(b))
}
