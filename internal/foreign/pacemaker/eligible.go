package pacemaker

import (
	"cmp"
	"slices"
	"strings"
)

// eligible works out on which nodes each part can run, and which parts are down.
func (im *importer) eligible() {
	for _, p := range im.parts {
		p.disabled, p.nodes = im.disabled(p), im.ownNodes(p)
	}
	im.narrow()
	for _, p := range im.parts {
		if p.many && p.most.text != "" && im.number(p.most) > 0 && int(im.number(p.most)) < len(p.nodes) {
			im.limitInstances(p)
			im.narrow()
		}
	}
	for _, p := range im.parts {
		for _, l := range where(p.links, by(apart)) {
			im.keepApart(l)
		}
		im.reportUnmonitored(p)
	}
}

// reportUnmonitored tells of a part's nodes on which a monitor of the network did not run.
func (im *importer) reportUnmonitored(p *resource) {
	for _, m := range p.monitors {
		without := where(p.nodes, func(n string) bool { return !m.many || m.down || !slices.Contains(m.nodes, n) })
		if len(without) > 0 {
			im.report(p, value{}, m.id()+" on "+strings.Join(without, ", "), unmonitoredNodes)
		}
	}
}

func (im *importer) keepApart(l *link) {
	p, what := l.of, l.of.id()+" not with "+l.on.id()
	isDisabled := func(r *resource) bool { return r.disabled }
	switch {
	case slices.Contains(reach(by(together), p), l.on) || slices.Contains(reach(by(together), l.on), p):
		im.lost(l.from, p, what, contradiction)
	case l.on.many && !l.on.down: // a clone takes all its nodes
		p.nodes = where(p.nodes, func(n string) bool { return !slices.Contains(l.on.nodes, n) })
		im.narrow()
		im.lost(l.from, p, what, avoidsClone)
	case l.on.down && !slices.ContainsFunc(reach(by(colocated), l.on), isDisabled):
		im.lost(l.from, p, what, avoidsBlocked)
	}
}

// disabled says whether Pacemaker kept a part down. Its own target-role counts before its group's.
func (im *importer) disabled(r *resource) bool {
	v, name := im.meta(r, "target-role"), "target-role"
	switch most, promotedMax := im.promotedMax(r); {
	case strings.EqualFold(v.text, "Stopped"), r.led != nil && unpromoted(v.text):
	case r.led != nil && most == 0:
		v, name = promotedMax, "promoted-max"
	case r.most.text == "0":
		v, name = r.most, "clone-max"
	default:
		return im.truth(im.properties["stop-all-resources"], false)
	}
	im.report(r, v, name+"="+v.text, disabled)
	return true
}

// ownNodes are those that a part's own scores leave. A colocation outweighs any score but -INFINITY, and so may the
// preferences of what runs with it.
func (im *importer) ownNodes(p *resource) []string {
	symmetric := im.truth(im.properties["symmetric-cluster"], true)
	dependent := slices.ContainsFunc(p.links, by(colocated))
	return where(im.NodeNames(), func(n string) bool {
		switch {
		case p.scores[n] == -infinity || !symmetric && !p.allowed[n] && p.led == nil:
			return false
		case p.exclusive && !slices.Contains(p.probed, n):
			return false
		case p.scores[n] >= 0 || dependent:
			return true
		}
		sum := 0
		for _, d := range reachedBy(by(with), p) {
			sum = add(sum, d.scores[n])
		}
		return sum >= 0
	})
}

// narrow passes on what a part can't do to those that need it.
func (im *importer) narrow() {
	for again := true; again; {
		again = false
		for _, p := range im.parts {
			before := len(p.nodes)
			for _, l := range where(p.links, by(together)) {
				p.nodes = where(p.nodes, func(n string) bool { return slices.Contains(l.on.nodes, n) })
			}
			down := p.disabled || len(p.nodes) == 0 || p.lacks(func(other *resource) bool { return other.down })
			again = again || len(p.nodes) != before || down != p.down
			p.down = down
		}
	}
}

// lacks says whether a part can't start without those that are gone.
func (r *resource) lacks(gone func(*resource) bool) bool {
	return slices.ContainsFunc(r.links, func(l *link) bool {
		standsIn := func(other *link) bool { return other.is(afterSome) && other.from == l.from && !gone(other.on) }
		return gone(l.on) && (l.is(needs) || l.is(afterSome) && !slices.ContainsFunc(r.links, standsIn))
	})
}

// limitInstances keeps the best nodes of a clone that has fewer instances than nodes.
func (im *importer) limitInstances(p *resource) {
	parts := []*resource{p}
	if p.leader != nil {
		parts = append(parts, p.leader)
	}
	best := im.preferences(parts).sorted(p.nodes)
	inStandby := func(n string) bool { return im.Node(n).GetFrozen() }
	best = slices.Concat(slices.DeleteFunc(slices.Clone(best), inStandby), where(best, inStandby))[:im.number(p.most)]
	p.nodes = where(p.nodes, func(n string) bool { return slices.Contains(best, n) })
	im.report(p.outermost(), p.most, "clone-max="+p.most.text, fewerInstances)
}

// A preference is how good a node is. First counts how many parts could not run if it were taken, and last how many
// would have to give way there.
type preference struct {
	harmed, score, rivals int
	// pushed is how much those rivals prefer the node. It orders the nodes, and is no reason for a failback.
	pushed int
}

func (p preference) rank() int {
	if p.score == infinity {
		return infinity
	}
	return add(p.score, -p.pushed)
}

type preferences map[string]preference

// preferences of parts include those of all that have influence on them.
func (im *importer) preferences(parts []*resource) preferences {
	all := reachedBy(func(l *link) bool { return l.is(with) && !l.of.down }, parts...)
	out := preferences{}
	for _, n := range im.NodeNames() {
		var sum preference
		for _, p := range all {
			if !slices.Contains(p.nodes, n) || slices.Contains(p.banned, n) && !slices.Contains(parts, p) {
				sum.harmed++
				continue
			}
			sum.score = add(sum.score, p.scores[n])
			for _, l := range p.users {
				if !l.is(apart) || l.of.down || !slices.Contains(l.of.nodes, n) {
					continue
				}
				if sum.rivals++; len(l.of.nodes) == 1 {
					sum.harmed++
				}
				sum.pushed = add(sum.pushed, max(0, l.of.scores[n]))
			}
		}
		out[n] = sum
	}
	return out
}

// sorted returns nodes with the best first.
func (p preferences) sorted(nodes []string) []string {
	return slices.SortedStableFunc(slices.Values(nodes), func(a, b string) int {
		return cmp.Or(cmp.Compare(p[a].harmed, p[b].harmed), cmp.Compare(p[b].rank(), p[a].rank()),
			cmp.Compare(p[a].rivals, p[b].rivals))
	})
}
