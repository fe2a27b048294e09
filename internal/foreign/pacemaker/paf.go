package pacemaker

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// PAF's standbys replicate through the primary's address, and a successor needs the record that ends the demotion. So
// PAF's guides stop the address after the demotion. A group starts in the reverse order of its stop, so here the
// address also comes before the promotion.

// outlastsDemotion says whether the order "demote a, then stop b" is that one.
func (im *importer) outlastsDemotion(e *element, a, b *resource) bool {
	copies := a.leaves()
	isOther := func(r *resource) bool { return equals[r.agent()].to != "IP" }
	if !im.KeepAgents || len(copies) != 1 || copies[0].leader == nil || copies[0].program() != "pgsqlms" ||
		slices.ContainsFunc(b.leaves(), isOther) {
		return false
	}
	for _, address := range b.leaves() {
		im.link(e, address, outlasts, copies[0].leader)
	}
	return true
}

// requireAddresses puts such addresses below the Leader.
func (im *importer) requireAddresses(u *unit) {
	for _, p := range u.parts {
		for _, l := range where(p.links, by(outlasts)) {
			topic := otherOrder
			if l.on.unit == u {
				foreign.Require(l.on.out, p.out.Name)
				topic = addressFirst
			}
			im.lost(l.from, p, l.on.id()+" then "+p.id(), topic)
		}
	}
}

// isTurned: requireAddresses has reversed the link.
func (l *link) isTurned() bool {
	return slices.ContainsFunc(l.of.links, func(other *link) bool { return other.is(outlasts) && other.on == l.on })
}
