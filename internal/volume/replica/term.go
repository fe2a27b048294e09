package replica

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// nextTerm is one of this member. It succeeds the present one and the given ones.
func (r *replica) nextTerm(ended ...terms.Term) terms.Term {
	number := max(r.Header().Term, r.table.Config.Term)
	for _, l := range r.links {
		number = max(number, l.known.GetTerm())
	}
	lineage := &replicapb.Lineage{Terms: map[string]uint64{}}
	if r.Header().Term == 0 { // all that it knows of the others is the configuration with which it has joined
		lineage.Floor = r.table.Config.Term + 1
	}
	for _, t := range append(ended, r.Term()) {
		number = max(number, t.Number)
		t.AddTo(lineage)
	}
	lineage.Terms[r.table.Member] = number + 1
	return terms.Term{Number: number + 1, Primary: r.table.Member, Lineage: lineage}
}

// outranked reports whether a member knows a term that succeeds this one.
func (r *replica) outranked() bool {
	return slices.ContainsFunc(r.links, func(l *link) bool { return terms.Of(l.hello).Succeeds(r.Term()) })
}

// conflicts reports whether the member has or follows a rival Primary.
func (l *link) conflicts() bool {
	r := l.replica
	return l.hello != nil && r.Header() != nil && terms.Of(l.hello).Rivals(r.Term())
}

// learnTerm follows the highest term that succeeds this one. A Primary refuses writes at once: L11.
func (r *replica) learnTerm() {
	var best terms.Term
	for _, l := range r.links {
		if t := terms.Of(l.hello); t.Succeeds(r.Term()) && t.Number > best.Number {
			best = t
		}
	}
	deposed := r.primary()
	if r.isBunker() && !r.AwaitIdleLog() { // the end that it tells with the new term is its last: B2
		return
	}
	r.lastUpdate = nil // the list of the old Primary says nothing about the new one
	saved := r.stepDown(func(h *replicapb.Header) {
		best.Record(h)
		h.Offer = nil
		h.Refused = nil
		h.Replay = nil
	})
	if saved && deposed {
		r.announce("replica.deposed", "%s has taken over, and this site refuses writes", best.Primary)
	}
}
