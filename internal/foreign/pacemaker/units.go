package pacemaker

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// A unit is a group in the making. A group runs or fails as a whole, and a colocation binds only one side. So
// colocated parts share a unit only if none of them loses anything by it (P4). Else a dependency joins their units.
type unit struct {
	parts []*resource
	group *v1.Group
}

func (u *unit) has(test func(*resource) bool) bool { return slices.ContainsFunc(u.parts, test) }

func (r *resource) isLeader() bool { return r.out.GetType() == state.LeaderType }

// makeUnits puts each part into a unit.
func (im *importer) makeUnits() {
	for round := 1; ; round++ {
		im.merge()
		again := false
		for _, u := range im.units {
			u.weigh()
			if u.part(u.stopped(), round) || u.part(where(u.parts, func(p *resource) bool { return p.weak }), round) {
				again = true
			}
		}
		if !again || round > len(im.parts) {
			return
		}
	}
}

func (im *importer) merge() {
	number, terms := map[*resource]int{}, map[*resource]string{}
	for i, p := range im.parts {
		number[p], p.unit = i, &unit{parts: []*resource{p}}
	}
	for _, p := range im.parts {
		terms[p] = p.terms(number)
	}
	for _, p := range im.parts {
		for _, l := range where(p.links, by(together)) {
			a, b := p.unit, l.on.unit
			twoLeaders := a.has((*resource).isLeader) && b.has((*resource).isLeader)
			if a == b || terms[p] != terms[l.on] || twoLeaders || p.many && !l.joinsCopies() {
				continue
			}
			b.parts = append(b.parts, a.parts...)
			for _, moved := range a.parts {
				moved.unit = b
			}
		}
	}
	im.units = nil
	for _, p := range im.parts {
		if !slices.Contains(im.units, p.unit) {
			im.units = append(im.units, p.unit)
			slices.SortFunc(p.unit.parts, func(a, b *resource) int { return cmp.Compare(number[a], number[b]) })
		}
	}
}

// joinsCopies: clones stay groups of their own, unless they need each other.
func (l *link) joinsCopies() bool {
	return l.of.outermost() == l.on.outermost() || slices.Contains(reach(by(together), l.on), l.of)
}

// terms are the conditions under which a part runs, as a text. Clones on its own node and checks of the network are
// none: they hold on all nodes but for a fault, and then the whole unit should move.
func (r *resource) terms(number map[*resource]int) string {
	local := reach(by(together), r)
	isLocal := setOf(local)
	var earlier []*resource
	var conditions []string
	parted := 0
	for _, p := range local {
		parted = max(parted, p.parted)
		ofClone := p.many != r.many
		for _, l := range p.links {
			switch {
			case isLocal[l.on] || l.is(afterSome) && l.sharesPrimary():
			case l.is(ordered|afterSome) && (!ofClone || !l.on.many):
				earlier = append(earlier, l.on)
			case l.is(apart) && !ofClone && !l.on.many && l.on.matters():
				conditions = append(conditions, fmt.Sprint("apart from ", number[l.on]))
			}
		}
		if !ofClone {
			conditions = append(conditions, p.tickets...)
		}
	}
	for _, p := range reach(by(needs), earlier...) {
		if p.matters() && !isLocal[p] {
			conditions = append(conditions, fmt.Sprint("after ", number[p]))
		}
	}
	slices.Sort(conditions)
	return fmt.Sprint(r.many, r.nodes, parted, slices.Compact(conditions))
}

func (l *link) sharesPrimary() bool {
	own := setOf(reach(by(colocated), l.of))
	return slices.ContainsFunc(reach(by(colocated), l.on), func(p *resource) bool { return own[p] && !p.many })
}

func inside(k kind) func(*link) bool {
	return func(l *link) bool { return l.is(k) && l.of.unit == l.on.unit }
}

// weigh finds the parts that have no influence on where the unit runs.
func (u *unit) weigh() {
	for _, p := range u.parts {
		p.weak = false
	}
	influences := func(l *link) bool { return l.is(with) && !l.on.weak }
	for again := true; again; {
		again = false
		for _, p := range u.parts {
			links := where(p.links, inside(colocated))
			if !p.weak && len(links) > 0 && !slices.ContainsFunc(links, influences) {
				p.weak, again = true, true
			}
		}
	}
	strong := where(u.parts, func(p *resource) bool { return !p.weak && p.keep })
	if len(strong) == 0 {
		strong = u.parts
	}
	for _, p := range reach(inside(needs), strong...) {
		p.weak = false
	}
}

// stopped are the disabled parts of a unit, and those in it that need them.
func (u *unit) stopped() []*resource {
	gone := setOf(where(u.parts, func(p *resource) bool { return p.disabled }))
	for again := true; again; {
		again = false
		for _, p := range u.parts {
			if !gone[p] && p.lacks(func(other *resource) bool { return gone[other] }) {
				gone[p], again = true, true
			}
		}
	}
	return where(u.parts, func(p *resource) bool { return gone[p] })
}

// part takes out parts that may be down while the unit runs, if they are tied to other units: a dependency tells only
// whether a whole group is online. It says whether it has.
func (u *unit) part(some []*resource, round int) bool {
	crosses := func(l *link) bool {
		return l.is(needs|afterSome|apart) && l.of.unit != l.on.unit && l.of.matters() && l.on.matters()
	}
	tied := slices.ContainsFunc(some, func(p *resource) bool {
		return slices.ContainsFunc(p.links, crosses) || slices.ContainsFunc(p.users, crosses)
	})
	if !tied || !u.has(func(p *resource) bool { return p.keep && !slices.Contains(some, p) }) {
		return false
	}
	for _, p := range some {
		p.parted = round
	}
	return true
}

// held is why the unit's group is frozen; empty: it is not. What runs with a frozen part is frozen too, so that no
// service starts half-way.
func (u *unit) held() string {
	near := func(l *link) bool {
		return l.is(together) && (!l.of.many && !l.on.many || l.of.outermost() == l.on.outermost() && l.of.led == nil)
	}
	for _, p := range slices.Concat(u.parts, reach(near, reachedBy(near, u.parts...)...)) {
		if p.held != "" {
			return p.held
		}
	}
	return ""
}

// main is the resource that a unit is named after: its leader, else the group or clone that begins in it, else what
// the others run with.
func (u *unit) main() *resource {
	if i := slices.IndexFunc(u.parts, (*resource).isLeader); i >= 0 {
		return u.parts[i]
	}
	named := func(p *resource) *resource {
		if top := p.outermost(); top.leaves()[0] == p {
			return top
		}
		return p
	}
	rank := func(p *resource) []int {
		class := 2
		if named(p) != p && (p.many || named(p).name == "group") {
			class = 0
		} else if p.matters() && p.led == nil {
			class = 1
		}
		return []int{class, len(reach(inside(colocated), p))}
	}
	return named(slices.MinFunc(u.parts, func(a, b *resource) int {
		return cmp.Or(slices.Compare(rank(a), rank(b)), cmp.Compare(a.id(), b.id()))
	}))
}
