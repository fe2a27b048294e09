package journal

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// Term is the one that the header records.
func (l *Log) Term() terms.Term {
	return terms.Term{Number: l.Header().Term, Primary: l.Header().Primary, Lineage: l.Header().Lineage}
}

// IsProvisional reports whether the term has begun with a provisional takeover: E1.
func (l *Log) IsProvisional() bool { return l.Term().Traced() && l.Header().Lineage.Provisional }

// HasRivalConfig reports whether a member has followed another Primary of the term that made this configuration. It may
// then have another configuration with the same term and version, and would not take this one.
func (l *Log) HasRivalConfig(hello *replicapb.Hello) bool {
	term := l.Head().Config.GetTerm()
	return term < l.Header().Term && slices.ContainsFunc(hello.GetEpochs(), func(theirs *replicapb.Epoch) bool {
		same := func(ours *replicapb.Epoch) bool { return ours.Term == term && ours.Primary == theirs.Primary }
		return theirs.Term == term && !slices.ContainsFunc(l.Head().Epochs, same)
	})
}

// Fallback is the state that a takeover would begin with: the end of the log, or what snapshots keep during a repair.
func (l *Log) Fallback() logformat.Mark {
	if repair := l.Header().Repair; repair.GetLabel() != "" {
		return logformat.MarkOf(repair.Kept)
	}
	return l.Head()
}

// ConfigMoved reports whether the volumes have reached another configuration since the last checkpoint.
func (l *Log) ConfigMoved() bool {
	return !logformat.SameVersion(l.Applied().Config, l.Header().Applied.Config)
}

// WritesAt counts the writes up to the end of a batch.
func (l *Log) WritesAt(offset int64) int64 {
	for _, b := range slices.Backward(l.Batches()) {
		if b.End.Offset <= offset {
			return b.End.Writes
		}
	}
	return l.Applied().Writes
}

// NoteDamage records that the log has lost what was durable. The volumes may have parts of that, so another member's
// data or a person must decide what they are to be.
func (l *Log) NoteDamage(h *replicapb.Header) {
	h.Repair = &replicapb.Repair{
		Base: -1, Label: h.Repair.GetLabel(), Kept: h.Repair.GetKept(), Reverting: h.Repair.GetReverting(),
		KeptLost: h.Repair.GetKeptLost(), Unique: h.Repair.GetUnique() || h.Role == replicapb.Role_ROLE_PRIMARY,
		Damage: fmt.Sprintf("the log is damaged at offset %d, and writes after that are lost here", l.Head().Offset),
	}
	h.Role = replicapb.Role_ROLE_SECONDARY
	h.Bound = h.Applied.Offset
	h.Offer = nil
	h.Links = nil
	h.Pledge = nil
	h.Replay = nil
}
