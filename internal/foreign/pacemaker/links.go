package pacemaker

import (
	"cmp"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A placement is what the configuration says of where and when a part runs, and what follows from that.
type placement struct {
	// many: it runs on several nodes, and at most on so many.
	many bool
	most value
	// links to other parts, and those of others to this one.
	links, users []*link
	// scores of nodes, and the nodes that it has been allowed in a cluster that is not symmetric.
	scores  map[string]int
	allowed map[string]bool
	// exclusive says that it runs only on the probed nodes.
	exclusive bool
	probed    []string
	// moved says that a move by hand has left its scores; banned are nodes that it has ruled out.
	moved  bool
	banned []string
	// checks are resources that stand for rules about the network, and monitors are the agents that fed those rules.
	checks   []*v1.Resource
	monitors []*resource
	// tickets that it needs, and whether they make its group a global one.
	tickets []string
	global  bool
	// held is why its group is frozen.
	held string

	// nodes on which it can run with all that it needs beside it.
	nodes []string
	// disabled by its own attributes. down: it is that, has no node, or needs a part that is down.
	disabled, down bool
	// weak: its fault moves nothing else.
	weak bool
	// parted is the round in which it has had to leave the unit of what it runs with; 0: it has not.
	parted int
	unit   *unit
}

// A link is one constraint between two parts. Colocations and orders have a direction: of needs on, and on needs
// nothing.
type link struct {
	from   *element
	of, on *resource
	kind   kind
}

// A kind of link is one bit, so that a kind is also a set of them.
type kind uint

const (
	// with: on the same node. Its preferences and faults count for the other one's place.
	with kind = 1 << iota
	// beside: the same without that influence.
	beside
	// implied: on the same node, as follows from an order.
	implied
	// apart: never on the same node. It gives way.
	apart
	// after: it starts later, and stops first.
	after
	// afterOnce: it starts later, and then goes on by itself.
	afterOnce
	// afterSome: it starts after one of those that the same constraint links it to.
	afterSome
	// afterIfBoth: it starts later if both start.
	afterIfBoth
	// prefers the other one's node.
	prefers
	// yields its node once the other one is online there, if it has another.
	yields
	// outlasts: it stops after the other one's demotion.
	outlasts

	colocated = with | beside
	together  = colocated | implied
	ordered   = after | afterOnce
	needs     = together | ordered
)

func (im *importer) link(from *element, of *resource, k kind, on *resource) {
	key := link{of: of, on: on, kind: k}
	if k == afterSome {
		key.from = from
	}
	if of == on || im.linked[key] {
		return
	}
	im.linked[key] = true
	l := &link{from: from, of: of, on: on, kind: k}
	of.links, on.users = append(of.links, l), append(on.users, l)
}

func (l *link) is(k kind) bool { return l.kind&k != 0 }

// reach returns parts, and all to which they have a path of links that follow accepts. Nearer ones come first.
func reach(follow func(*link) bool, parts ...*resource) []*resource {
	all, seen := slices.Clone(parts), setOf(parts)
	for i := 0; i < len(all); i++ {
		for _, l := range all[i].links {
			if !seen[l.on] && follow(l) {
				seen[l.on], all = true, append(all, l.on)
			}
		}
	}
	return all
}

// reachedBy is reach against the direction of the links.
func reachedBy(follow func(*link) bool, parts ...*resource) []*resource {
	all, seen := slices.Clone(parts), setOf(parts)
	for i := 0; i < len(all); i++ {
		for _, l := range all[i].users {
			if !seen[l.of] && follow(l) {
				seen[l.of], all = true, append(all, l.of)
			}
		}
	}
	return all
}

func by(k kind) func(*link) bool { return func(l *link) bool { return l.is(k) } }

func setOf(parts []*resource) map[*resource]bool {
	set := make(map[*resource]bool, len(parts))
	for _, p := range parts {
		set[p] = true
	}
	return set
}

// where returns those of a list that pass a test.
func where[T any](list []T, test func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(e T) bool { return !test(e) })
}

// matters: the part will be in a group, or its absence freezes one.
func (r *resource) matters() bool { return r.keep || r.held != "" }

// singles finds the clones that have one instance: by their limit, or since they run with something that has one.
// They fail over as a primitive does. A promotable one stays parallel, as its leader needs that.
func (im *importer) singles() {
	for again := true; again; {
		again = false
		for _, p := range im.parts {
			bound := slices.ContainsFunc(p.links, func(l *link) bool { return l.is(colocated) && !l.on.many })
			if p.many && p.leader == nil && p.led == nil && (bound || p.most.text == "1") {
				p.many, again = false, true
				im.report(p.outermost(), value{}, "", singleInstance)
			}
		}
	}
}

// freeClonesOfAddresses takes out the order of a clone after an address that runs with one of its copies. The address
// must depend on the clone, and the other copies have always run without it.
func (im *importer) freeClonesOfAddresses() {
	for _, p := range im.parts {
		for _, l := range where(p.links, by(ordered)) {
			if !p.many || l.on.many || equals[l.on.agent()].to != "IP" || !l.on.runsWith(p) {
				continue
			}
			other := func(other *link) bool { return other != l }
			p.links, l.on.users = where(p.links, other), where(l.on.users, other)
			im.lost(l.from, p, l.on.id()+" then "+p.id(), addressAfterClone)
		}
	}
}

// imply finds the orders whose two sides can only be on the same node: the later one is then bound to the nodes of
// the earlier one.
func (im *importer) imply() {
	for _, p := range im.parts {
		primaries := setOf(reach(by(colocated), p))
		shared := func(other *resource) bool { return primaries[other] && other.many == p.many }
		for _, l := range where(p.links, by(ordered)) {
			// A number of copies may be anywhere.
			counted := isFalse(l.from.attrs["require-all"]) || cmp.Or(im.meta(l.on, "clone-min").text, "0") != "0"
			interleaved := p.many && !counted && im.truth(im.meta(p, "interleave"), false)
			if l.on.many == p.many && (interleaved || slices.ContainsFunc(reach(by(colocated), l.on), shared)) {
				im.link(l.from, p, implied, l.on)
			}
		}
	}
}
