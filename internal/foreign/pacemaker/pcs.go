package pacemaker

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/source"
)

// A block is a line of what `pcs config` prints, with the lines that are indented below it.
type block struct {
	at     source.Pos
	text   string
	indent int
	below  []*block
}

// label splits "Label: rest".
func (b *block) label() (label, rest string) {
	label, rest, _ = strings.Cut(b.text, ":")
	return label, strings.TrimSpace(rest)
}

// A pcs reads the layouts of pcs 0.9 to 0.12.
type pcs struct {
	errs *source.Errors
	cfg  *element
	lost bool
}

var pcsHeading = regexp.MustCompile(`(?m)^\s*(Cluster Name:|Resources:\s*$|Pacemaker Nodes:)`)

// listHeading matches the headings that have all their content below them.
var listHeading = regexp.MustCompile(`^(Resources|Stonith Devices|Fencing Levels|.* (Constraints|Nodes))$`)

func outline(file, text string) []*block {
	top := &block{indent: -1}
	open, number := []*block{top}, 0
	for line := range strings.Lines(text) {
		number++
		line = strings.ReplaceAll(strings.TrimRight(line, " \t\n"), "\t", "        ")
		b := &block{text: strings.TrimLeft(line, " ")}
		// A comment, or a warning of pcs itself, must not become the heading of the lines after it.
		if b.text == "" || strings.HasPrefix(line, "#") || strings.HasPrefix(line, "Warning:") {
			continue
		}
		b.indent = len(line) - len(b.text)
		b.at = source.Pos{File: file, Line: number, Column: b.indent + 1}
		for open[len(open)-1].indent >= b.indent || len(open) > maxDepth {
			open = open[:len(open)-1]
		}
		parent := open[len(open)-1]
		parent.below, open = append(parent.below, b), append(open, b)
	}
	return top.below
}

func readPCS(file, text string, errs *source.Errors) (cfg *element, lost bool) {
	p := &pcs{errs: errs, cfg: newElement(source.Pos{File: file}, "configuration")}
	for _, b := range outline(file, text) {
		if strings.HasPrefix(b.text, "#") {
			p.unread(b.below...)
			continue
		}
		label, rest := b.label()
		if rest != "" && listHeading.MatchString(label) {
			p.unknown(b, "heading of pcs config")
		}
		switch label = strings.Replace(label, " Set ", " ", 1); label {
		case "Cluster Name":
			p.cfg.section("crm_config").add(b.at, "cluster_property_set").pair(b.at, "cluster-name", rest)
			p.unread(b.below...)
		case "Corosync Nodes", "Pacemaker Nodes":
			p.nodes(b)
		case "Resources", "Stonith Devices":
			p.resources(p.cfg.section("resources"), b.below)
		case "Fencing Levels":
			p.levels(b.below)
		case "Location Constraints":
			p.locations(b.below)
		case "Ordering Constraints", "Order Constraints":
			p.constraints("rsc_order", b.below)
		case "Colocation Constraints":
			p.constraints("rsc_colocation", b.below)
		case "Ticket Constraints":
			p.constraints("rsc_ticket", b.below)
		case "Resources Defaults":
			p.settings(p.cfg.section("rsc_defaults"), "meta_attributes", b)
		case "Operations Defaults":
			p.settings(p.cfg.section("op_defaults"), "meta_attributes", b)
		case "Cluster Properties":
			p.settings(p.cfg.section("crm_config"), "cluster_property_set", b)
		case "Node Attributes":
			p.nodeValues(b, "instance_attributes")
		case "Node Utilization":
			p.nodeValues(b, "utilization")
		case "Alerts", "Tags", "Quorum":
			p.others(label, b)
		case "Cluster UUID", "UID/GID", "Warning": // they say who may reach Corosync, or concern pcs itself
		default:
			p.lost = true
			p.unknown(b, "heading of pcs config")
		}
	}
	return p.cfg, p.lost
}

func (p *pcs) unknown(b *block, what string) {
	shown, _, _ := strings.Cut(b.text, "=") // a value may be a password
	p.errs.Add(b.at, fmt.Sprintf("%q is no %s", source.Clip(shown), what),
		"keep the indentation that pcs prints, or import what pcs cluster cib prints")
}

// unread keeps lines for the report.
func (p *pcs) unread(blocks ...*block) {
	for _, b := range blocks {
		label, _ := b.label()
		shown, _, _ := strings.Cut(label, "=") // a value may be a password
		p.cfg.add(b.at, "line", "text", shown)
	}
}

var remark = regexp.MustCompile(`\s*\(id: ?([^()\s]*)\)`)

// words of a text, without the ids that pcs adds.
func (p *pcs) words(b *block, text string) words {
	ws, _ := split(b.at, remark.ReplaceAllString(text, ""), p.errs)
	for i := range ws {
		ws[i].at = b.at
	}
	return ws
}

func idOf(b *block) string {
	if all := remark.FindAllStringSubmatch(b.text, -1); all != nil {
		return all[len(all)-1][1]
	}
	return ""
}

func (p *pcs) node(at source.Pos, name string) *element {
	for _, n := range p.cfg.section("nodes").children {
		if n.id() == name {
			return n
		}
	}
	return p.cfg.section("nodes").add(at, "node", "id", name, "uname", name)
}

// nodes takes those of Corosync only where Pacemaker has none yet: its names are the ones that constraints use.
func (p *pcs) nodes(b *block) {
	if len(b.below) > 0 {
		p.cfg.section("nodes").children = nil
	}
	for _, line := range b.below {
		if strings.Contains(line.text, "=") {
			p.unread(line)
			continue
		}
		for name := range strings.FieldsSeq(line.text) {
			p.node(line.at, name)
		}
		p.unread(line.below...)
	}
}

func (p *pcs) nodeValues(b *block, set string) {
	for _, line := range b.below {
		name, rest := line.label()
		p.pairs(p.node(line.at, name).add(line.at, set), line, rest)
	}
}

// pairs reads names and values: in the rest of a line, as old versions print them, and in the lines below it.
func (p *pcs) pairs(set *element, b *block, rest string) {
	afterOption := false
	for _, w := range p.words(b, rest) {
		name, value, isPair := w.pair()
		if isPair && afterOption {
			p.errs.Add(b.at, fmt.Sprintf("%s may belong to the option before it", source.Clip(name)),
				"put the value with that option in quotes, or import what pcs cluster cib prints")
		}
		afterOption = false
		if isPair {
			set.pair(b.at, name, value)
		} else if n := len(set.children); n > 0 && set.children[n-1].name == "nvpair" { // pcs 0.9 does not quote
			set.children[n-1].attrs["value"] += " " + w.text
			afterOption = strings.HasPrefix(w.text, "-")
		}
	}
	for _, line := range b.below {
		switch label, value := line.label(); {
		case label == "Rule" || strings.HasPrefix(label, "Rule ("):
			p.rule(set, line)
		case strings.HasPrefix(label, "Secret "):
			for _, secret := range line.below {
				name, _, _ := strings.Cut(strings.Fields(secret.text)[0], "=")
				set.pair(secret.at, name, inStore)
			}
		case strings.HasPrefix(label, "No ") && value == "":
		case !strings.Contains(label, "=") && label != line.text:
			set.pair(line.at, label, value)
			p.unread(line.below...)
		case strings.Contains(label, "="):
			p.pairs(set, line, line.text)
		default:
			p.unknown(line, "name with a value")
		}
	}
}

var setHeading = regexp.MustCompile(`^[^:=]+: +([^\s=]+)(?: +score=(\S+))?$`)

// newSet adds a set with the id and the score of its heading, which decide its rank.
func newSet(in *element, name string, b *block) *element {
	if m := setHeading.FindStringSubmatch(b.text); m != nil {
		return in.add(b.at, name, "id", m[1], "score", m[2])
	}
	return in.add(b.at, name)
}

func (p *pcs) settings(section *element, name string, b *block) {
	if len(b.below) == 0 || !strings.HasPrefix(b.below[0].text, "Meta Attr") {
		p.pairs(newSet(section, name, b), b, "")
		return
	}
	for _, set := range b.below {
		if !strings.HasPrefix(set.text, "Meta Attr") {
			p.unread(set)
		}
		p.pairs(newSet(section, name, set), set, "")
	}
}

func (p *pcs) others(label string, b *block) {
	for _, line := range b.below {
		kind, rest := line.label()
		switch {
		case kind == "Alert":
			id, _, _ := strings.Cut(rest, " ")
			p.cfg.section("alerts").add(line.at, "alert", "id", id)
		case kind == "Device":
			p.cfg.add(line.at, "quorum_device")
		case strings.HasPrefix(line.text, "No "):
			p.unread(line.below...)
		case label == "Tags" && len(line.below) > 0:
			tag := p.cfg.section("tags").add(line.at, "tag", "id", line.text)
			for _, ref := range line.below {
				tag.add(ref.at, "obj_ref", "id", ref.text)
				p.unread(ref.below...)
			}
		case kind == "Options":
			p.unread(line.below...)
		default:
			p.unread(line)
		}
	}
}

var (
	resourceKinds = map[string]string{"Resource": "primitive", "Group": "group", "Clone": "clone", "Master": "master",
		"Bundle": "bundle"}
	setKinds = map[string]string{"Attributes": "instance_attributes", "Meta Attrs": "meta_attributes",
		"Meta Attributes": "meta_attributes", "Utilization": "utilization"}
	unbracket = strings.NewReplacer("(", "", ")", "")
	opID      = regexp.MustCompile(`\s+\([^()\s]*\)$`)
)

func (p *pcs) resources(in *element, blocks []*block) {
	for _, b := range blocks {
		switch label, rest := b.label(); {
		case resourceKinds[label] != "":
			ws := p.words(b, unbracket.Replace(rest))
			e := in.add(b.at, resourceKinds[label], "id", ws.take().text)
			if ws.into(e); label != "Bundle" {
				p.resources(e, b.below)
			}
		case setKinds[label] != "" && in.name != "resources":
			if setHeading.MatchString(b.text) && len(b.below) > 0 {
				rest = ""
			}
			p.pairs(newSet(in, setKinds[label], b), b, rest)
		case label == "Operations":
			p.operations(in.section("operations"), b, rest)
		case label == "Description", strings.HasPrefix(b.text, "NO "):
		default:
			p.lost = true
			p.unknown(b, "part of a resource")
		}
	}
}

func (p *pcs) operations(in *element, b *block, rest string) {
	for _, line := range append([]*block{{at: b.at, text: rest}}, b.below...) {
		if line.text == "" {
			continue
		}
		ws := p.words(line, opID.ReplaceAllString(line.text, ""))
		op := in.add(line.at, "op", "name", strings.TrimSuffix(ws.take().text, ":"))
		ws.into(op)
		for _, more := range line.below {
			rest := p.words(more, more.text)
			if rest.into(op); len(rest) > 0 {
				p.unread(more)
			}
			p.unread(more.below...)
		}
		if len(ws) > 0 && !strings.HasSuffix(strings.Fields(line.text)[0], ":") {
			p.unread(line)
		}
	}
}

var level = regexp.MustCompile(`^Level (\d+)(?: -|:) (.*)$`)

func (p *pcs) levels(blocks []*block) {
	for _, b := range blocks {
		label, rest := b.label()
		target := []string{"target", rest}
		if name, value, ok := strings.Cut(rest, "="); strings.Contains(label, "regexp") {
			target = []string{"target-pattern", rest}
		} else if ok {
			target = []string{"target-attribute", name, "target-value", value}
		} else if strings.ContainsAny(rest, `*+?^$|[(\`) { // older versions do not mark a pattern
			target = []string{"target-pattern", rest}
		}
		for _, line := range b.below {
			m := level.FindStringSubmatch(remark.ReplaceAllString(line.text, ""))
			if m == nil {
				p.unknown(line, "fencing level")
				continue
			}
			p.cfg.section("fencing-topology").add(line.at, "fencing-level",
				append([]string{"index", m[1], "devices", strings.ReplaceAll(m[2], " ", ",")}, target...)...)
			for _, more := range line.below { // it may be a device, without which the level proves nothing
				p.unknown(more, "fencing level")
			}
		}
		if len(b.below) == 0 {
			p.unknown(b, "target with fencing levels below it")
		}
	}
}

var (
	option    = regexp.MustCompile(`\(([\w-]+)[:=] ?([^()\s]*)\)`)
	locatedAt = regexp.MustCompile(`^(?:(\w+) )?resource( pattern)? '(.*?)'` +
		`(?: (prefers|avoids) node '(.*?)' with score (\S+))?$`)
	ticketed = regexp.MustCompile(`^(?:(\w+) )?resource '(.*?)' depends on ticket '(.*?)'`)
)

// options takes "(name:value)" into attributes, and returns the rest of the text.
func options(e *element, text string) string {
	for _, m := range option.FindAllStringSubmatch(text, -1) {
		e.attrs[m[1]] = m[2]
	}
	if strings.Contains(text, "(non-symmetrical)") {
		e.attrs["symmetrical"] = "false"
	}
	return strings.ReplaceAll(option.ReplaceAllString(text, ""), "(non-symmetrical)", "")
}

func (p *pcs) locations(blocks []*block) {
	in := p.cfg.section("constraints")
	for _, b := range blocks {
		label, rest := b.label()
		switch m := locatedAt.FindStringSubmatch(remark.ReplaceAllString(b.text, "")); {
		case m != nil:
			key := map[bool]string{true: "rsc", false: "rsc-pattern"}[m[2] == ""]
			e := in.add(b.at, "rsc_location", "id", idOf(b), "role", m[1], key, m[3], "node", m[5], "score", m[6])
			if m[4] == "avoids" {
				e.attrs["score"] = "-" + m[6]
			}
			p.details(e, b.below)
		case label == "Resource" && rest == "", label == "Resource Sets", label == "Set Constraint":
			p.errs.Add(b.at, "pcs does not print all of a location constraint on a set",
				"import what pcs cluster cib prints instead")
		case label == "Resource":
			p.oldLocations(b.below, "rsc", rest)
		case label == "Resource pattern":
			p.oldLocations(b.below, "rsc-pattern", rest)
		default:
			p.unknown(b, "location constraint")
		}
	}
}

// oldLocations reads what versions before 0.11.7 print below a resource.
func (p *pcs) oldLocations(blocks []*block, key, resource string) {
	for _, b := range blocks {
		label, rest := b.label()
		if label == "Enabled on" || label == "Disabled on" {
			if p.oldLocations(b.below, key, resource); rest == "" {
				continue
			}
		} else if label != "Node" && !strings.HasPrefix(label, "Constraint") {
			p.unknown(b, "location constraint")
			continue
		}
		e := p.cfg.section("constraints").add(b.at, "rsc_location", key, resource)
		if name := strings.TrimSpace(options(e, rest)); strings.HasPrefix(label, "Constraint") {
			e.attrs["id"] = name
			p.details(e, b.below)
		} else {
			e.attrs["node"] = name
			p.unread(b.below...)
		}
	}
}

// details reads the options, rules and sets below a constraint.
func (p *pcs) details(e *element, blocks []*block) {
	for _, b := range blocks {
		switch label, rest := b.label(); {
		case label == "Rules":
			p.details(e, b.below)
		case label == "Lifetime":
			e.add(b.at, "lifetime")
		case label == "Rule" || strings.HasPrefix(label, "Rule ("):
			p.rule(e, b)
		case label == "Resource Set":
			p.details(e.add(b.at, "resource_set"), b.below)
		case label == "Resources":
			for _, w := range p.words(b, strings.ReplaceAll(rest, ",", " ")) {
				e.add(b.at, "resource_ref", "id", w.text)
			}
			p.unread(b.below...)
		default:
			ws := p.words(b, b.text)
			if ws.into(e); len(ws) > 0 {
				p.unknown(b, "part of a constraint")
			}
			p.unread(b.below...)
		}
	}
}

func (p *pcs) rule(in *element, b *block) {
	e := in.add(b.at, "rule")
	_, rest := b.label()
	ws := p.words(b, rest)
	if ws.into(e); len(ws) > 0 {
		p.unknown(b, "rule with its expressions below it")
	}
	for _, line := range b.below {
		label, rest := line.label()
		ws := p.words(line, rest)
		switch {
		case label == "Rule" || strings.HasPrefix(label, "Rule ("):
			p.rule(e, line)
		case label != "Expression":
			p.unread(line)
		case len(ws) == 0:
			e.add(line.at, "date_expression")
		case ws.peek().is("resource", "op"):
			e.add(line.at, "rsc_expression")
		case !ws.expression(e) || len(ws) > 0:
			p.unknown(line, "expression of a rule")
		case e.children[len(e.children)-1].name == "expression":
			p.unread(line.below...)
		}
	}
}

func (p *pcs) constraints(kind string, blocks []*block) {
	for _, b := range blocks {
		label, rest := b.label()
		if label == "Resource Sets" {
			p.constraints(kind, b.below)
			continue
		}
		e := p.cfg.section("constraints").add(b.at, kind, "id", idOf(b))
		switch m := ticketed.FindStringSubmatch(b.text); {
		case label == "Set Constraint":
			e.attrs["id"] = rest
		case strings.HasPrefix(b.text, "set "):
			oldSets(e, p.words(b, b.text))
		case m != nil:
			e.attrs["rsc-role"], e.attrs["rsc"], e.attrs["ticket"] = m[1], m[2], m[3]
		default:
			// "(Options: a=b)" holds the options that have no words of their own.
			text, more, _ := strings.Cut(options(e, strings.Replace(b.text, "(Options: ", "|", 1)), "|")
			ws := p.words(b, unbracket.Replace(more))
			if ws.into(e); !plainConstraint(e, p.words(b, text)) {
				p.unknown(b, "constraint")
				e.name = "broken"
			}
		}
		p.details(e, b.below)
	}
}

// oldSets reads "set a b sequential=false set c setoptions score=1".
func oldSets(e *element, ws words) {
	in := e
	for _, w := range ws {
		switch name, value, isPair := w.pair(); {
		case w.is("set"):
			in = e.add(w.at, "resource_set")
		case w.is("setoptions"):
			in = e
		case isPair:
			in.attrs[name] = value
		default:
			in.add(w.at, "resource_ref", "id", w.text)
		}
	}
}

// plainConstraint reads "[action] a then [action] b", "[role] a with [role] b" or "[role] a ticket=t". Newer versions
// write "resource 'a'".
func plainConstraint(e *element, ws words) bool {
	var names []string
	for i, w := range ws {
		if name, value, isPair := w.pair(); isPair {
			e.attrs[name] = value
		} else if !w.is("resource") || i+1 == len(ws) || !ws[i+1].quoted {
			names = append(names, w.text)
		}
	}
	side := func(names []string, id, more string) bool {
		if len(names) == 2 {
			e.attrs[more] = cmp.Or(e.attrs[more], names[0])
		}
		if len(names) > 0 {
			e.attrs[id] = names[len(names)-1]
		}
		return len(names) == 1 || len(names) == 2
	}
	if i := slices.Index(names, "then"); e.name == "rsc_order" {
		return i > 0 && side(names[:i], "first", "first-action") && side(names[i+1:], "then", "then-action")
	}
	if i := slices.Index(names, "with"); e.name == "rsc_colocation" {
		return i > 0 && side(names[:i], "rsc", "rsc-role") && side(names[i+1:], "with-rsc", "with-rsc-role")
	}
	return side(names, "rsc", "rsc-role")
}
