package replica

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A term is one member's time as Primary. Its number alone does not say that it ends another one: sites that are cut
// off from each other count on by themselves. Two terms of which neither succeeds the other are rivals: L11.
type term struct {
	number  uint64
	primary string
	lineage *replicapb.Lineage
}

func (r *replica) term() term { return term{r.header.Term, r.header.Primary, r.header.Lineage} }

func termOf(hello *replicapb.Hello) term {
	return term{hello.GetTerm(), hello.GetPrimary(), hello.GetLineage()}
}

func (t term) is(other term) bool { return t.number == other.number && t.primary == other.primary }

// traced reports whether the lineage belongs to this term. The first term has none, nor has one that an older release
// has recorded.
func (t term) traced() bool { return t.lineage != nil && t.lineage.Terms[t.primary] == t.number }

// succeeds reports whether this term began in order to end the other one, or one of its successors.
func (t term) succeeds(other term) bool {
	if t.number <= other.number {
		return false
	}
	if !t.traced() {
		return true
	}
	return other.number < t.lineage.Floor || other.number <= t.lineage.Terms[other.primary]
}

func (t term) rivals(other term) bool {
	return !t.is(other) && !t.succeeds(other) && !other.succeeds(t)
}

// record the term in a header.
func (t term) record(h *replicapb.Header) {
	h.Term = t.number
	h.Primary = t.primary
	h.Lineage = t.lineage
}

// nextTerm is one of this member. It succeeds the present one and the given ones.
func (r *replica) nextTerm(ended ...term) term {
	number := max(r.header.Term, r.table.Config.Term)
	for _, l := range r.links {
		number = max(number, l.known.GetTerm())
	}
	lineage := &replicapb.Lineage{Terms: map[string]uint64{}}
	if r.header.Term == 0 { // all that it knows of the others is the configuration with which it has joined
		lineage.Floor = r.table.Config.Term + 1
	}
	for _, t := range append(ended, r.term()) {
		number = max(number, t.number)
		t.addTo(lineage)
	}
	lineage.Terms[r.table.Member] = number + 1
	return term{number + 1, r.table.Member, lineage}
}

// addTo a lineage this term, and all that it succeeds.
func (t term) addTo(lineage *replicapb.Lineage) {
	if t.number == 0 {
		return
	}
	lineage.Terms[t.primary] = max(lineage.Terms[t.primary], t.number)
	if !t.traced() {
		lineage.Floor = max(lineage.Floor, t.number)
		return
	}
	lineage.Floor = max(lineage.Floor, t.lineage.Floor)
	for member, number := range t.lineage.Terms {
		lineage.Terms[member] = max(lineage.Terms[member], number)
	}
}

// outranked reports whether a member knows a term that succeeds this one.
func (r *replica) outranked() bool {
	return slices.ContainsFunc(r.links, func(l *link) bool { return termOf(l.hello).succeeds(r.term()) })
}

// conflicts reports whether the member has or follows a rival Primary.
func (l *link) conflicts() bool {
	r := l.replica
	return l.hello != nil && r.header != nil && termOf(l.hello).rivals(r.term())
}

// learnTerm follows the highest term that succeeds this one. A Primary refuses writes at once: L11.
func (r *replica) learnTerm() {
	var best term
	for _, l := range r.links {
		if t := termOf(l.hello); t.succeeds(r.term()) && t.number > best.number {
			best = t
		}
	}
	deposed := r.primary()
	if r.isBunker() && !r.awaitIdleLog() { // the end that it tells with the new term is its last: B2
		return
	}
	r.lastUpdate = nil // the list of the old Primary says nothing about the new one
	saved := r.stepDown(func(h *replicapb.Header) {
		best.record(h)
		h.Offer = nil
		h.Refused = nil
		h.Replay = nil
	})
	if saved && deposed {
		r.announce("replica.deposed", "%s has taken over, and this site refuses writes", best.primary)
	}
}

// saneLineage reports whether the lineage in a hello names no term above the hello's own.
func saneLineage(hello *replicapb.Hello) bool {
	for _, number := range hello.GetLineage().GetTerms() {
		if number > hello.Term {
			return false
		}
	}
	return hello.GetLineage().GetFloor() <= hello.Term
}
