package replica

import (
	"cmp"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/adding"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// dryRunTakeover answers as a takeover would, and changes nothing.
func (r *replica) dryRunTakeover(o *replicapb.Takeover) (*replicapb.Answer, error) {
	t := r.prepareTakeover(o)
	if err := r.failedExamination(); err != nil {
		return nil, err
	}
	return t.decide()
}

// takeOver makes this member Primary because a person or a ticket says so: L11. An answer that names a source asks for
// the same order again.
func (r *replica) takeOver(o *replicapb.Takeover) (*replicapb.Answer, error) {
	earlier := r.fetch
	if earlier != nil && earlier.abandoned() {
		earlier = nil
	}
	if earlier != nil && !earlier.await() {
		return earlier.answer, r.failure
	}
	t := r.prepareTakeover(o)
	if err := r.failedExamination(); err != nil {
		return nil, err
	}
	if earlier != nil {
		t.heardLoss = earlier.heardLoss
		t.silent = earlier.silent
	}
	if r.Header().Replay != nil && t.acceptLoss {
		return t.endReplay()
	}
	if r.Header().Repair.GetReverting() || r.Header().Replay != nil { // these have r.changing for as long as they take
		return t.decide()
	}
	for {
		unlock := r.Lock(&r.changing)
		if !r.wait(func() bool { return r.session == nil }) {
			unlock()
			return nil, errStopped
		}
		answer, err := t.decide()
		if err != nil {
			unlock()
			return nil, err
		}
		if answer.Source == "" || answer.Replay != nil {
			defer unlock()
			return t.conclude(answer)
		}
		if !t.beginFetch(answer, unlock).await() {
			return answer, r.failure
		}
	}
}

// failedExamination returns an error if the examination has closed the log, which must then be read again.
func (r *replica) failedExamination() error {
	if r.failure == nil {
		return nil
	}
	return fmt.Errorf("%w; holdfast replica status %s shows what this copy still has", r.failure, r.ref())
}

// conclude a takeover that is decided. The caller has r.changing.
func (t *takeoverCheck) conclude(answer *replicapb.Answer) (*replicapb.Answer, error) {
	r := t.replica
	switch {
	case r.Header().Repair.GetReverting(), r.Header().Replay != nil:
		return answer, nil
	case r.primary() && t.force:
		r.raiseTerm(t.nextTerm())
		return answer, cmp.Or(r.failure, r.overtaken())
	case r.primary(): // it has accepted an offer meanwhile
		return answer, nil
	}
	if answer.Replay != nil {
		if !t.beginReplay() {
			return nil, cmp.Or(r.failure, errStopped)
		}
		return answer, nil
	}
	if answer.Reverting {
		if r.beginRevert(t.nextTerm()) {
			return answer, r.failure
		}
		answer = t.answer(nil)
	}
	if r.Header().Repair != nil && !r.giveUpHistory() {
		return nil, cmp.Or(r.failure, errStopped)
	}
	if !r.promote(t.nextTerm(), nil) {
		return nil, cmp.Or(r.failure, errStopped)
	}
	return answer, r.overtaken()
}

// overtaken returns an error if another site has taken over while this one's disks were writing its new term.
func (r *replica) overtaken() error {
	if r.outranked() {
		return r.errOvertaken()
	}
	return nil
}

func (r *replica) errOvertaken() error {
	return fmt.Errorf("another site has taken over meanwhile: see holdfast replica status %s", r.ref())
}

// giveUpHistory gives up a history that the volumes do not fit. All other members will compare everything.
func (r *replica) giveUpHistory() bool {
	r.draining++
	defer func() { r.draining-- }()
	// What the log has is still the newest that there is.
	saved := r.save(func(h *replicapb.Header) {
		if h.Repair != nil {
			h.Repair.Until, h.Repair.Term = logformat.MaxOffset, 0
		}
	})
	if !saved || r.Header().Repair == nil { // the repair has just ended
		return saved
	}
	r.primaryDurable = r.Head().Offset
	if !r.wait(func() bool { return r.Applied().Offset == r.Head().Offset || r.applyError != "" }) {
		return false
	}
	at := r.Applied()
	at.Context = &logformat.Context{Config: adding.AllTorn(cmp.Or(at.Config, r.table.Config))}
	return r.restart(at, func(h *replicapb.Header) { h.Repair.Until, h.Horizon = 0, at.Offset })
}

// raiseTerm lets a Primary win against its rivals. It also ends a pledge whose cluster is gone.
func (r *replica) raiseTerm(next terms.Term) {
	saved := r.save(func(h *replicapb.Header) {
		next.Record(h)
		h.Pledge = nil
	})
	if saved {
		r.leading = false
		r.starting = true
		r.beginEpoch()
	}
}

// beginRevert durably orders the volumes back to the state that was kept. It returns false if the repair has just
// ended. The term is that of the order, however long going back takes.
func (r *replica) beginRevert(next terms.Term) bool {
	saved := r.save(func(h *replicapb.Header) {
		if h.Repair != nil {
			claim(h, next)
			h.Repair.Reverting = true
		}
	})
	if saved && r.Header().Repair == nil {
		return false
	}
	r.greetAll()
	return true
}

// revert ends a takeover in the middle of a resynchronisation: the volumes go back to the state that was kept.
// If another site has taken over since the order, this one stays a Secondary.
func (r *replica) revert() {
	if !r.wait(func() bool { return r.session == nil && !r.applying }) {
		return
	}
	repair := r.Header().Repair
	n := r.needs.Post(&replicapb.Need{Kind: &replicapb.Need_Restore{Restore: repair.Label}})
	alive := func() bool { return !r.closing() }
	clearSurplus := func() error { return r.clearSurplus(repair.Kept.GetConfig(), alive) }
	restored := r.wait(n.Met) && r.retryWrites(alive, clearSurplus) == nil
	reverted := restored && r.restart(logformat.MarkOf(repair.Kept), func(h *replicapb.Header) {
		r.mender.Bad.Load(repair.KeptLost)
		h.Lost = repair.KeptLost
		h.Repair = nil
		if h.Primary == r.table.Member && !r.outranked() {
			h.Role = primary
		}
	})
	r.needs.Clear()
	if reverted && r.Header().Role == primary {
		r.startAsPrimary(r.began + listenFirst)
	} else if reverted {
		r.greetAll()
	}
}
