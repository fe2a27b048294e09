package replica

import (
	"errors"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A provisional takeover makes a rival of the Primary on purpose: E1. When the two meet, both go on, and each tells
// what it has written. A person elects one by a forced takeover that names the conflict: E2. Nobody yields by itself.

// provisionalTerm succeeds all that the present term succeeds, but not that one.
func (r *replica) provisionalTerm() terms.Term {
	present, next := r.Term(), r.nextTerm()
	next.Lineage.Terms[present.Primary] = present.Number - 1
	next.Lineage.Floor = min(next.Lineage.Floor, present.Number)
	next.Lineage.Provisional = true
	return next
}

// checkElection refuses a provisional takeover without a Primary to rival, and an election of another conflict.
func (t *takeoverCheck) checkElection() error {
	r := t.replica
	if t.provisional && (r.Header().Term == 0 || r.Header().Primary == r.table.Member) {
		return errors.New("a provisional takeover needs another site as the last Primary")
	}
	if t.conflict == "" {
		return nil
	}
	for _, l := range r.links {
		if l.conflict().GetId() == t.conflict {
			return nil
		}
	}
	return fmt.Errorf("this site has no conflict %s with a connected Primary: holdfast replica elect %s shows how "+
		"things stand now", t.conflict, r.ref())
}

// isRival reports whether this member and the other one are both Primary.
func (l *link) isRival() bool {
	return l.replica.open && l.replica.primary() && l.hello.GetRole() == primary && l.conflicts()
}

// divergence of this member from a rival, or nil if the other one is none.
func (l *link) divergence() *replicapb.Divergence {
	if !l.isRival() {
		return nil
	}
	r := l.replica
	common, _ := logformat.History{Epochs: r.Head().Epochs, End: r.Head().Offset}.Common(logformat.HistoryOf(l.hello))
	return &replicapb.Divergence{
		Written: r.Head().Offset - max(common, 0), Changed: r.Changes().BytesSince(r.Head().Config, common),
		Time: r.Head().Time,
	}
}

// conflict with a rival, or nil if the other member is none.
func (l *link) conflict() *replicapb.Conflict {
	if !l.isRival() {
		return nil
	}
	ours, theirs := l.replica.Head().Epochs, l.hello.Epochs
	id := firstSeparate(ours, theirs) ^ firstSeparate(theirs, ours)
	return &replicapb.Conflict{Id: fmt.Sprintf("%08x", id>>32), Ours: l.divergence(),
		Theirs: l.condition.GetDivergence()}
}

// firstSeparate is the identity of the first epoch after those that two histories share, or 0 if there is none.
func firstSeparate(epochs, others []*replicapb.Epoch) (id uint64) {
	for i := len(epochs) - 1; i >= 0; i-- {
		if index, _ := (logformat.History{Epochs: others}).Find(epochs[i].GetId()); index >= 0 {
			break
		}
		id = epochs[i].GetId()
	}
	return id
}
