package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// listenFirst is how long a Primary that starts waits for members that may know of a takeover.
	listenFirst = time.Second
	// catchUp is how long a member gets to come close before a hand-over, and handOver how long writes are then held.
	catchUp  = 5 * time.Second
	handOver = 900 * time.Millisecond
	// answerPatience with the member that a role was offered to.
	answerPatience = 3 * time.Second
)

// outranked: a member knows a higher term.
func (r *replica) outranked() bool {
	return slices.ContainsFunc(r.links, func(l *link) bool { return l.hello.GetTerm() > r.header.Term })
}

// offeredBy returns the member that offers its role to this one, which has all that it has; nil: none.
func (r *replica) offeredBy() *link {
	for _, l := range r.links {
		if o := l.hello.GetOffer(); o.GetTo() == r.table.Member && l.hello.Term == r.header.Term && !r.primary() &&
			r.usable() && o.At.GetEpoch() == r.head.epoch().GetId() && o.At.GetOffset() == r.head.offset {
			return l
		}
	}
	return nil
}

// keepRole makes the changes of role that no order asks for.
func (r *replica) keepRole() {
	unled := func() bool { return r.primary() && !r.leading && !r.table.Leaving }
	due := func() bool {
		return !r.changing.Held() &&
			(r.outranked() || unled() || r.offeredBy() != nil || r.header.Repair.GetReverting())
	}
	for r.wait(due) {
		unlock := r.fibers.Lock(&r.changing)
		switch from := r.offeredBy(); {
		case r.outranked():
			r.learnTerm()
		case unled():
			r.beginEpoch()
		case from != nil:
			r.accept(from)
		case r.header.Repair.GetReverting():
			r.revert()
		}
		unlock()
	}
}

// lead prepares a Primary's start. It answers nothing before its epoch has begun.
func (r *replica) lead(listenUntil time.Duration) {
	r.role, r.leading, r.starting, r.listenUntil = primary, false, true, listenUntil
	r.acknowledged, r.inherited = r.head.offset, r.head.offset-r.applied.offset
	r.ages, r.throttle = nil, throttle{}
	r.restoreLinks()
}

func (r *replica) beginEpoch() {
	e := &replicapb.Epoch{Id: r.random(), Term: r.header.Term, Primary: r.table.Member}
	// The backlog may fill the log, so this can take a moment.
	if end := r.note(&replicapb.Note{Kind: &replicapb.Note_Epoch{Epoch: e}}); end != nil && r.secure(end.Offset) {
		r.leading, r.epochEnd, r.acknowledged = true, end.Offset, end.Offset
		r.wantEverywhere(end.Offset)
		r.greetAll()
	}
}

// learnTerm follows the highest term that a member knows. A Primary refuses writes at once: L11.
func (r *replica) learnTerm() {
	best := &replicapb.Hello{}
	for _, l := range r.links {
		if l.hello.GetTerm() > best.Term {
			best = l.hello
		}
	}
	deposed := r.primary()
	if r.stepDown(func(h *replicapb.Header) { h.Term, h.Primary, h.Offer = best.Term, best.Primary, nil }) && deposed {
		r.announce("replica.deposed", "%s has taken over, and this site refuses writes", best.Primary)
	}
}

// stepDown makes this member a Secondary, durably, and tells the others.
func (r *replica) stepDown(edit func(*replicapb.Header)) bool {
	was := r.primary()
	if was {
		r.leading, r.starting = false, false
		r.role, r.told = secondary, r.head.offset
		r.refuseOps(errSecondary)
		if r.greetAll(); !r.rest() {
			return false
		}
	}
	saved := r.save(func(h *replicapb.Header) {
		if edit(h); was {
			h.Role, h.Bound, h.Links = secondary, r.head.offset, nil
		}
	})
	if saved {
		r.down = nil
		r.greetAll()
	}
	return saved
}

// nextTerm is higher than all that this member has heard of.
func (r *replica) nextTerm() uint64 {
	term := max(r.header.Term, r.table.Config.Term)
	for _, l := range r.links {
		term = max(term, l.known.GetTerm())
	}
	return term + 1
}

// claim the next term in a header.
func (r *replica) claim(h *replicapb.Header) {
	h.Term, h.Primary, h.Offer, h.Links = r.nextTerm(), r.table.Member, nil, nil
}

// promote this member with its whole log (L6). The caller has r.changing.
func (r *replica) promote(edit func(*replicapb.Header)) bool {
	if !r.wait(func() bool { return r.session == nil }) || !r.rest() || !r.save(func(h *replicapb.Header) {
		r.claim(h)
		h.Role, h.Repair = primary, nil
		edit(h)
	}) {
		return false
	}
	return r.crowned(0)
}

func (r *replica) crowned(listenUntil time.Duration) bool {
	r.lead(listenUntil)
	if r.beginEpoch(); r.leading {
		r.announce("replica.primary", "this site is Primary, in term %d", r.header.Term)
	}
	return r.leading
}

// accept the role that a member offers. That one lacks nothing, so it begins on the list.
func (r *replica) accept(from *link) {
	r.promote(func(h *replicapb.Header) {
		h.Links = []*replicapb.LinkRecord{{
			Member: from.name, Offset: r.head.offset, Writes: r.head.writes,
			Listed: from.synchronous() != protectionOff,
		}}
	})
}

// migrate hands the role to a member: L10.
func (r *replica) migrate(to string) (*replicapb.Answer, error) {
	defer r.fibers.Lock(&r.changing)()
	l := r.link(to)
	switch {
	case l == nil:
		return nil, fmt.Errorf("%s is no other member of this replica", to)
	case r.header.Offer.GetTo() == to:
		return &replicapb.Answer{}, r.awaitAcceptance(l)
	case !r.primary():
		return nil, fmt.Errorf("this site is not the Primary: run that at %s", r.header.Primary)
	}
	unfit := func() string {
		switch {
		case r.outranked():
			return "another site has taken over"
		case l.hindrance() != "":
			return l.hindrance()
		case !l.streaming():
			return "it does not follow the log yet"
		case r.head.offset-l.acked > r.unit:
			return "it is too far behind; repeat this when it has caught up"
		case slices.ContainsFunc(r.head.config.Volumes, func(v *replicapb.Volume) bool { return v.Uncopied > 0 }):
			return "volumes are still being added or grown"
		case r.edited() || r.starting:
			return "the configuration is just changing"
		}
		return ""
	}
	hopeless := func() bool { return l.end == nil || l.activity() != 0 || r.outranked() }
	if !r.waitFor(catchUp, func() bool { return unfit() == "" || hopeless() }) || unfit() != "" {
		return nil, fmt.Errorf("%s can't take the role: %s", to, cmp.Or(unfit(), errStopped.Error()))
	}
	began := r.Loop.Now()
	if !r.handOver(l) {
		return nil, fmt.Errorf("%s has not got the last writes within %v; this site stays Primary", to, handOver)
	}
	r.announce("replica.secondary", "this site has handed its role to %s", to)
	answer := &replicapb.Answer{Held: int64(r.Loop.Now() - began), Position: r.head.position()}
	return answer, r.awaitAcceptance(l)
}

func (r *replica) handOver(l *link) bool {
	r.holds++
	defer func() { r.holds-- }()
	end := r.head.offset
	r.wantEverywhere(end)
	l.flushTo, l.advanced = end, r.Loop.Now()
	has := func() bool { return l.streaming() && l.acked == end && l.service.ack.Usable && r.safe() == end }
	if !r.waitFor(handOver, has) {
		return false
	}
	r.answer()
	offer := &replicapb.Offer{To: l.name, At: r.head.position()}
	return r.stepDown(func(h *replicapb.Header) { h.Offer = offer })
}

// awaitAcceptance of the offer, and record the new Primary: whoever asks next must not hear of the old one.
func (r *replica) awaitAcceptance(l *link) error {
	if !r.waitFor(answerPatience, func() bool { return l.hello.GetRole() == primary }) {
		return errors.New("this site has offered its role and refuses writes, but " + l.name + " has not answered: " +
			"it accepts as soon as it is connected; if it is lost, take over here")
	}
	if r.outranked() {
		r.learnTerm()
	}
	return nil
}
