package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// A resource is a primitive, group, clone or bundle.
type resource struct {
	*element
	parent  *resource
	members []*resource
	// meta attributes of its own and of its template; sources are the two elements.
	meta    values
	sources []*element
	// unit is where it runs, as long as none has been merged into another: see home.
	unit *unit
	// leader of a promotable clone stands for its promoted role, as a primitive in a unit of its own.
	leader *resource
	// out is what a primitive becomes. One that is not kept only passes its order on.
	out  *v1.Resource
	keep bool
}

// A unit is a group in the making: resources that run on the same node.
type unit struct {
	merged *unit
	// tops are the outermost resources in it.
	tops []*resource
	// clone runs on many nodes; led is the clone whose promoted role this unit has.
	clone, led *resource
	// scores of nodes, and what each top resource has been allowed in a cluster that is not symmetric.
	scores  map[string]int
	allowed map[*resource]map[string]bool
	// moved says that a move by hand has left its scores; banned are nodes that it has ruled out.
	moved  bool
	banned []string
	// checks are resources that stand for rules about the network.
	checks []*v1.Resource
	// global: it needs a ticket.
	global bool
	// held is why it is frozen.
	held  string
	group *v1.Group
}

func newUnit(top *resource) *unit {
	return &unit{tops: []*resource{top}, scores: map[string]int{}, allowed: map[*resource]map[string]bool{}}
}

func (r *resource) outermost() *resource {
	for r.parent != nil {
		r = r.parent
	}
	return r
}

// home is the unit of a resource.
func (r *resource) home() *unit {
	u := r.outermost().unit
	for u.merged != nil {
		u = u.merged
	}
	return u
}

// leaves are the primitives in a resource, in order.
func (r *resource) leaves() (all []*resource) {
	if r.out != nil {
		return []*resource{r}
	}
	for _, m := range r.members {
		all = append(all, m.leaves()...)
	}
	return all
}

func (r *resource) object() string {
	return strings.Replace(r.name, "primitive", "resource", 1) + " " + r.id()
}

// agent of a primitive, as pcs writes it.
func (r *resource) agent() string {
	e := r.sources[len(r.sources)-1]
	if e.attrs["class"] == "ocf" {
		return "ocf:" + cmp.Or(e.attrs["provider"], "heartbeat") + ":" + e.attrs["type"]
	}
	return e.attrs["class"] + ":" + e.attrs["type"]
}

func (r *resource) sets(name string) (sets []*element) {
	for _, e := range r.sources {
		sets = append(sets, e.all(name)...)
	}
	return sets
}

// meta is an attribute of a resource, else of what it is in, else the default. Later names are older spellings.
func (im *importer) meta(r *resource, names ...string) value {
	for ; r != nil; r = r.parent {
		for _, name := range names {
			if v, ok := r.meta[name]; ok {
				return v
			}
		}
	}
	return im.defaults[names[0]]
}

// report notes a finding about a resource. A severe one freezes its group.
func (im *importer) report(r *resource, v value, what string, t foreign.Topic) {
	im.Report.Add(cmp.Or(v.at, r.at), r.object(), what, t)
	if u := r.home(); t.Severity == foreign.Severe && u.held == "" {
		u.held = r.object() + " is not complete"
	}
}

// index reads all resources, and gives each outermost one a unit.
func (im *importer) index() {
	for _, e := range im.cfg.section("resources").children {
		if e.name == "template" {
			im.tags[e.id()] = append([]string{}, im.tags[e.id()]...)
		} else if r := im.resource(e, nil); r != nil {
			im.top = append(im.top, r)
			im.roles(r)
		}
	}
	for _, tag := range im.cfg.section("tags").all("tag") {
		for _, ref := range tag.all("obj_ref") {
			im.tags[tag.id()] = append(im.tags[tag.id()], ref.id())
		}
	}
	for _, id := range foreign.Keys(im.resources) {
		r := im.resources[id]
		for _, name := range foreign.Keys(r.meta) {
			if t, known := metaTopics[name]; t.Severity > 0 || !known {
				im.report(r, r.meta[name], foreign.Setting(name, "=", r.meta[name].text), cmp.Or(t, idleMeta))
			}
		}
	}
}

var mayHold = map[string][]string{"": {"primitive", "group", "clone", "master", "bundle"}, "group": {"primitive"},
	"clone": {"primitive", "group"}, "master": {"primitive", "group"}, "bundle": {"primitive"}}

func (im *importer) resource(e *element, parent *resource) *resource {
	in := ""
	if parent != nil {
		in = parent.name
	}
	switch first := im.resources[e.id()]; {
	case !slices.Contains(mayHold[in], e.name):
		im.Errors.Add(e.at, fmt.Sprintf("<%s> cannot stand in <%s>", e.name, cmp.Or(in, "resources")),
			similar(e.name, mayHold[in]))
		im.Lost = true
		return nil
	case e.id() == "":
		im.Errors.Add(e.at, "this "+e.name+" has no id", "")
		return nil
	case first != nil:
		im.Errors.Add(e.at, fmt.Sprintf("%s is defined twice, first at %s", e.id(), first.at), "rename one")
		return nil
	}
	r := &resource{element: e, parent: parent, sources: []*element{e}}
	if im.resources[e.id()] = r; parent == nil {
		r.unit = newUnit(r)
	}
	if name := e.attrs["template"]; name != "" {
		if t := im.ids[name]; t != nil && t.name == "template" {
			r.sources, im.tags[name] = append(r.sources, t), append(im.tags[name], e.id())
		} else {
			im.Errors.Add(e.at, "there is no template "+name, "")
			e.attrs["broken"] = "true"
		}
	}
	r.meta = im.values(r.object(), "", r.sets("meta_attributes"))
	if e.name == "primitive" {
		r.out = &v1.Resource{Name: foreign.Name(e.id())}
		im.primitives = append(im.primitives, r)
	}
	for _, child := range e.all(mayHold[""]...) {
		if m := im.resource(child, r); m != nil {
			r.members = append(r.members, m)
		}
	}
	if e.name == "group" {
		im.chain(r)
	}
	return r
}

// chain lets each member of a group require the one before it.
func (im *importer) chain(g *resource) {
	if v := g.meta["collocated"]; !im.truth(v, true) {
		im.report(g, v, "collocated="+v.text, notCollocated)
	}
	for i := 1; i < len(g.members) && im.truth(g.meta["ordered"], true); i++ {
		foreign.Require(g.members[i].out, g.members[i-1].out.Name)
	}
}

// roles makes the unit of a clone a parallel one, and gives a promotable clone a second unit for its leader.
func (im *importer) roles(r *resource) {
	if r.name == "bundle" {
		im.report(r, value{}, "", bundle)
	}
	if r.name != "clone" && r.name != "master" {
		return
	}
	if len(r.members) != 1 && r.attrs["broken"] == "" && !im.Lost {
		im.Errors.Add(r.at, r.object()+" does not hold exactly one resource", "")
	}
	r.unit.clone = r
	for name, most := range map[string]value{"clone-node-max": r.meta["clone-node-max"],
		"promoted-max": im.meta(r, "promoted-max", "master-max")} {
		if most.text != "" && im.number(most) > 1 {
			im.report(r, most, name+"="+most.text, manyInstances)
		}
	}
	if v := r.meta["globally-unique"]; im.truth(v, false) {
		im.report(r, v, "globally-unique="+v.text, manyInstances)
	}
	if r.name == "master" || im.truth(r.meta["promotable"], false) {
		e := newElement(r.at, "promoted role of", "id", r.id())
		r.leader = &resource{element: e, out: &v1.Resource{Name: foreign.Name(r.id() + "-promoted")}, meta: values{}}
		r.leader.unit = newUnit(r.leader)
		r.leader.unit.led = r
		im.top = append(im.top, r.leader)
		im.relate(r.leader.unit, r.unit, r.element).local = true
	}
}

// promoted says whether a role or an action is about the promoted role.
func promoted(word string) bool {
	return slices.Contains([]string{"promoted", "master", "promote", "demote"}, strings.ToLower(word))
}

// inRole is the resource, or its leader if the role or action asks for that.
func (r *resource) inRole(word string) *resource {
	if leader := r.outermost().leader; leader != nil && promoted(word) {
		return leader
	}
	return r
}
