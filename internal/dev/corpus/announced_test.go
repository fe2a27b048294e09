package corpus

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// A warning announces a difference only if it is about placement, and concerns
//
//   - that resource, or one that a chain of groups, clones, colocations and orders ties it to; or
//   - a setting of the whole cluster; or
//   - a remote node, if Pacemaker has put the resource there.

// aboutPlacement are the beginnings of the warnings that announce a difference. No other finding excuses one.
var aboutPlacement = []string{
	"A fault of this group may leave it down",
	"This group may have no other node to go to",
	"The whole group now needs this parallel group",
	"The colocation now binds the other group",
	"The score is left out",
	"The health of nodes is left out",
	"The group does not list the nodes of the clone",
	"The group may use any of its nodes while",
	"These resources now always run together",
	"These values are left out, because a rule decides",
	"The clone runs only on its first nodes",
	"The later resources now wait for all",
	"One instance is enough for what depends",
	"When room is short",
	"The remote node is left out",
	"The guest is no longer a node",
	"The constraint names no member of the cluster",
	"The rule is left out",
	"This leftover of a move",
	"The group is disabled on this node",
	"The preference for the promoted role",
	"The resource is only monitored",
	"The resource is not critical",
	"The group is frozen",
	"The central services fail over",
	"The avoided group follows its systemList",
	"The clone now starts before the address",
}

// ties say which resources are tied together: those have the same root.
type ties map[string]string

func (t ties) root(id string) string {
	for t[id] != "" {
		id = t[id]
	}
	return id
}

func (t ties) join(ids []string) {
	for _, id := range ids {
		if a, b := t.root(id), t.root(ids[0]); a != b {
			t[a] = b
		}
	}
}

var resourceTags = []string{"primitive", "group", "clone", "master", "bundle"}

// named are the resources that an element of the CIB is or names.
func (c *comparison) named(e *tag) (ids []string) {
	for _, inner := range e.all() {
		names := []string{inner.get("rsc"), inner.get("with-rsc"), inner.get("first"), inner.get("then")}
		switch kind := inner.XMLName.Local; {
		case kind == "resource_ref" || slices.Contains(resourceTags, kind):
			names = append(names, inner.get("id"))
		case kind == "nvpair" && inner.get("name") == "container":
			names = append(names, inner.get("value"))
		}
		for _, name := range names {
			ids = append(ids, c.standsFor(name)...)
		}
	}
	return ids
}

// standsFor resolves a tag or a template.
func (c *comparison) standsFor(name string) (ids []string) {
	if c.meanings == nil {
		c.meanings = map[string][]string{}
		for _, r := range c.conf.all(resourceTags...) {
			c.meanings[r.get("id")] = []string{r.get("id")}
			if template := r.get("template"); template != "" {
				c.meanings[template] = append(c.meanings[template], r.get("id"))
			}
		}
		for _, t := range c.conf.all("tag") {
			for _, ref := range t.Children {
				c.meanings[t.get("id")] = append(c.meanings[t.get("id")], c.meanings[ref.get("id")]...)
			}
		}
	}
	return c.meanings[name]
}

func (c *comparison) ties() ties {
	t := ties{}
	for _, e := range slices.Concat(c.conf.section("resources").Children, c.conf.all("rsc_colocation", "rsc_order")) {
		t.join(c.named(e))
	}
	return t
}

// subjects are the resources that a finding names: by themselves, by a constraint, or by their new group.
func (c *comparison) subjects(f foreign.Finding) (ids []string) {
	kind, id := f.Object[:strings.LastIndex(f.Object, " ")+1], f.Object[strings.LastIndex(f.Object, " ")+1:]
	switch kind {
	case "colocation ", "order ", "location ":
		for _, e := range c.conf.all("rsc_" + strings.TrimSpace(kind)) {
			if e.get("id") == id {
				ids = append(ids, c.named(e)...)
			}
		}
		first, _, _ := strings.Cut(f.What, " ") // what a pattern has matched
		return append(ids, c.standsFor(first)...)
	case "group ":
		for _, g := range c.result.Config.Groups {
			for _, r := range g.Resources {
				if g.Name == id {
					ids = append(ids, c.standsFor(r.Name)...)
				}
			}
		}
	case "node ":
		return nil
	}
	return append(ids, c.standsFor(id)...)
}

var clusterWide = []string{"cluster", "property", "resource defaults", "operation defaults"}

// announcements returns a function that finds the warning which tells of a difference; empty: none does.
func (c *comparison) announcements() func(difference) string {
	t, byRoot, everywhere, remote := c.ties(), map[string]string{}, "", ""
	for _, f := range c.result.Report.Findings {
		i := slices.IndexFunc(aboutPlacement, func(start string) bool { return strings.HasPrefix(f.Effect, start) })
		if i < 0 || f.Severity < foreign.Warning {
			continue
		}
		warning := aboutPlacement[i]
		for _, id := range c.subjects(f) {
			byRoot[t.root(id)] = cmp.Or(byRoot[t.root(id)], warning)
		}
		if slices.Contains(clusterWide, f.Object) {
			everywhere = warning
		}
		if strings.HasPrefix(warning, "The remote node") || strings.HasPrefix(warning, "The guest") {
			remote = warning
		}
	}
	isRemote := func(node string) bool {
		return !slices.ContainsFunc(members(c.conf), func(n *tag) bool { return n.get("uname") == node })
	}
	return func(d difference) string {
		if remote != "" && slices.ContainsFunc(d.theirs, isRemote) {
			return remote
		}
		return cmp.Or(byRoot[t.root(d.resource)], everywhere)
	}
}

func TestWarningsExcuseOnlyWhatTheyConcern(t *testing.T) {
	c, err := importCIB([]byte(`<cib><configuration><nodes><node id="1" uname="a"/><node id="2" uname="b"/></nodes>
		<resources><primitive id="warned" class="lsb" type="x"/><primitive id="tied" class="lsb" type="x"/>
		<primitive id="other" class="lsb" type="x"/></resources><constraints>
		<rsc_location id="cli-ban-warned" rsc="warned" node="a" score="-INFINITY"/>
		<rsc_order id="later" first="warned" then="tied"/></constraints></configuration></cib>`))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"warned": true, "tied": true, "other": false} {
		if got := c.announcements()(difference{resource: name}); (got != "") != want {
			t.Errorf("a difference of %s is excused by %q", name, got)
		}
	}
}
