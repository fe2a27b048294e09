package replica

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/pledge"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// listenFirst is how long a Primary that starts waits for members that may know of a takeover.
const listenFirst = time.Second

// keepRole makes the changes of role that no order asks for.
func (r *replica) keepRole() {
	for r.wait(func() bool { return !r.changing.Held() && r.roleStep() != nil }) {
		unlock := r.Lock(&r.changing)
		if step := r.roleStep(); step != nil {
			step(r)
		}
		unlock()
	}
}

// roleStep returns the change that is due, or nil if there is none.
func (r *replica) roleStep() func(*replica) {
	switch {
	case r.outranked():
		return (*replica).learnTerm
	case r.primary() && !r.leading && !r.table.Leaving:
		return (*replica).beginEpoch
	case r.Header().Repair.GetReverting():
		return (*replica).revert
	case r.offeredBy() != nil:
		return func(r *replica) { r.answerOffer(r.offeredBy()) }
	case r.refusedBy() != nil:
		return (*replica).takeBack
	}
	return nil
}

// lead prepares a Primary's start. It answers nothing before its epoch has begun.
func (r *replica) lead(listenUntil time.Duration) {
	r.role = primary
	r.leading = false
	r.starting = true
	r.seamless = false
	r.listenUntil = listenUntil
	r.acknowledged = r.Head().Offset
	r.answeredFlush = r.Head().Offset
	r.configEnd = 0
	r.inherited = r.Head().Offset - r.Applied().Offset
	r.ages = nil
	r.pledger = pledge.New(pledgingPrimary{r})
	r.throttle = throttle{}
	r.rate = meter{} // what the log took as a Secondary says nothing about the application
	r.restoreLinks()
}

func (r *replica) beginEpoch() {
	invariant.Check(r.Header().Role == primary, "L11: only a durable Primary begins an epoch")
	e := &replicapb.Epoch{Id: r.random(), Term: r.Header().Term, Primary: r.table.Member}
	// The backlog may fill the log, so this can take a moment.
	end := r.note(&replicapb.Note{Kind: &replicapb.Note_Epoch{Epoch: e}})
	if end == nil || !r.MakeDurable(end.Offset) {
		return
	}
	r.leading = true
	r.epochEnd = end.Offset
	r.acknowledged = end.Offset
	r.requestFlushEverywhere(end.Offset)
	r.greetAll()
}

// stepDown makes this member a Secondary, durably, and tells the others.
func (r *replica) stepDown(edit func(*replicapb.Header)) bool {
	was := r.primary()
	if was {
		r.leading = false
		r.starting = false
		r.role = secondary
		r.primaryDurable = r.Head().Offset
		r.refuseOps(errSecondary)
		r.greetAll()
		if !r.AwaitIdleLog() {
			return false
		}
	}
	saved := r.save(func(h *replicapb.Header) {
		edit(h)
		if was {
			h.Role = secondary
			h.Bound = r.Head().Offset
			h.Links = nil
			h.Pledge = nil
		}
	})
	if saved {
		r.down = nil
		r.greetAll()
	}
	return saved
}

// claim a term of this member in a header.
func claim(h *replicapb.Header, t terms.Term) {
	t.Record(h)
	h.Offer = nil
	h.Refused = nil
	h.Links = nil
	h.Pledge = nil
	h.Replay = nil
}

// promote this member with its whole log (L6), and with records of the others. The caller has r.changing.
func (r *replica) promote(t terms.Term, records []*replicapb.LinkRecord) bool {
	if !r.wait(func() bool { return r.session == nil }) || !r.AwaitIdleLog() {
		return false
	}
	saved := r.save(func(h *replicapb.Header) {
		claim(h, t)
		h.Role = primary
		h.Repair = nil
		h.LostUntil = 0
		h.Links = records
	})
	return saved && r.startAsPrimary(0)
}

func (r *replica) startAsPrimary(listenUntil time.Duration) bool {
	r.lastUpdate = nil
	r.lead(listenUntil)
	r.beginEpoch()
	if r.leading {
		r.announce("replica.primary", "this site is Primary, in term %d", r.Header().Term)
	}
	return r.leading
}
