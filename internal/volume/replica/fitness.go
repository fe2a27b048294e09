package replica

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// Verdicts of [Judge].
const (
	fit        = replicapb.Fitness_VERDICT_FIT
	goesBack   = replicapb.Fitness_VERDICT_GOES_BACK
	unfit      = replicapb.Fitness_VERDICT_UNFIT
	impossible = replicapb.Fitness_VERDICT_IMPOSSIBLE
)

// Facts are all that the judgement of a member depends on.
type Facts struct {
	// Known is false for a member that has not been heard since this process started.
	Known bool
	// Age is the time since the member was last connected.
	Age time.Duration
	// Flaws of its log, its volumes and its disk group.
	Flaws []*replicapb.Flaw
	// Primary is true if the member has the role.
	Primary bool
	// Listed is true if the member lacked no answered flush when its link with the Primary was last up.
	Listed bool
	// Linked is true if that link is up now.
	Linked bool
	// Strict is true if the member's setting is synchronous fail, so the Primary does not go on without it.
	Strict bool
	// EarlierTerm is true if the state that a takeover would begin with has nothing of the present Primary's term.
	EarlierTerm bool
}

// Judge says whether a member can take the Primary's role, what that would lose, and why. Status, dry runs, takeovers
// and migrations all go by it: L14.
func Judge(f Facts) *replicapb.Fitness {
	if !f.Known {
		return &replicapb.Fitness{Reasons: []string{"it has not been heard from since this site started"}}
	}
	result := &replicapb.Fitness{Verdict: fit, Age: f.Age.Milliseconds()}
	for _, flaw := range f.Flaws {
		result.Verdict = max(result.Verdict, verdictOn(flaw.GetKind()))
		result.Reasons = append(result.Reasons, flaw.GetText())
	}
	result.Loss = lossOf(f, result.Verdict)
	return result
}

func verdictOn(kind replicapb.Flaw_Kind) replicapb.Fitness_Verdict {
	switch kind {
	case replicapb.Flaw_KIND_RESYNCHRONISING:
		return goesBack
	case replicapb.Flaw_KIND_KEPT_STATE_LOST, replicapb.Flaw_KIND_LOG_FAILED, replicapb.Flaw_KIND_LEAVING,
		replicapb.Flaw_KIND_BUNKER:
		return impossible
	}
	return unfit
}

func lossOf(f Facts, verdict replicapb.Fitness_Verdict) replicapb.Fitness_Loss {
	switch {
	case f.EarlierTerm && (verdict == goesBack || verdict == fit && !f.Listed):
		return replicapb.Fitness_LOSS_TERM
	case verdict == goesBack:
		return replicapb.Fitness_LOSS_SINCE_KEPT
	case verdict != fit:
		return replicapb.Fitness_LOSS_DATA
	case f.Primary:
		return replicapb.Fitness_LOSS_NOTHING
	case f.Listed && (f.Linked || f.Strict):
		return replicapb.Fitness_LOSS_UNFLUSHED
	case f.Listed:
		return replicapb.Fitness_LOSS_IF_ALONE
	}
	return replicapb.Fitness_LOSS_UNSENT
}

// wasListed reports whether a loss is that of a member whose link was synchronous when it was last up.
func wasListed(loss replicapb.Fitness_Loss) bool {
	return loss == replicapb.Fitness_LOSS_UNFLUSHED || loss == replicapb.Fitness_LOSS_IF_ALONE
}
