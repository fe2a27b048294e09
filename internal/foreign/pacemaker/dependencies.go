package pacemaker

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// A relation is all that links say of two units. It becomes at most one dependency.
type relation struct {
	parent, child *unit
	from          *element
	kind          kind
}

func (r *relation) is(k kind) bool { return r != nil && r.kind&k != 0 }

// binds are the kinds that may form no cycle.
const binds = needs | apart | afterIfBoth | yields

func (im *importer) relate(parent, child *unit, from *element, k kind) {
	key := [2]*unit{parent, child}
	if im.related[key] == nil {
		im.related[key] = &relation{parent: parent, child: child, from: from}
		im.relations = append(im.relations, im.related[key])
		im.children[parent] = append(im.children[parent], im.related[key])
	}
	im.related[key].kind |= k
}

// comesAfter says whether a chain of relations leads from one unit to another.
func (im *importer) comesAfter(u, other *unit, k kind, seen map[*unit]bool) bool {
	if u == other || seen[u] {
		return u == other
	}
	seen[u] = true
	return slices.ContainsFunc(im.children[u], func(r *relation) bool {
		return r.is(k) && im.comesAfter(r.child, other, k, seen)
	})
}

// dependencies joins the groups. Holdfast's dependencies also order the starts, so they can form no cycle. Orders come
// first, and what would close a cycle after them is turned round.
func (im *importer) dependencies() {
	var links []link
	for _, p := range im.parts {
		if p.unit.group != nil {
			links = append(links, im.outward(p, p, 0, map[link]bool{})...)
		}
	}
	for _, k := range []kind{ordered, together, apart, yields, afterIfBoth, prefers} {
		for _, l := range links {
			if l.is(k) {
				im.join(l)
			}
		}
	}
	for _, r := range im.relations {
		im.dependency(r)
		im.hints(r)
		im.reportPush(r)
	}
	depths := map[*unit]int{}
	for _, r := range im.relations {
		im.cutChains(r.parent, depths)
	}
}

// cutChains drops the dependencies that make too long a chain, and returns how many groups stand in the longest one
// from u. The check would find them too, but only one of a chain in each run.
func (im *importer) cutChains(u *unit, depths map[*unit]int) int {
	if depths[u] > 0 {
		return depths[u]
	}
	depths[u] = 1
	for _, r := range im.children[u] {
		i := slices.IndexFunc(u.group.DependsOn, func(d *v1.GroupDependency) bool {
			return d.Group == r.child.group.Name
		})
		if i < 0 {
			continue
		}
		if below := im.cutChains(r.child, depths); below < config.MaxDependencyDepth {
			depths[u] = max(depths[u], below+1)
		} else {
			u.group.DependsOn = slices.Delete(u.group.DependsOn, i, i+1)
			im.dropDependency(r, fmt.Sprintf("makes a chain of %d groups that depend on each other", below+1))
		}
	}
	return depths[u]
}

// outward returns the links of a part to other groups. They pass through what is left out, by way of a link of the
// kind through.
func (im *importer) outward(p, at *resource, through kind, seen map[link]bool) (links []link) {
	for _, own := range at.links {
		l := link{from: own.from, of: p, on: own.on, kind: own.kind}
		switch {
		case through != 0 && !l.is(needs):
			continue
		case through&(ordered|afterIfBoth) != 0:
			l.kind = through
		case through != 0 && l.is(together):
			l.kind = through
		case l.is(afterSome) && !im.awaitsAll(own):
			continue
		case l.is(afterSome):
			l.kind = after
		}
		if seen[l] || l.on.unit == p.unit {
			continue
		}
		if seen[l] = true; l.on.unit.group != nil {
			links = append(links, l)
		} else if l.is(needs | afterIfBoth) {
			links = append(links, im.outward(p, l.on, l.kind, seen)...)
		}
	}
	return links
}

// awaitsAll turns require-all=false between groups into an order after each that can run. It says whether this link is
// one of those.
func (im *importer) awaitsAll(l *link) bool {
	if l.on.unit == l.of.unit {
		return false
	}
	im.lost(l.from, l.of, l.on.id()+" then "+l.of.id(), allInsteadOfOne)
	return !l.on.down || !slices.ContainsFunc(l.alternatives(), func(other *link) bool { return !other.on.down })
}

func (im *importer) join(l link) {
	parent, child := l.of.unit, l.on.unit
	back, what := im.related[[2]*unit{child, parent}], parent.group.Name+" and "+child.group.Name
	switch {
	case l.is(ordered|prefers) || !im.comesAfter(child, parent, binds, map[*unit]bool{}):
		im.relate(parent, child, l.from, l.kind)
	case l.is(afterIfBoth | yields):
		im.lost(l.from, l.of, what, lostOptionalOrder)
	case l.is(together) && back.is(together):
	case l.is(apart) && back.is(apart|together):
		im.relate(child, parent, l.from, apart)
	default:
		im.relate(child, parent, l.from, l.kind)
		im.lost(l.from, l.of, what, turnedRound)
	}
}

// dependency makes one of a relation. If Holdfast refuses it, it is taken out again, and its group is frozen (P2).
func (im *importer) dependency(r *relation) {
	parent, child := r.parent.group, r.child.group
	d := &v1.GroupDependency{Group: child.Name, Rigidity: v1.GroupDependency_SOFT}
	if r.is(after | together) {
		d.Rigidity = v1.GroupDependency_FIRM
	}
	switch {
	case r.is(together) && r.is(apart):
		im.dropDependency(r, "it contradicts another one")
		return
	case r.is(together):
		if r.is(with) && !parent.Parallel && !child.Parallel {
			d.Rigidity = v1.GroupDependency_HARD
		}
		im.reportSharedFate(r)
	case r.is(yields), r.is(ordered) && r.is(apart) && !child.Parallel:
		d.Location = v1.GroupDependency_REMOTE
	case r.is(ordered):
		d.Location = v1.GroupDependency_GLOBAL
	case r.is(apart):
		d.Category, d.Rigidity = v1.GroupDependency_OFFLINE, 0
	default:
		return
	}
	if im.isImplied(r, d) {
		return
	}
	parent.DependsOn = append(parent.DependsOn, d)
	im.Optional(protoyaml.Object("group", parent.Name).Object("dependsOn", child.Name), func(problem string) {
		parent.DependsOn = slices.DeleteFunc(parent.DependsOn, func(o *v1.GroupDependency) bool { return o == d })
		im.dropDependency(r, problem)
	})
}

// isImplied: a chain of other dependencies says the same. A leader's dependency on its copies must be written out.
func (im *importer) isImplied(r *relation, d *v1.GroupDependency) bool {
	k := together | after
	if r.is(together) {
		k = together
	}
	if r.is(apart|yields) || d.Rigidity == v1.GroupDependency_HARD || r.parent.has((*resource).isLeader) {
		return false
	}
	return slices.ContainsFunc(im.children[r.parent], func(other *relation) bool {
		leads := func(from, to *unit) bool { return im.comesAfter(from, to, k, map[*unit]bool{r.parent: true}) }
		return other.is(k) && leads(other.child, r.child) && !leads(r.child, other.child)
	})
}

func (im *importer) dropDependency(r *relation, problem string) {
	parent, what := r.parent.group, r.parent.group.Name+" on "+r.child.group.Name
	if len(parent.DisabledNodes) == len(parent.SystemList) { // it does not start before somebody has looked at it
		im.Report.Add(r.from.at, constraint(r.from), what, idleDependency.With(problem))
		return
	}
	im.Report.Add(r.from.at, constraint(r.from), what, refusedDependency.With(problem))
	im.Hold(parent.Name, missing(r.from))
}

// reportSharedFate tells where a local dependency does more or less than the colocation did.
func (im *importer) reportSharedFate(r *relation) {
	what := r.parent.group.Name + " with " + r.child.group.Name
	if r.child.group.Parallel {
		free := func(p *resource) bool {
			needsIt := func(other *resource) bool { return other.unit == r.child }
			return p.keep && !p.down && !slices.ContainsFunc(reach(by(needs), p), needsIt)
		}
		if r.parent.has(free) {
			im.Report.Add(r.from.at, constraint(r.from), what, sharedNeed)
		}
		return
	}
	// Holdfast moves a child for its parent's own faults, but neither a chain nor two children at once.
	tied := func(other *relation) bool {
		if other == r || !other.is(together) {
			return false
		}
		return !other.child.group.Parallel || !im.comesAfter(r.child, other.child, together, map[*unit]bool{})
	}
	if slices.ContainsFunc(slices.Concat(im.children[r.parent], im.children[r.child]), tied) {
		im.Report.Add(r.from.at, constraint(r.from), what, shortDrag)
	}
}

// reportPush tells of a group that gives way to another one, and is not free to take just any node that is left.
func (im *importer) reportPush(r *relation) {
	nodes := r.child.group.SystemList
	if !r.is(apart) || r.child.group.Parallel || len(nodes) < 2 {
		return
	}
	own := im.preferences(r.parent.parts)
	differs := func(n string) bool { return own[n] != own[nodes[0]] }
	tied := func(other *relation) bool { return other.is(together) && !other.child.group.Parallel }
	if slices.ContainsFunc(nodes, differs) || slices.ContainsFunc(im.children[r.parent], tied) {
		im.Report.Add(r.from.at, constraint(r.from), r.parent.group.Name+" not with "+r.child.group.Name, lostPush)
	}
}

// hints keeps what is optional.
func (im *importer) hints(r *relation) {
	parent, child := r.parent.group, r.child.group
	if r.is(prefers) && parent.PrefersNodeOf == "" && !parent.Parallel {
		parent.PrefersNodeOf = child.Name
	}
	// A global dependency is content with one copy, and Pacemaker waited for all that start.
	afterCopies := r.is(ordered) && !r.is(together) && child.Parallel
	if !afterCopies && (!r.is(afterIfBoth) || r.is(needs)) {
		return
	}
	parent.StartsAfter = append(parent.StartsAfter, child.Name)
	im.Optional(protoyaml.Object("group", parent.Name).Field("startsAfter"), func(string) {
		for _, name := range parent.StartsAfter {
			im.Report.Add(r.from.at, "group "+parent.Name, name+" then "+parent.Name, lostOptionalOrder)
		}
		parent.StartsAfter = nil
	})
}
