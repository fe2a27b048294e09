package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// maxPairs bounds the work for sets and tags, which multiply, and for rules.
const maxPairs = 2_000_000

func (im *importer) afford(e *element, pairs int) bool {
	if im.pairs += pairs; im.pairs > maxPairs && im.pairs-pairs <= maxPairs {
		im.Errors.Add(e.at, fmt.Sprintf("sets, tags and rules stand for more than %d constraints", maxPairs), "")
	}
	return im.pairs <= maxPairs
}

func constraint(e *element) string {
	return strings.TrimSpace(strings.TrimPrefix(e.name, "rsc_") + " " + e.id())
}

// lost reports a constraint that is not kept. A severe finding freezes the resource's groups (P2).
func (im *importer) lost(e *element, r *resource, what string, t foreign.Topic) {
	im.Report.Add(e.at, constraint(e), what, t)
	if t.Severity == foreign.Severe {
		r.hold(missing(e))
	}
}

func missing(e *element) string { return "its constraint " + e.id() + " is missing" }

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
	*element
	members         []*resource
	word            string
	sequential, all bool
}

// sets of a constraint. One between two resources has a set for each, from these pairs of attributes.
func (im *importer) sets(e *element, word string, plain ...string) (sets []set) {
	for _, s := range e.all("resource_set") {
		s = im.resolve(s)
		next := set{element: s, word: s.attrs[word], sequential: im.truth(s.value("sequential"), true),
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
		sets = append(sets, set{element: newElement(e.at, "resource_set"), members: im.named(e, e.attrs[pair[0]]),
			word: e.attrs[pair[1]], all: true})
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
			do(x, y)
		}
	}
}

func (s set) part(from, to int) set {
	return set{element: s.element, members: s.members[from:to], word: s.word, all: true}
}

// The two ends of a group, or of a sequential set.
const (
	head = 0
	tail = -1
)

// end is what stands for a set beside another one.
func (s set) end(end int) set {
	if n := len(s.members); s.sequential && n > 0 {
		return s.part((n+end)%n, (n+end)%n+1)
	}
	return s
}

// ends are the parts that stand for a resource in a constraint: one end of a group that is chained in that way, else
// all.
func (im *importer) ends(r *resource, word, how string, end int) []*resource {
	all := r.inRole(word)
	if n := len(all); n > 1 && im.chained(r.leaves()[0].parent, how) {
		return all[(n+end)%n:][:1]
	}
	return all
}

func (im *importer) linkAll(e *element, parts []*resource, k kind, others []*resource) {
	for _, p := range parts {
		for _, other := range others {
			im.link(e, p, k, other)
		}
	}
}

func (im *importer) colocations() {
	for _, e := range im.cfg.section("constraints").all("rsc_colocation") {
		score := im.score(e.value("score"))
		sets := im.sets(e, "role", "rsc", "rsc-role", "with-rsc", "with-rsc-role")
		for i, s := range sets {
			im.colocateWithin(e, s, im.score(value{s.at, cmp.Or(s.attrs["score"], e.attrs["score"])}))
			if i+1 < len(sets) { // sets go with the one after them
				im.colocate(e, score, s.end(head), sets[i+1].end(tail))
			}
		}
	}
}

// colocateWithin lets each member of a set go with the one before it, or avoid all before it.
func (im *importer) colocateWithin(e *element, s set, score int) {
	for j := 1; j < len(s.members) && s.sequential; j++ {
		switch {
		case score < 0:
			im.colocate(e, score, s.part(j, j+1), s.part(0, j))
		case cmp.Or(s.attrs["ordering"], "group") == "group":
			im.colocate(e, score, s.part(j, j+1), s.part(j-1, j))
		default:
			im.colocate(e, score, s.part(j-1, j), s.part(j, j+1))
		}
	}
}

// colocation is the kind of a mandatory one. Unless it says so itself, only a critical resource has influence.
func (im *importer) colocation(r *resource, influence value) kind {
	if im.truth(influence, im.truth(im.meta(r, "critical"), true)) {
		return with
	}
	return beside
}

func (im *importer) colocate(e *element, score int, dependents, primaries set) {
	im.between(e, dependents, primaries, func(r, primary *resource) {
		parts, what := im.ends(r, dependents.word, "collocated", head), r.id()+" with "+primary.id()
		first := im.ends(primary, primaries.word, "collocated", head)
		last := im.ends(primary, primaries.word, "collocated", tail)
		ofFollower := unpromoted(dependents.word) && (len(r.parts()) > len(r.leaves()) || r.hasNoFollowers())
		withFollower := unpromoted(primaries.word) && len(primary.parts()) > len(primary.leaves())
		special := cmp.Or(e.attrs["node-attribute"], "#uname") != "#uname" || ofFollower ||
			unpromoted(primaries.word) && primary.hasNoFollowers() ||
			strings.EqualFold(dependents.word, "stopped") || strings.EqualFold(primaries.word, "stopped")
		switch {
		case score == 0 || r == primary && score > 0 && !special:
		case score != infinity && score != -infinity:
			im.advice = append(im.advice, advice{e, parts, first, fmt.Sprintf("%s, score %d", what, score),
				advisoryColocation})
			if score > 0 && !special && !withFollower {
				im.linkAll(e, parts, prefers, first)
			}
		case special || r == primary || withFollower && score < 0:
			im.lost(e, r, what, otherColocation)
		case score < 0:
			im.linkAll(e, parts, apart, first)
		default:
			im.linkAll(e, parts, im.colocation(r, e.value("influence")), last)
			if withFollower {
				im.linkAll(e, parts, apart, im.ends(primary, "promoted", "collocated", head))
			}
		}
	})
}

// An advice is a constraint that is not mandatory, and is not kept. It is reported once the groups are known.
type advice struct {
	from          *element
	parts, others []*resource
	what          string
	topic         foreign.Topic
}

func (im *importer) reportAdvice() {
	for _, a := range im.advice {
		if len(a.parts) == 0 || len(a.others) == 0 || !isHandover(a.parts[0].unit, a.others[0].unit) {
			im.Report.Add(a.from.at, constraint(a.from), a.what, a.topic)
		}
	}
}

func (im *importer) orders() {
	for _, e := range im.cfg.section("constraints").all("rsc_order") {
		kind := im.orderKind(e, "mandatory")
		e.attrs["then-action"] = cmp.Or(e.attrs["then-action"], e.attrs["first-action"])
		sets := im.sets(e, "action", "first", "first-action", "then", "then-action")
		for i, s := range sets {
			for j := 1; j < len(s.members) && s.sequential; j++ {
				im.order(e, im.orderKind(s.element, kind), s.part(j-1, j), s.part(j, j+1))
			}
			if i+1 < len(sets) && s.all {
				im.order(e, kind, s.end(tail), sets[i+1].end(head))
			} else if i+1 < len(sets) {
				im.order(e, kind, s, sets[i+1])
			}
		}
	}
}

// orderKind is that of a constraint, or of one of its sets.
func (im *importer) orderKind(e *element, otherwise string) string {
	kind := strings.ToLower(e.attrs["kind"])
	switch score := e.value("score"); {
	case kind == "" && score.text == "":
		return otherwise
	case kind == "" && im.score(score) == 0:
		return "optional"
	case kind == "":
		return "mandatory"
	case !slices.Contains([]string{"mandatory", "optional", "serialize"}, kind):
		im.Errors.Add(e.at, fmt.Sprintf("%q is no kind of order", kind), "write Mandatory, Optional or Serialize")
	}
	return kind
}

// order lets one set start after another.
func (im *importer) order(e *element, how string, first, then set) {
	stops := func(s set) bool { return strings.EqualFold(s.word, "stop") || strings.EqualFold(s.word, "demote") }
	symmetrical := im.truth(e.value("symmetrical"), true)
	if how == "serialize" || stops(first) != stops(then) || stops(first) && !symmetrical {
		im.between(e, first, then, func(a, b *resource) {
			if strings.EqualFold(first.word, "demote") && stops(then) && im.outlastsDemotion(e, a, b) {
				return
			}
			im.advice = append(im.advice, advice{e, b.leaves(), a.leaves(), a.id() + " then " + b.id(), otherOrder})
		})
		return
	}
	if stops(first) { // what stops first starts last, but may also start alone
		if first, then = then, first; how != "optional" {
			im.Report.Add(e.at, constraint(e), "", stopOrder)
		}
		how = "optional"
	}
	k := after
	switch {
	case how == "optional":
		k = afterIfBoth
	case !first.all && len(first.members) > 1:
		k = afterSome
	case !symmetrical:
		k = afterOnce
	}
	im.between(e, first, then, func(a, b *resource) {
		im.linkAll(e, im.ends(b, then.word, "ordered", head), k, im.ends(a, first.word, "ordered", tail))
	})
}

// otherConstraints reads tickets, and reports what is no constraint.
func (im *importer) otherConstraints() {
	for _, e := range im.cfg.section("constraints").children {
		switch e.name {
		case "rsc_ticket":
			im.ticket(e)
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
}
