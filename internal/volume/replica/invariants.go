package replica

import (
	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// These checks stand before each kind of write. No frame of another member and no content of a disk can fail them.

// checkAppend before a batch goes to the log.
func (r *replica) checkAppend(b *logformat.Batch) {
	invariant.Check(b.Own == r.primary(), "L1: a Primary logs only its own batches, and a Secondary none")
	invariant.Check(!b.Own || r.Header().Role == primary, "L10: only a durable Primary takes writes")
}

// checkFlush before a flush up to an offset is answered.
func (r *replica) checkFlush(end int64) {
	invariant.Check(end <= r.Durable(), "L4: a flush is answered when the log is durable")
	for _, l := range r.links {
		// A member that was removed and added again is neither, whatever an old record says.
		listed := l.listed || l.awaited && r.recordOf(l).GetListed()
		invariant.Check(!listed || end <= l.acked, "L12: a flush is answered when all listed members have it")
		invariant.Check(!r.pledger.Needs(l.name) || end <= max(l.acked, r.answeredFlush),
			"L15: a flush is answered when all pledged members have it")
	}
}

// checkHeader before it replaces the durable one.
func (r *replica) checkHeader(next *replicapb.Header) {
	invariant.Check(next.Term >= r.Header().Term, "L11: the term never falls")
	if next.Role == primary && (r.Header().Role != primary || next.Term != r.Header().Term) {
		invariant.Check(next.Primary == r.table.Member, "L11: a Primary has its own term")
		invariant.Check(!next.Bunker, "a bunker is never the Primary")
		invariant.Check(next.Offer == nil, "L10: a member that offers its role is no Primary")
		invariant.Check(next.Repair == nil, "L9: a member that is being repaired is no Primary")
	}
}

// checkThoroughly walks all that the replica keeps in memory.
func (r *replica) checkThoroughly() {
	if !invariant.Thorough {
		return
	}
	r.CheckMemory()
	for _, l := range r.links {
		listed := r.primary() && (l.listed || r.recordOf(l).GetListed() && l.logged)
		invariant.Check(!listed || l.awaited, "L12: flushes wait for each member that the header lists")
	}
}
