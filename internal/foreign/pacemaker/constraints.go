package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// A relation is all that constraints say of two units. It becomes one dependency.
type relation struct {
	parent, child *unit
	from          *element
	// local and apart: on the same node, or never. rigidity: the child starts first.
	local, apart bool
	rigidity     v1.GroupDependency_Rigidity
}

func (im *importer) relate(parent, child *unit, from *element) *relation {
	key := [2]*unit{parent, child}
	if im.related[key] == nil {
		im.related[key] = &relation{parent: parent, child: child, from: from}
		im.relations = append(im.relations, im.related[key])
	}
	return im.related[key]
}

// maxPairs bounds the work for sets and tags, which multiply, and for rules.
const maxPairs = 2_000_000

func (im *importer) afford(e *element, pairs int) bool {
	if im.pairs += pairs; im.pairs > maxPairs && im.pairs-pairs <= maxPairs {
		im.Errors.Add(e.at, fmt.Sprintf("sets, tags and rules stand for more than %d constraints", maxPairs), "")
	}
	return im.pairs <= maxPairs
}

func constraint(e *element) string { return strings.TrimPrefix(e.name, "rsc_") + " " + e.id() }

// lost reports a constraint that is not kept. A severe finding freezes the resource's group (P2).
func (im *importer) lost(e *element, r *resource, what string, t foreign.Topic) {
	im.Report.Add(e.at, strings.TrimSpace(constraint(e)), what, t)
	if u := r.home(); t.Severity == foreign.Severe && u.held == "" {
		u.held = "its constraint " + e.id() + " is missing"
	}
}

// named finds the resources that a constraint names: one, or those of a tag or a template.
func (im *importer) named(e *element, id string) (found []*resource) {
	if r := im.resources[id]; r != nil {
		return []*resource{r}
	}
	ids, tagged := im.tags[id]
	for _, id := range ids {
		if r := im.resources[id]; r != nil {
			found = append(found, r)
		}
	}
	switch {
	case tagged || im.Lost:
	case id == "":
		im.Errors.Add(e.at, "this constraint does not name its resources", "")
	default:
		im.Errors.Add(e.at, "there is no resource "+id, similar(id, foreign.Keys(im.resources)))
	}
	return found
}

// A set is resources in a constraint, all with one role or action.
type set struct {
	members         []*resource
	word            string
	sequential, all bool
}

// sets of a constraint. One between two resources has a set for each, from these pairs of attributes.
func (im *importer) sets(e *element, word string, plain ...string) (sets []set) {
	for _, s := range e.all("resource_set") {
		s = im.resolve(s)
		next := set{word: s.attrs[word], sequential: im.truth(s.value("sequential"), true),
			all: im.truth(s.value("require-all"), true)}
		for _, ref := range s.all("resource_ref") {
			next.members = append(next.members, im.named(ref, ref.id())...)
		}
		sets = append(sets, next)
	}
	if len(sets) > 0 {
		return sets
	}
	for pair := range slices.Chunk(plain, 2) {
		sets = append(sets, set{members: im.named(e, e.attrs[pair[0]]), word: e.attrs[pair[1]], all: true})
	}
	return sets
}

// between calls do for each resource of a with each of b.
func (im *importer) between(e *element, a, b set, do func(a, b *resource)) {
	if !im.afford(e, len(a.members)*len(b.members)) {
		return
	}
	for _, x := range a.members {
		for _, y := range b.members {
			do(x.inRole(a.word), y.inRole(b.word))
		}
	}
}

func (s set) part(from, to int) set { return set{members: s.members[from:to], word: s.word, all: true} }

// colocations merges the units that must share a node, and then relates the others.
func (im *importer) colocations() {
	for _, merging := range []bool{true, false} {
		for _, e := range im.cfg.section("constraints").all("rsc_colocation") {
			score := im.score(e.value("score"))
			sets := im.sets(e, "role", "rsc", "rsc-role", "with-rsc", "with-rsc-role")
			for i, s := range sets {
				do := func(with set) func(r, other *resource) {
					return func(r, other *resource) { im.colocate(e, score, r, other, s.word+" "+with.word, merging) }
				}
				// In a set, each goes with the one before it. Sets go with the one after them.
				for j := 1; j < len(s.members) && s.sequential; j++ {
					first := j - 1
					if score < 0 {
						first = 0
					}
					im.between(e, s.part(j, j+1), s.part(first, j), do(s))
				}
				if i+1 < len(sets) {
					im.between(e, s, sets[i+1], do(sets[i+1]))
				}
			}
		}
	}
	// Merges have moved units that relations name.
	old := im.relations
	im.relations, im.related = nil, map[[2]*unit]*relation{}
	for _, r := range old {
		now := im.relate(r.parent.tops[0].home(), r.child.tops[0].home(), r.from)
		now.local, now.apart = now.local || r.local, now.apart || r.apart
	}
}

func (im *importer) colocate(e *element, score int, r, with *resource, roles string, merging bool) {
	a, b, what := r.home(), with.home(), r.id()+" with "+with.id()
	roles = strings.ToLower(roles)
	special := cmp.Or(e.attrs["node-attribute"], "#uname") != "#uname" || strings.Contains(roles, "slave") ||
		strings.Contains(roles, "unpromoted") || strings.Contains(roles, "stopped")
	single := a.clone == nil && b.clone == nil && (a.led == nil || b.led == nil)
	switch {
	case merging && score == infinity && !special && single && a != b:
		b.tops, b.led, b.held, a.merged = append(b.tops, a.tops...), cmp.Or(b.led, a.led), cmp.Or(b.held, a.held), b
	case merging || score == 0 || a == b && score > 0:
	case score != infinity && score != -infinity:
		im.lost(e, r, fmt.Sprintf("%s, score %d", what, score), advisoryColocation)
	case special || a == b:
		im.lost(e, r, what, otherColocation)
	case score > 0:
		im.relate(a, b, e).local = true
	default:
		im.relate(a, b, e).apart = true
	}
}

func (im *importer) orders() {
	for _, e := range im.cfg.section("constraints").all("rsc_order") {
		kind := strings.ToLower(cmp.Or(e.attrs["kind"], "mandatory"))
		if score := e.value("score"); e.attrs["kind"] == "" && score.text != "" && im.score(score) <= 0 {
			kind = "optional"
		}
		if !slices.Contains([]string{"mandatory", "optional", "serialize"}, kind) {
			im.Errors.Add(e.at, fmt.Sprintf("%q is no kind of order", kind), "write Mandatory, Optional or Serialize")
		}
		e.attrs["then-action"] = cmp.Or(e.attrs["then-action"], e.attrs["first-action"])
		sets := im.sets(e, "action", "first", "first-action", "then", "then-action")
		for i, s := range sets {
			for j := 1; j < len(s.members) && s.sequential; j++ {
				im.order(e, kind, s.part(j-1, j), s.part(j, j+1))
			}
			if i+1 < len(sets) {
				im.order(e, kind, s, sets[i+1])
			}
		}
	}
}

// order lets one set start after another.
func (im *importer) order(e *element, kind string, first, then set) {
	stops := func(s set) bool { return strings.EqualFold(s.word, "stop") || strings.EqualFold(s.word, "demote") }
	symmetrical := im.truth(e.value("symmetrical"), true)
	if kind == "serialize" || stops(first) != stops(then) || stops(first) && !symmetrical {
		im.between(e, first, then, func(a, b *resource) { im.lost(e, b, a.id()+" then "+b.id(), otherOrder) })
		return
	}
	if stops(first) { // what stops first starts last
		first, then = then, first
	}
	if !first.all && len(first.members) > 1 && im.atLeastOne(first, then) {
		return
	}
	im.between(e, first, then, func(a, b *resource) {
		what := a.id() + " then " + b.id()
		if !first.all && len(first.members) > 1 {
			im.lost(e, b, what, allInsteadOfOne)
		}
		if a.home() == b.home() {
			for _, parent := range im.ends(b, 0) {
				for _, child := range im.ends(a, -1) {
					foreign.Require(parent.out, child.out.Name)
				}
			}
			return
		}
		rel := im.relate(b.home(), a.home(), e)
		if kind == "mandatory" && symmetrical {
			rel.rigidity = v1.GroupDependency_FIRM
		} else if rel.rigidity = max(rel.rigidity, v1.GroupDependency_SOFT); kind == "optional" {
			im.lost(e, b, what, optionalOrder)
		}
	})
}

// ends are the primitives with which a resource begins (0) or ends (-1) to start.
func (im *importer) ends(r *resource, end int) []*resource {
	all := r.leaves()
	if len(all) < 2 || !im.truth(all[0].parent.meta["ordered"], true) {
		return all
	}
	return []*resource{all[(len(all)+end)%len(all)]}
}

// atLeastOne keeps require-all=false, which is possible inside one group.
func (im *importer) atLeastOne(first, then set) bool {
	var names []string
	u := first.members[0].inRole(first.word).home()
	for _, r := range first.members {
		last := im.ends(r.inRole(first.word), -1)
		if len(last) != 1 || last[0].home() != u {
			return false
		}
		names = append(names, last[0].out.Name)
	}
	if slices.ContainsFunc(then.members, func(r *resource) bool { return r.inRole(then.word).home() != u }) {
		return false
	}
	for _, r := range then.members {
		for _, parent := range im.ends(r.inRole(then.word), 0) {
			parent.out.RequiresAtLeast = append(parent.out.RequiresAtLeast,
				&v1.AtLeast{Of: slices.Clone(names), Count: 1})
		}
	}
	return true
}

func (im *importer) tickets() {
	var needs []ticketNeed
	for _, e := range im.cfg.section("constraints").children {
		switch e.name {
		case "rsc_ticket":
			needs = append(needs, im.ticketNeeds(e)...)
		case "rsc_location", "rsc_colocation", "rsc_order":
			if len(e.all("lifetime")) > 0 {
				im.Report.Add(e.at, constraint(e), "", lifetime)
			}
		case "broken":
		default:
			im.Errors.Add(e.at, "<"+e.name+"> is no constraint",
				similar(e.name, []string{"rsc_location", "rsc_colocation", "rsc_order", "rsc_ticket"}))
		}
	}
	im.globalGroups(needs)
}
