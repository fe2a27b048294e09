package recipe

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// unknownValue stands for the output of a check, which nobody has kept. No parameter can contain it.
const unknownValue = "\x00"

// A Revision is a main group with other values.
type Revision struct {
	Group  *v1.Group
	Values Values
	// Restarts: an attribute has changed, or the data must be fitted.
	Restarts bool
}

// Revise gives a service other values, or other nodes. It expands the recipe with the old and the new ones, and carries
// only their difference into the group. So what was changed by hand stays, or is an error if the two collide.
func Revise(r *v1.Recipe, cfg *v1.Configuration, main *v1.Group, values Values, nodes []string) (*Revision, error) {
	g := proto.CloneOf(main)
	g.SystemList = nodes
	g.Service.Parameters = map[string]string{}
	maps.Copy(g.Service.Parameters, main.GetService().GetParameters())
	maps.Copy(g.Service.Parameters, values)
	before, after := Reread(r, main, cfg.GetNodes()), Reread(r, g, cfg.GetNodes())
	if len(after.Problems) > 0 {
		return nil, errors.New(strings.Join(after.Problems, "; "))
	}
	if !slices.Equal(before.Ports(), after.Ports()) {
		after.NameSocket(cfg.GetGroups())
	}
	rev := &Revision{Group: g, Values: after.Values}
	for _, name := range slices.Sorted(maps.Keys(after.Values)) {
		if before.Values[name] == after.Values[name] {
			continue
		}
		if isFixed(r, name) {
			return nil, fmt.Errorf("%s was made with %s=%q, and the recipe %s can't change that", g.Name, name,
				before.Values[name], r.GetName())
		}
		rev.Restarts = rev.Restarts || Uses(r.GetReconfigure(), name)
	}
	if err := rev.carryOver(before.blindGroups(), after.blindGroups()); err != nil {
		return nil, err
	}
	g.Service = revisedOrigin(main.GetService(), before, after)
	return rev, nil
}

func revisedOrigin(was *v1.ServiceOrigin, before, after *Order) *v1.ServiceOrigin {
	origin := after.Origin()
	origin.GrowLimit = was.GetGrowLimit()
	if from := was.GetParameters()["from"]; from != "" {
		origin.Parameters["from"] = from
	}
	// Other ports than the recipe's come from --no-firewall, or from a person.
	if !slices.Equal(was.GetClientPorts(), before.ClientPorts) || !slices.Equal(was.GetPeerPorts(), before.PeerPorts) {
		origin.ClientPorts, origin.PeerPorts = was.GetClientPorts(), was.GetPeerPorts()
	}
	return origin
}

// blindGroups are the order's groups as far as they are known without asking a node.
func (o *Order) blindGroups() []*v1.Group {
	blind := *o
	blind.Values, blind.Nodes = maps.Clone(o.Values), []string{unknownValue}
	blind.Values[CFSGroup], blind.Values[CFSVolume] = unknownValue, unknownValue
	for _, check := range o.Recipe.GetChecks() {
		blind.Values[check.GetName()] = unknownValue
	}
	groups := blind.Groups(map[string]string{unknownValue: unknownValue}, unknownValue)
	for _, g := range groups {
		g.Service = nil
	}
	return groups
}

func (rev *Revision) carryOver(before, after []*v1.Group) error {
	for i, was := range before {
		if proto.Equal(was, after[i]) {
			continue
		}
		if was.GetName() != rev.Group.GetName() || !proto.Equal(withoutAttributes(was), withoutAttributes(after[i])) {
			return fmt.Errorf("that would rebuild the group %s: change it with holdfast export and holdfast apply",
				was.GetName())
		}
		for j, r := range was.GetResources() {
			if err := rev.carryAttributes(r, after[i].GetResources()[j]); err != nil {
				return err
			}
		}
	}
	return nil
}

func withoutAttributes(g *v1.Group) *v1.Group {
	g = proto.CloneOf(g)
	for _, r := range g.GetResources() {
		r.Attributes = nil
	}
	return g
}

func (rev *Revision) carryAttributes(before, after *v1.Resource) error {
	r := resourceNamed(rev.Group, before.GetName())
	for _, key := range attributesOf(before, after) {
		was, wanted, is := before.GetAttributes()[key], after.GetAttributes()[key], r.GetAttributes()[key]
		if was == wanted {
			continue
		}
		rev.Restarts = true
		switch {
		case r == nil:
			return fmt.Errorf("this would change the recipe's resource %s, which the group lacks: add it with "+
				"holdfast export and holdfast apply first", before.GetName())
		case strings.Contains(was+wanted, unknownValue):
			return fmt.Errorf("%s of %s rests on a check of the recipe: change it with holdfast apply", key, r.Name)
		case differsByNode(r, key):
			return fmt.Errorf("%s of %s was set by hand for single nodes: remove that first", key, r.Name)
		case is == wanted:
		case is == was && wanted == "":
			delete(r.Attributes, key)
		case is == was:
			setAttribute(r, key, wanted)
		case was != "" && strings.HasPrefix(is, was+" "): // a person has added options
			setAttribute(r, key, strings.TrimSpace(wanted+is[len(was):]))
		default:
			return fmt.Errorf("%s of %s was changed by hand or in the recipe, and this would undo that: "+
				"set it to %q with holdfast apply first", key, r.Name, cmp.Or(was, wanted))
		}
	}
	return nil
}

func resourceNamed(g *v1.Group, name string) *v1.Resource {
	for _, r := range g.GetResources() {
		if r.GetName() == name {
			return r
		}
	}
	return nil
}

func attributesOf(resources ...*v1.Resource) (keys []string) {
	for _, r := range resources {
		keys = slices.AppendSeq(keys, maps.Keys(r.GetAttributes()))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func setAttribute(r *v1.Resource, key, value string) {
	if r.Attributes == nil {
		r.Attributes = map[string]string{}
	}
	r.Attributes[key] = value
}

func differsByNode(r *v1.Resource, key string) bool {
	for _, own := range r.GetNodeAttributes() {
		if _, has := own.GetValues()[key]; has {
			return true
		}
	}
	return false
}

// SetCard gives a node of a service its network card.
func SetCard(main *v1.Group, node, device string) {
	card := resourceNamed(main, main.GetName()+"-card")
	own := card.GetNodeAttributes()[node]
	switch {
	case card == nil || device == "":
	case len(own.GetValues()) > 0:
		own.Values["Device"] = device
	case card.GetAttributes()["Device"] != device:
		proto.Merge(card, &v1.Resource{NodeAttributes: map[string]*v1.Values{
			node: {Values: map[string]string{"Device": device}},
		}})
	}
}

// ChangedByHand names the resources and attributes of a main group that are not as its recipe would make them.
func ChangedByHand(r *v1.Recipe, main *v1.Group, nodes []*v1.Node) (all []string) {
	groups := Reread(r, main, nodes).blindGroups()
	i := slices.IndexFunc(groups, func(g *v1.Group) bool { return g.GetName() == main.GetName() })
	if i < 0 {
		return nil
	}
	for _, is := range main.GetResources() {
		if is.GetName() == RoleOf(main.GetName()) {
			continue
		}
		made := resourceNamed(groups[i], is.GetName())
		if made == nil {
			all = append(all, "the resource "+is.GetName())
			continue
		}
		for _, key := range attributesOf(made, is) {
			if was := made.GetAttributes()[key]; was != is.GetAttributes()[key] &&
				!strings.Contains(was, unknownValue) {
				all = append(all, key+" of "+is.GetName())
			}
		}
	}
	return all
}
