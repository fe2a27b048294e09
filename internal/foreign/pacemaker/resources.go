package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// A resource is a primitive, group, clone or bundle, or the promoted role of a primitive.
type resource struct {
	*element
	parent  *resource
	members []*resource
	// meta attributes of its own and of its template; sources are the two elements.
	meta    values
	sources []*element
	// leader of a primitive in a promotable clone stands for its promoted role, and led is the way back.
	leader, led *resource
	// allPromoted: each of its copies is promoted, so that role needs no part of its own.
	allPromoted bool
	// box is the container of a bundle's agent.
	box *resource
	// out is what a part becomes: a primitive, a promoted role or a bare container. One that is not kept only passes
	// its constraints on.
	out  *v1.Resource
	keep bool
	placement
}

func (r *resource) outermost() *resource {
	for r.parent != nil {
		r = r.parent
	}
	return r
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

// parts are the leaves, and then their promoted roles.
func (r *resource) parts() []*resource {
	all := r.leaves()
	for _, leaf := range all {
		if leaf.leader != nil {
			all = append(all, leaf.leader)
		}
	}
	return all
}

// promoted says whether a role or an action is about the promoted role.
func promoted(word string) bool {
	return slices.Contains([]string{"promoted", "master", "promote", "demote"}, strings.ToLower(word))
}

func unpromoted(word string) bool {
	return strings.EqualFold(word, "unpromoted") || strings.EqualFold(word, "slave")
}

// inRole are the leaves, or their leaders if the role or action asks for that.
func (r *resource) inRole(word string) []*resource {
	all := r.leaves()
	for i, leaf := range all {
		if leaf.leader != nil && promoted(word) {
			all[i] = leaf.leader
		}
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

// program is the agent without its class and provider.
func (r *resource) program() string { return r.sources[len(r.sources)-1].attrs["type"] }

func (r *resource) isFenceDevice() bool { return strings.HasPrefix(r.agent(), "stonith:") }

// sets of the template come first, so the resource's own count before them.
func (r *resource) sets(name string) (sets []*element) {
	for _, e := range slices.Backward(r.sources) {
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

// report notes a finding about a resource. A severe one freezes its groups.
func (im *importer) report(r *resource, v value, what string, t foreign.Topic) {
	im.Report.Add(cmp.Or(v.at, r.at), r.object(), what, t)
	if t.Severity == foreign.Severe {
		r.hold(r.object() + " is not complete")
	}
}

// hold freezes the groups of a resource. The first reason stays.
func (r *resource) hold(reason string) {
	for _, p := range r.parts() {
		p.held = cmp.Or(p.held, reason)
	}
}

// index reads all resources.
func (im *importer) index() {
	for _, e := range im.cfg.section("resources").children {
		if e.name == "template" {
			im.tags[e.id()] = append([]string{}, im.tags[e.id()]...)
		} else if r := im.resource(e, nil); r != nil {
			im.top = append(im.top, r)
			im.roles(r)
			im.parts = append(im.parts, r.parts()...)
		}
	}
	for _, tag := range im.cfg.section("tags").all("tag") {
		for _, ref := range tag.all("obj_ref") {
			im.tags[tag.id()] = append(im.tags[tag.id()], ref.id())
		}
	}
	for _, id := range foreign.Keys(im.resources) {
		r := im.resources[id]
		if im.settings(r.object(), r.meta, metaTopics, unknownMeta); r.name == "group" {
			im.chain(r)
		}
		if host := im.resources[r.meta["container"].text]; host != nil {
			im.linkAll(r.element, r.leaves(), with, host.leaves())
			im.linkAll(r.element, r.leaves(), after, host.leaves())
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
	im.resources[e.id()] = r
	if name := e.attrs["template"]; name != "" {
		if t := im.ids[name]; t != nil && t.name == "template" {
			r.sources, im.tags[name] = append(r.sources, t), append(im.tags[name], e.id())
		} else {
			im.Errors.Add(e.at, "there is no template "+name, "")
			e.attrs["broken"] = "true"
		}
	}
	r.meta = im.values(r.object(), "", r.sets("meta_attributes"))
	for _, child := range e.all(mayHold[""]...) {
		if m := im.resource(child, r); m != nil {
			r.members = append(r.members, m)
		}
	}
	if e.name == "primitive" {
		im.primitives = append(im.primitives, r)
	}
	if e.name == "primitive" || e.name == "bundle" && len(r.members) == 0 {
		r.out = &v1.Resource{Name: im.unique("resource", e.id())}
	}
	return r
}

// unique makes a name that Holdfast takes, and that nothing else of its kind has.
func (im *importer) unique(kind, id string) string {
	const room = 56
	first := cmp.Or(foreign.Name(id), kind)
	name := first
	for i := 2; im.taken[kind+" "+name]; i++ {
		name = fmt.Sprintf("%s-%d", first[:min(len(first), room)], i)
	}
	im.taken[kind+" "+name] = true
	return name
}

// chained says whether the members of a group are ordered, or collocated. Those of a clone are always collocated.
func (im *importer) chained(g *resource, how string) bool {
	return how == "collocated" && g.parent != nil || im.truth(g.meta[how], true)
}

// chain spells out a group: each member runs with the one before it, and starts after it.
func (im *importer) chain(g *resource) {
	for _, role := range []string{"started", "promoted"} {
		parts := g.inRole(role)
		for i := 1; i < len(parts); i++ {
			if im.chained(g, "collocated") {
				im.link(g.element, parts[i], im.colocation(parts[i], value{}), parts[i-1])
			}
			if im.chained(g, "ordered") {
				im.link(g.element, parts[i], after, parts[i-1])
			}
		}
	}
}

// roles says which leaves run on many nodes, and gives those of a promotable clone their leaders.
func (im *importer) roles(r *resource) {
	if r.name == "bundle" {
		im.bundle(r)
	}
	if r.name != "clone" && r.name != "master" {
		return
	}
	if len(r.members) != 1 && r.attrs["broken"] == "" && !im.Lost {
		im.Errors.Add(r.at, r.object()+" does not hold exactly one resource", "")
	}
	promotable := r.name == "master" || im.truth(im.meta(r, "promotable"), false)
	for _, leaf := range r.leaves() {
		leaf.many, leaf.most = true, im.meta(r, "clone-max")
		if leaf.allPromoted = promotable && im.promotesAll(leaf); promotable && !leaf.allPromoted {
			im.addLeader(leaf)
		}
	}
	perNode, unique := im.meta(r, "clone-node-max"), im.meta(r, "globally-unique")
	switch {
	// Without globally-unique, Pacemaker too runs one instance on a node.
	case perNode.text != "" && im.number(perNode) > 1 && im.truth(unique, true):
		im.report(r, perNode, "clone-node-max="+perNode.text, manyInstances)
	case im.truth(unique, false):
		im.report(r, unique, "globally-unique="+unique.text, uniqueInstances)
	}
	if v := im.meta(r, "ordered"); im.truth(v, false) {
		im.report(r, v, "ordered="+v.text, orderedInstances)
	}
	if v := im.meta(r, "notify"); im.truth(v, false) && !promotable {
		im.report(r, v, "notify="+v.text, noNotifications)
	}
}

func (im *importer) addLeader(leaf *resource) {
	id := leaf.id()
	if clone := leaf.outermost(); leaf == clone.leaves()[0] {
		id = clone.id()
	}
	e := newElement(leaf.outermost().at, "promoted role of", "id", id)
	leaf.leader = &resource{element: e, parent: leaf, led: leaf, sources: []*element{e},
		out: &v1.Resource{Name: im.unique("resource", id+"-promoted")}}
	im.link(e, leaf.leader, beside, leaf)
	im.link(e, leaf.leader, after, leaf)
}

// promotedMax is how many copies of a primitive's clone are promoted.
func (im *importer) promotedMax(r *resource) (int64, value) {
	v := im.meta(r.outermost(), "promoted-max", "master-max")
	if v.text == "" {
		return 1, v
	}
	return im.number(v), v
}
