package pacemaker

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// A crmsh reads what `crm configure show` prints, or what people type into `crm configure`.
type crmsh struct {
	errs *source.Errors
	cfg  *element
	// lost says that a statement could not be read at all.
	lost bool
	// The statement at hand.
	first word
	words
	// containers with the names of what they hold, which may come later in the text.
	containers []container
}

type container struct {
	*element
	members []word
}

var statements = map[string]func(*crmsh){
	"node": (*crmsh).node, "primitive": (*crmsh).primitive, "rsc_template": (*crmsh).primitive,
	"group": (*crmsh).container, "clone": (*crmsh).container, "ms": (*crmsh).container, "master": (*crmsh).container,
	"location": (*crmsh).location, "colocation": (*crmsh).colocation, "collocation": (*crmsh).colocation,
	"order": (*crmsh).order, "rsc_ticket": (*crmsh).ticket, "fencing_topology": (*crmsh).topology,
	"property":     func(c *crmsh) { c.settings("crm_config", "cluster_property_set") },
	"rsc_defaults": func(c *crmsh) { c.settings("rsc_defaults", "meta_attributes") },
	"op_defaults":  func(c *crmsh) { c.settings("op_defaults", "meta_attributes") },
	"monitor":      (*crmsh).monitor, "tag": (*crmsh).tag,
	"bundle":     func(c *crmsh) { c.named("resources", "bundle") },
	"alert":      func(c *crmsh) { c.named("alerts", "alert") },
	"role":       func(c *crmsh) { c.named("acls", "acl_role") },
	"acl_target": func(c *crmsh) { c.named("acls", "acl_target") },
	"acl_group":  func(c *crmsh) { c.named("acls", "acl_target") },
	"user":       func(c *crmsh) { c.named("acls", "acl_target") },
	"xml": func(c *crmsh) {
		c.fail(c.first, "crmsh could show this only as XML", "import what cibadmin --query prints instead")
		c.lost = true
	},
	"commit": func(*crmsh) {}, "verify": func(*crmsh) {},
}

// afterPrompt matches a statement as guides print it.
var afterPrompt = regexp.MustCompile(`^\s*# *(crm +configure +(primitive|group|clone|ms|location|colocation|order|` +
	`property|rsc_\w+|op_defaults)|pcs +(resource|constraint|stonith|property)) `)

// isCommand says whether what follows a prompt is for crmsh, or for pcs.
func isCommand(text string) bool {
	first, _, _ := strings.Cut(text, " ")
	return statements[first] != nil || listed("crm pcs sudo", first)
}

func readCrmsh(file, text string, errs *source.Errors) (cfg *element, lost bool) {
	c := &crmsh{errs: errs, cfg: newElement(source.Pos{File: file}, "configuration")}
	number, good := 0, true
	for line := range strings.Lines(text + "\n\n") {
		number++
		line, more := strings.CutSuffix(strings.TrimRight(line, " \t\n"), `\`)
		if len(c.words) == 0 && strings.HasPrefix(strings.TrimSpace(line), "#") {
			if afterPrompt.MatchString(line) {
				errs.Add(source.Pos{File: file, Line: number, Column: 1},
					"this is a comment, or a command after a prompt", "remove the # to import it, or remove the line")
				c.lost = true
			}
			continue
		}
		ws, ok := split(source.Pos{File: file, Line: number}, line, errs)
		c.words, good = append(c.words, ws...), good && ok
		if more {
			continue
		}
		if !good {
			c.lost = true
		} else {
			c.statement()
		}
		c.words, good = nil, true
		if errs.Full() {
			break
		}
	}
	c.nest()
	return c.cfg, c.lost
}

func (c *crmsh) statement() {
	for c.peek().is("sudo", "crm", "configure") {
		c.take()
	}
	if len(c.words) == 0 {
		return
	}
	c.first = c.take()
	read := statements[strings.ToLower(c.first.text)]
	if read == nil {
		fix := protoyaml.DidYouMean(c.first.text, foreign.Keys(statements), "statements")
		if c.first.is("params", "meta", "op", "rule", "utilization", "attributes") ||
			strings.Contains(c.first.text, "=") {
			fix = `end the line before it with \`
		} else if c.lost = true; c.first.is("pcs") {
			fix = "run the commands as pcs -f cib.xml, and import that file"
		}
		name, _, _ := strings.Cut(c.first.text, "=")
		c.fail(c.first, fmt.Sprintf("%q begins no statement of crmsh", source.Clip(name)), fix)
		return
	}
	if read(c); len(c.words) > 0 {
		c.fail(c.peek(), fmt.Sprintf("%q has no place in this %s", source.Clip(c.peek().text), c.first.text),
			"write NAME=VALUE after params, meta or op, and put a value with blanks into quotes")
	}
}

func (c *crmsh) fail(w word, problem, fix string) {
	c.errs.Add(cmp.Or(w.at, c.first.at), problem, cmp.Or(source.Typeset(w.text), fix))
	c.words = nil
}

// begin adds the element of a statement. Its first word is the id.
func (c *crmsh) begin(section, name string) *element {
	if _, _, isPair := c.peek().pair(); len(c.words) == 0 || isPair {
		c.fail(c.first, "this "+c.first.text+" has no name", "")
		return newElement(c.first.at, name)
	}
	return c.cfg.section(section).add(c.first.at, name, "id", strings.TrimSuffix(c.take().text, ":"))
}

// named adds an element of which only the id counts.
func (c *crmsh) named(section, name string) {
	c.begin(section, name)
	c.words = nil
}

func (c *crmsh) node() {
	id := "" // rules know it as #id
	if strings.HasPrefix(c.peek().text, "$id=") {
		_, id, _ = c.take().pair()
	}
	if strings.HasSuffix(c.peek().text, ":") && len(c.words) > 1 && !c.words[1].is("remote", "member", "ping") {
		id = strings.TrimSuffix(c.take().text, ":")
	}
	e := c.begin("nodes", "node")
	e.attrs["uname"], e.attrs["type"], _ = strings.Cut(e.id(), ":")
	e.attrs["id"] = cmp.Or(id, e.id())
	if c.peek().is("remote", "member", "ping") {
		e.attrs["type"] = c.take().text
	}
	c.lists(e)
}

func (c *crmsh) primitive() {
	e := c.begin("resources", strings.TrimPrefix(strings.ToLower(c.first.text), "rsc_"))
	agent := c.take()
	switch parts := strings.SplitN(agent.text, ":", 3); {
	case agent.text == "" || agent.is("params", "meta", "op"):
		c.fail(agent, "resource "+e.id()+" has no agent", "write one such as ocf:heartbeat:IPaddr2")
		e.attrs["broken"] = "true"
	case agent.text[0] == '@':
		e.attrs["template"] = agent.text[1:]
	case len(parts) == 1:
		e.attrs["class"], e.attrs["provider"], e.attrs["type"] = "ocf", "heartbeat", parts[0]
	case parts[0] == "ocf" && len(parts) == 3:
		e.attrs["class"], e.attrs["provider"], e.attrs["type"] = "ocf", parts[1], parts[2]
	default:
		e.attrs["class"], e.attrs["type"], _ = strings.Cut(agent.text, ":")
	}
	c.lists(e)
}

var listNames = map[string]string{"params": "instance_attributes", "attributes": "instance_attributes",
	"meta": "meta_attributes", "utilization": "utilization"}

// lists reads the parameters, meta attributes and operations at the end of a statement.
func (c *crmsh) lists(e *element) {
	op := newElement(e.at, "op")
	for len(c.words) > 0 {
		w := c.peek()
		switch name, _, isPair := w.pair(); {
		case name == "description" && isPair:
			c.take()
		case isPair: // params may be left out
			c.set(e.add(w.at, "instance_attributes"))
		case w.is("op"):
			c.take()
			op = e.section("operations").add(w.at, "op", "name", c.take().text)
			c.into(op)
		case w.is("op_params", "op_meta"):
			c.take()
			c.into(op)
		case w.is("operations"):
			c.take()
			c.into(e.section("operations"))
		case !w.quoted && listNames[w.text] != "":
			c.take()
			c.set(e.add(w.at, listNames[w.text]))
		default:
			return
		}
	}
}

// set reads a set of names and values, with its score and its rules.
func (c *crmsh) set(e *element) {
	for {
		switch w := c.peek(); {
		case strings.HasSuffix(w.text, ":") && !strings.Contains(w.text, "="):
			if name := strings.TrimSuffix(c.take().text, ":"); scoreWord.MatchString(name) {
				e.attrs["score"] = name
			} else {
				e.attrs["id"] = name
			}
		case w.is("rule"):
			c.rule(e)
		case strings.HasPrefix(w.text, "@"):
			id, name, _ := strings.Cut(c.take().text[1:], ":")
			e.add(w.at, "nvpair", "id-ref", id, "name", name)
		default:
			name, value, ok := w.pair()
			if !ok {
				return
			}
			c.take()
			if id, plain, named := strings.Cut(name, ":"); name[0] == '$' && named {
				e.add(w.at, "nvpair", "id", id[1:], "name", plain, "value", value)
			} else if name[0] == '$' {
				e.attrs[name[1:]] = value
			} else {
				e.pair(w.at, name, value)
			}
		}
	}
}

func (c *crmsh) settings(section, name string) {
	e := c.cfg.section(section).add(c.first.at, name)
	if section == "crm_config" {
		e.attrs["id"] = bootstrapOptions // unless the statement names another set
	}
	c.set(e)
}

// monitor reads `monitor RESOURCE[:ROLE] INTERVAL[:TIMEOUT]`.
func (c *crmsh) monitor() {
	id, role, _ := strings.Cut(c.take().text, ":")
	interval, timeout, _ := strings.Cut(c.take().text, ":")
	for _, e := range c.cfg.section("resources").all("primitive") {
		if e.id() == id {
			e.section("operations").add(c.first.at, "op", "name", "monitor", "role", role, "interval", interval,
				"timeout", timeout)
			return
		}
	}
	c.fail(c.first, "there is no primitive "+id+" before this line", "")
}

func (c *crmsh) container() {
	name := strings.ToLower(c.first.text)
	if name == "ms" {
		name = "master"
	}
	box := container{element: c.begin("resources", name)}
	for len(c.words) > 0 && !c.peek().is("meta", "params") && !strings.Contains(c.peek().text, "=") {
		box.members = append(box.members, c.take())
	}
	c.containers = append(c.containers, box)
	c.lists(box.element)
}

// nest moves resources into their groups and clones.
func (c *crmsh) nest() {
	top := c.cfg.section("resources")
	byID, inside := map[string]*element{}, map[*element]*element{}
	for _, e := range top.children {
		if byID[e.id()] == nil {
			byID[e.id()] = e
		}
	}
	for _, box := range c.containers {
		for _, name := range box.members {
			switch e := byID[name.text]; {
			case e == nil:
				if box.attrs["broken"] = "true"; !c.lost {
					c.errs.Add(name.at, "there is no resource "+name.text, similar(name.text, foreign.Keys(byID)))
				}
			case inside[e] != nil:
				c.errs.Add(name.at, name.text+" is already in "+inside[e].id(), "list it once")
			case e.name != "primitive" && (e.name != "group" || box.name == "group"):
				box.attrs["broken"] = "true"
				c.errs.Add(name.at, fmt.Sprintf("a %s cannot be in a %s", e.name, box.name), "")
			default:
				inside[e], box.children = box.element, append(box.children, e)
			}
		}
	}
	var left []*element
	for _, e := range top.children {
		if inside[e] == nil {
			left = append(left, e)
		}
	}
	top.children = left
}

func (c *crmsh) tag() {
	e := c.begin("tags", "tag")
	for len(c.words) > 0 {
		w := c.take()
		e.add(w.at, "obj_ref", "id", w.text)
	}
}

var scoreWord = regexp.MustCompile(`(?i)^[-+–−]?(inf|infinity|\d+(\.\d*)?)$`)

// score takes "SCORE:", which may be missing.
func (c *crmsh) score() string {
	text, ok := strings.CutSuffix(c.peek().text, ":")
	if !ok {
		return ""
	}
	c.take()
	return text
}

func (c *crmsh) rule(in *element) {
	e := in.add(c.take().at, "rule")
	c.into(e)
	if e.attrs["id-ref"] != "" {
		return
	}
	if score := cmp.Or(c.score(), "INFINITY"); scoreWord.MatchString(score) {
		e.attrs["score"] = score
	} else {
		e.attrs["score-attribute"] = score
	}
	for {
		if at := c.peek(); !c.expression(e) {
			c.fail(at, "this is no expression of a rule", "write ATTRIBUTE eq VALUE, defined ATTRIBUTE or date ...")
			return
		}
		if !c.peek().is("and", "or") {
			return
		}
		if w := c.peek(); cmp.Or(e.attrs["boolean-op"], w.text) != w.text {
			c.fail(w, "this rule has both and and or", "import what cibadmin --query prints instead")
			return
		}
		e.attrs["boolean-op"] = c.take().text
	}
}

func (c *crmsh) location() {
	e := c.begin("constraints", "rsc_location")
	switch w := c.take(); {
	case w.is("{"):
		end := 0
		for end < len(c.words) && !c.words[end].is("}") {
			end++
		}
		rest := c.words[min(end+1, len(c.words)):]
		c.words = c.words[:end]
		c.sets(e, "role")
		c.words = rest
	case len(w.text) > 1 && w.text[0] == '/' && strings.HasSuffix(w.text, "/"):
		e.attrs["rsc-pattern"] = w.text[1 : len(w.text)-1]
	default:
		e.attrs["rsc"] = w.text
	}
	if c.into(e); !c.peek().is("rule") {
		e.attrs["score"], e.attrs["node"] = c.score(), c.take().text
		c.into(e)
	}
	for c.peek().is("rule") {
		c.rule(e)
	}
}

// sets reads resources, with ( ) around unordered ones and [ ] around those of which one is enough. A name's suffix
// is the attribute suffix of its set.
func (c *crmsh) sets(e *element, suffix string) (plain bool) {
	plain = true
	var set *element
	open := false
	for len(c.words) > 0 {
		w := c.take()
		name, value, isPair := w.pair()
		switch {
		case w.is("(", "["):
			set, open, plain = e.add(w.at, "resource_set", "sequential", "false"), true, false
			if w.is("[") {
				set.attrs["require-all"] = "false"
			}
		case w.is(")", "]"):
			set, open = nil, false
		case isPair && set != nil && (open || name == "sequential"):
			set.attrs[name] = value
		case isPair:
			e.attrs[name] = value
		default:
			id, more, _ := strings.Cut(w.text, ":")
			if set == nil || len(set.children) > 0 && set.attrs[suffix] != more && !open {
				set = e.add(w.at, "resource_set")
			}
			if len(set.children) > 0 && set.attrs[suffix] != more {
				c.fail(w, "the resources of a set have one role or action", "put "+id+" into a set of its own")
				return false
			}
			set.attrs[suffix] = more
			set.add(w.at, "resource_ref", "id", id)
		}
	}
	if open {
		c.fail(c.first, "a set of resources has no end", "close it with ) or ]")
	}
	return plain
}

// two reads resources. Exactly two without brackets are no set, and get the attributes named here.
func (c *crmsh) two(e *element, suffix string, attrs ...string) {
	var values []string
	if c.sets(e, suffix) {
		for _, set := range e.children {
			for _, ref := range set.children {
				values = append(values, ref.id(), set.attrs[suffix])
			}
		}
	}
	if len(values) == len(attrs) {
		e.children = nil
		for i, name := range attrs {
			e.attrs[name] = values[i]
		}
	}
}

func (c *crmsh) colocation() {
	e := c.begin("constraints", "rsc_colocation")
	e.attrs["score"] = c.score()
	c.two(e, "role", "rsc", "rsc-role", "with-rsc", "with-rsc-role")
}

func (c *crmsh) order() {
	e := c.begin("constraints", "rsc_order")
	if kind := c.score(); scoreWord.MatchString(kind) || kind == "advisory" {
		e.attrs["score"] = strings.Replace(kind, "advisory", "0", 1)
	} else {
		e.attrs["kind"] = kind
	}
	c.two(e, "action", "first", "first-action", "then", "then-action")
}

func (c *crmsh) ticket() {
	e := c.begin("constraints", "rsc_ticket")
	e.attrs["ticket"] = c.score()
	c.sets(e, "role")
}

func (c *crmsh) topology() {
	target, index := []string{"target-pattern", ".*"}, 0
	for len(c.words) > 0 {
		w := c.take()
		kind, rest, _ := strings.Cut(w.text, ":")
		switch name, value, _ := strings.Cut(rest, "="); {
		case kind == "pattern" && rest != "":
			target, index = []string{"target-pattern", rest}, 0
		case kind == "attr" && rest != "":
			target, index = []string{"target-attribute", name, "target-value", value}, 0
		case rest != "":
			c.fail(w, fmt.Sprintf("%q is no target of a fencing level", source.Clip(w.text)),
				"write NODE: with a blank before its devices, pattern:REGEXP or attr:NAME=VALUE")
		case kind != w.text:
			target, index = []string{"target", kind}, 0
		default:
			index++
			c.cfg.section("fencing-topology").add(w.at, "fencing-level",
				append([]string{"index", strconv.Itoa(index), "devices", w.text}, target...)...)
		}
	}
}
