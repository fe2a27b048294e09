package replica

import (
	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// These checks stand before each kind of write. No frame of another member and no content of a disk can fail them.

// checkAppend before a batch goes to the log.
func (r *replica) checkAppend(b *batch) {
	invariant.Check(b.from == r.head.offset, "L1: a batch follows the end of the log")
	invariant.Check(b.end.offset <= r.ring().limit(r.header.Applied.Offset),
		"L8: a batch overwrites nothing that recovery needs")
	invariant.Check(b.own == r.primary(), "L1: a Primary logs only its own batches, and a Secondary none")
	invariant.Check(!b.own || r.header.Role == primary, "L10: only a durable Primary takes writes")
}

// checkRound before its batches go to the volumes.
func (r *replica) checkRound(round []*batch) {
	end := round[len(round)-1].end.offset
	invariant.Check(round[0].from == r.applied.offset, "L1: the volumes get the log in its order")
	invariant.Check(end <= r.durable, "L2: the volumes get only what the log durably has")
	invariant.Check(end <= r.header.Bound, "L5: the volumes get nothing beyond the durable bound")
}

// checkFlush before a flush up to an offset is answered.
func (r *replica) checkFlush(end int64) {
	invariant.Check(end <= r.durable, "L4: a flush is answered when the log is durable")
	for _, l := range r.links {
		// A member that was removed and added again is neither, whatever an old record says.
		listed := l.listed || l.awaited && r.recordOf(l).GetListed()
		invariant.Check(!listed || end <= l.acked, "L12: a flush is answered when all listed members have it")
		invariant.Check(!r.pledgeNeeds(l.name) || end <= max(l.acked, r.answeredFlush),
			"L15: a flush is answered when all pledged members have it")
	}
}

// checkHeader before it replaces the durable one.
func (r *replica) checkHeader(next *replicapb.Header) {
	invariant.Check(next.Term >= r.header.Term, "L11: the term never falls")
	if next.Role == primary && (r.header.Role != primary || next.Term != r.header.Term) {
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
	if r.applied.offset > r.durable || r.durable > r.written || r.written > r.head.offset {
		invariant.Broken("applied %d, durable %d, written %d and head %d are out of order",
			r.applied.offset, r.durable, r.written, r.head.offset)
	}
	next, configs := r.applied.offset, 0
	for _, b := range r.batches {
		invariant.Check(b.from == next, "the batches in memory have no gap")
		next = b.end.offset
		if b.note.GetConfig() != nil {
			configs++
		}
		r.checkMapped(b)
	}
	invariant.Check(next == r.head.offset, "the batches in memory reach the end of the log")
	invariant.Check(configs == len(r.configs), "the configurations in memory are those of the batches")
	for _, l := range r.links {
		listed := r.primary() && (l.listed || r.recordOf(l).GetListed() && l.logged)
		invariant.Check(!listed || l.awaited, "L12: flushes wait for each member that the header lists")
	}
}

func (r *replica) checkMapped(b *batch) {
	for _, e := range b.writes() {
		v := volumeIn(b.end.config, e.volume)
		if v == nil {
			continue
		}
		for i := range r.changes.of(v, e.offset, int64(e.length)) {
			invariant.Check(r.changes.entries[i] >= b.end.offset, "L8: the change map names each write of the log")
		}
	}
}
