// Package terms orders the times in which members of a replica have been its Primary.
package terms

import "github.com/holdfast-ha/holdfast/internal/volume/replicapb"

// A Term is one member's time as Primary. Its number alone does not say that it ends another one: sites that are cut
// off from each other count on by themselves. Two terms of which neither succeeds the other are rivals: L11.
type Term struct {
	Number  uint64
	Primary string
	Lineage *replicapb.Lineage
}

// Of returns the term that a member has told.
func Of(hello *replicapb.Hello) Term {
	return Term{hello.GetTerm(), hello.GetPrimary(), hello.GetLineage()}
}

func (t Term) Is(other Term) bool { return t.Number == other.Number && t.Primary == other.Primary }

// Traced reports whether the lineage belongs to this term. The first term has none, nor has one that an older release
// has recorded.
func (t Term) Traced() bool { return t.Lineage != nil && t.Lineage.Terms[t.Primary] == t.Number }

// Succeeds reports whether this term began in order to end the other one, or one of its successors.
func (t Term) Succeeds(other Term) bool {
	if t.Number <= other.Number {
		return false
	}
	if !t.Traced() {
		return true
	}
	return other.Number < t.Lineage.Floor || other.Number <= t.Lineage.Terms[other.Primary]
}

// Rivals reports whether neither of two terms succeeds the other.
func (t Term) Rivals(other Term) bool {
	return !t.Is(other) && !t.Succeeds(other) && !other.Succeeds(t)
}

// Record the term in a header.
func (t Term) Record(h *replicapb.Header) {
	h.Term = t.Number
	h.Primary = t.Primary
	h.Lineage = t.Lineage
}

// AddTo a lineage this term, and all that it succeeds.
func (t Term) AddTo(lineage *replicapb.Lineage) {
	if t.Number == 0 {
		return
	}
	lineage.Terms[t.Primary] = max(lineage.Terms[t.Primary], t.Number)
	if !t.Traced() {
		lineage.Floor = max(lineage.Floor, t.Number)
		return
	}
	lineage.Floor = max(lineage.Floor, t.Lineage.Floor)
	for member, number := range t.Lineage.Terms {
		lineage.Terms[member] = max(lineage.Terms[member], number)
	}
}

// Sane reports whether the lineage in a hello names no term above the hello's own.
func Sane(hello *replicapb.Hello) bool {
	for _, number := range hello.GetLineage().GetTerms() {
		if number > hello.Term {
			return false
		}
	}
	return hello.GetLineage().GetFloor() <= hello.Term
}
