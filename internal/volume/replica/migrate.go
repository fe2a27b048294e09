package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// catchUp is how long a member gets to come close before a hand-over, and handOver how long writes are then held.
	catchUp  = 5 * time.Second
	handOver = 900 * time.Millisecond
	// answerPatience with the member that a role was offered to.
	answerPatience = 3 * time.Second
)

// migrate hands the role to a member: L10.
func (r *replica) migrate(to string, dryRun bool) (*replicapb.Answer, error) {
	defer r.Lock(&r.changing)()
	l := r.link(to)
	switch {
	case l == nil:
		return nil, fmt.Errorf("%s is not another member of this replica", to)
	case r.Header().Offer.GetTo() == to && dryRun:
		return &replicapb.Answer{}, nil
	case r.Header().Offer.GetTo() == to:
		return &replicapb.Answer{}, r.awaitAnswer(l)
	case l.isBunker():
		return nil, fmt.Errorf("%s is a bunker, and has no volumes", to)
	case !r.primary():
		return nil, fmt.Errorf("this site is not the Primary: run that at %s", r.Header().Primary)
	}
	if err := r.awaitSuccessor(l); err != nil {
		return nil, fmt.Errorf("%s can't take the role: %w", to, err)
	}
	if dryRun {
		return &replicapb.Answer{}, nil
	}
	began := r.Loop.Now()
	if err := r.handOver(l); err != nil {
		return nil, err
	}
	r.announce("replica.secondary", "this site has handed its role to %s", to)
	answer := &replicapb.Answer{Held: int64(r.Loop.Now() - began), Position: r.Head().Position()}
	return answer, r.awaitAnswer(l)
}

// awaitSuccessor gives a member some time to examine itself and come close. It returns why the member can't get the
// role, or nil if the member can.
func (r *replica) awaitSuccessor(l *link) error {
	examined := l.askToExamine()
	hopeless := func() bool { return l.end == nil || l.activity() != 0 || r.outranked() }
	r.waitFor(catchUp, func() bool { return hopeless() || examined() && r.objection(l) == nil })
	switch objection := r.objection(l); {
	case r.closing():
		return errStopped
	case objection == nil && !examined():
		return errtag.SlowLink.Errorf("it has not answered whether its disks work; repeat this")
	default:
		return objection
	}
}

// objection says why a member can't get the role now, or returns nil if it can.
func (r *replica) objection(l *link) error {
	copying := func(v *replicapb.Volume) bool { return v.Uncopied > 0 }
	switch fitness := l.fitness(); {
	case r.outranked():
		return errors.New("another site has taken over")
	case l.conflicts():
		return errors.New("it has or follows another Primary")
	case l.end == nil && l.reachable(): // a Primary that has just started gives it time to connect
		return errors.New("it is disconnected")
	case l.isInPass():
		return errtag.SlowLink.Errorf("%s; repeat this when it has caught up", resynchronising)
	case l.end != nil && fitness.Verdict != fit:
		return errors.New(strings.Join(fitness.Reasons, "; "))
	case l.flushBlocker() == flushIsLate:
		return errtag.SlowLink.Errorf(flushIsLate)
	case l.flushBlocker() != "":
		return errors.New(l.flushBlocker())
	case !l.streaming():
		return errtag.SlowLink.Errorf("it does not follow the log yet")
	case r.Head().Offset-l.acked > r.unit:
		return errtag.SlowLink.Errorf("it is too far behind; repeat this when it has caught up")
	case slices.ContainsFunc(r.Head().Config.Volumes, copying):
		return errtag.SlowLink.Errorf("volumes are still being added or grown")
	case r.edited() || r.starting || l.acked < r.configEnd || l.condition.GetReconfiguring():
		return errtag.SlowLink.Errorf("the configuration is being changed")
	}
	return nil
}

// isInPass reports whether a resynchronisation that goes on by itself is all that keeps the role from the member.
func (l *link) isInPass() bool {
	verdict, blocker := l.fitness().Verdict, l.flushBlocker()
	if blocker == resynchronising {
		return verdict == fit || verdict == goesBack
	}
	return blocker == "" && verdict == goesBack
}

// handOver holds writes until the member and all listed ones have the whole log, and then offers the role.
func (r *replica) handOver(l *link) error {
	r.appendHolds++
	defer func() { r.appendHolds-- }()
	end := r.Head().Offset
	r.requestFlushEverywhere(end)
	l.flushTo = end
	l.advanced = r.Loop.Now()
	arrived := func() bool { return l.streaming() && l.acked == end && l.sender.ack.Usable && r.safe() == end }
	if !r.waitFor(handOver, arrived) {
		late := l
		i := slices.IndexFunc(r.links, func(o *link) bool { return o.awaited && o.acked < end })
		if i >= 0 {
			late = r.links[i]
		}
		return errtag.SlowLink.Errorf("%s did not receive the last writes within %v; this site stays Primary",
			late.name, handOver)
	}
	r.answer()
	offer := &replicapb.Offer{To: l.name, At: r.Head().Position(), Links: r.linkRecords()}
	if !r.stepDown(func(h *replicapb.Header) { h.Offer = offer }) {
		return cmp.Or(r.failure, errStopped)
	}
	return nil
}

// awaitAnswer to the offer, and record who is Primary: whoever asks next must not hear of the old one.
func (r *replica) awaitAnswer(l *link) error {
	answered := func() bool { return l.hello.GetRole() == primary || r.refusedBy() != nil }
	if !r.waitFor(answerPatience, answered) {
		return errors.New("this site has offered its role and refuses writes, but " + l.name + " has not answered: " +
			"it answers as soon as it is connected; if it is lost, take over here")
	}
	if r.refusedBy() != nil {
		why := cmp.Or(strings.Join(l.fitness().Reasons, "; "), "it was not ready")
		r.takeBack()
		return fmt.Errorf("%s has refused the role: %s; this site is the Primary again", l.name, why)
	}
	if r.outranked() {
		r.learnTerm()
	}
	return nil
}

// offeredBy returns the member whose offer waits for this one's answer, or nil if there is none.
func (r *replica) offeredBy() *link {
	for _, l := range r.links {
		offer := l.hello.GetOffer()
		if offer.GetTo() != r.table.Member || r.primary() || !terms.Of(l.hello).Is(r.Term()) {
			continue
		}
		// A member that tells no condition knows no refusal either. Its offer stands until this one can accept it.
		if l.hello.Condition == nil && !r.standsAt(offer.At) {
			continue
		}
		if !logformat.SamePosition(r.Header().Refused.GetAt(), offer.At) {
			return l
		}
	}
	return nil
}

// standsAt reports whether this member has exactly the history up to a position.
func (r *replica) standsAt(p *replicapb.Position) bool {
	return r.usable() && logformat.SamePosition(p, r.Head().Position())
}

// answerOffer durably, one way or the other.
func (r *replica) answerOffer(from *link) {
	offer := from.hello.Offer
	knowsRefusals := from.hello.Condition != nil
	if !r.wait(func() bool { return r.session == nil }) {
		return
	}
	if r.standsAt(offer.At) && (r.fitness().Verdict == fit || !knowsRefusals) {
		r.accept(from, offer)
		return
	}
	if r.save(func(h *replicapb.Header) { h.Refused = &replicapb.Offer{To: offer.To, At: offer.At} }) {
		r.greetAll()
	}
}

// accept the role with the old Primary's list. The old Primary lacks nothing, so it begins on the list, too.
func (r *replica) accept(from *link, offer *replicapb.Offer) {
	records := []*replicapb.LinkRecord{{
		Member: from.name, Offset: r.Head().Offset, Writes: r.Head().Writes,
		Listed: from.synchronous() != protectionOff,
	}}
	for _, record := range offer.Links {
		if r.link(record.GetMember()) != nil && logformat.SaneOffset(record.Offset) {
			records = append(records, record)
		}
	}
	r.inherit(records)
}

// refusedBy returns the member that has durably refused this one's offer, or nil if there is none.
func (r *replica) refusedBy() *link {
	offer := r.Header().Offer
	if offer == nil {
		return nil
	}
	l := r.link(offer.To)
	if l == nil || !terms.Of(l.hello).Is(r.Term()) || !logformat.SamePosition(l.hello.GetRefused().GetAt(), offer.At) {
		return nil
	}
	return l
}

// takeBack a role that was refused.
func (r *replica) takeBack() { r.inherit(r.Header().Offer.Links) }

// inherit the role where the last Primary has stopped.
func (r *replica) inherit(records []*replicapb.LinkRecord) {
	if r.promote(r.nextTerm(), records) {
		r.seamless = true
	}
}
