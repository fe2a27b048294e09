package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// catchUp is how long a member gets to come close before a hand-over, and handOver how long writes are then held.
	catchUp  = 5 * time.Second
	handOver = 900 * time.Millisecond
	// answerPatience with the member that a role was offered to.
	answerPatience = 3 * time.Second
)

// A slow link causes these refusals of a migration. Each comes only after a wait, so a caller may repeat it at once.
const (
	inPass       = resynchronising + "; repeat this when it has caught up"
	notFollowing = "it does not follow the log yet"
	stillCopying = "volumes are still being added or grown"
	reconfigures = "the configuration is being changed"
	tooFarBehind = "it is too far behind; repeat this when it has caught up"
	notExamined  = "it has not answered whether its disks work; repeat this"
	notReceived  = "did not receive the last writes"
)

var slowLinkRefusals = []string{
	inPass, notFollowing, stillCopying, reconfigures, tooFarBehind, notExamined, notReceived, flushIsLate,
}

// IsSlowLink says whether a migration was refused for a cause that passes by itself. It goes by the text, since the
// refusal may come from another site.
func IsSlowLink(refusal error) bool {
	says := func(cause string) bool { return strings.Contains(refusal.Error(), cause) }
	return refusal != nil && slices.ContainsFunc(slowLinkRefusals, says)
}

// migrate hands the role to a member: L10.
func (r *replica) migrate(to string, dryRun bool) (*replicapb.Answer, error) {
	defer r.Lock(&r.changing)()
	l := r.link(to)
	switch {
	case l == nil:
		return nil, fmt.Errorf("%s is not another member of this replica", to)
	case r.header.Offer.GetTo() == to && dryRun:
		return &replicapb.Answer{}, nil
	case r.header.Offer.GetTo() == to:
		return &replicapb.Answer{}, r.awaitAnswer(l)
	case l.isBunker():
		return nil, fmt.Errorf("%s is a bunker, and has no volumes", to)
	case !r.primary():
		return nil, fmt.Errorf("this site is not the Primary: run that at %s", r.header.Primary)
	}
	if why := r.awaitSuccessor(l); why != "" {
		return nil, fmt.Errorf("%s can't take the role: %s", to, why)
	}
	if dryRun {
		return &replicapb.Answer{}, nil
	}
	began := r.Loop.Now()
	if err := r.handOver(l); err != nil {
		return nil, err
	}
	r.announce("replica.secondary", "this site has handed its role to %s", to)
	answer := &replicapb.Answer{Held: int64(r.Loop.Now() - began), Position: r.head.position()}
	return answer, r.awaitAnswer(l)
}

// awaitSuccessor gives a member some time to examine itself and come close. It returns why the member can't get the
// role, or "" if the member can.
func (r *replica) awaitSuccessor(l *link) string {
	examined := l.askToExamine()
	hopeless := func() bool { return l.end == nil || l.activity() != 0 || r.outranked() }
	r.waitFor(catchUp, func() bool { return hopeless() || examined() && r.objection(l) == "" })
	switch objection := r.objection(l); {
	case r.closing():
		return errStopped.Error()
	case objection == "" && !examined():
		return notExamined
	default:
		return objection
	}
}

// objection says why a member can't get the role now, or returns "" if it can.
func (r *replica) objection(l *link) string {
	copying := func(v *replicapb.Volume) bool { return v.Uncopied > 0 }
	switch fitness := l.fitness(); {
	case r.outranked():
		return "another site has taken over"
	case l.conflicts():
		return "it has or follows another Primary"
	case l.end == nil && l.reachable(): // a Primary that has just started gives it time to connect
		return "it is disconnected"
	case l.isInPass():
		return inPass
	case l.end != nil && fitness.Verdict != fit:
		return strings.Join(fitness.Reasons, "; ")
	case l.flushBlocker() != "":
		return l.flushBlocker()
	case !l.streaming():
		return notFollowing
	case r.head.offset-l.acked > r.unit:
		return tooFarBehind
	case slices.ContainsFunc(r.head.config.Volumes, copying):
		return stillCopying
	case r.edited() || r.starting || l.acked < r.configEnd || l.condition.GetReconfiguring():
		return reconfigures
	}
	return ""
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
	end := r.head.offset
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
		return fmt.Errorf("%s %s within %v; this site stays Primary", late.name, notReceived, handOver)
	}
	r.answer()
	offer := &replicapb.Offer{To: l.name, At: r.head.position(), Links: r.linkRecords()}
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
		if offer.GetTo() != r.table.Member || r.primary() || !termOf(l.hello).is(r.term()) {
			continue
		}
		// A member that tells no condition knows no refusal either. Its offer stands until this one can accept it.
		if l.hello.Condition == nil && !r.standsAt(offer.At) {
			continue
		}
		if !samePosition(r.header.Refused.GetAt(), offer.At) {
			return l
		}
	}
	return nil
}

// standsAt reports whether this member has exactly the history up to a position.
func (r *replica) standsAt(p *replicapb.Position) bool {
	return r.usable() && samePosition(p, r.head.position())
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
		Member: from.name, Offset: r.head.offset, Writes: r.head.writes, Listed: from.synchronous() != protectionOff,
	}}
	for _, record := range offer.Links {
		if r.link(record.GetMember()) != nil && saneOffset(record.Offset) {
			records = append(records, record)
		}
	}
	r.inherit(records)
}

// refusedBy returns the member that has durably refused this one's offer, or nil if there is none.
func (r *replica) refusedBy() *link {
	offer := r.header.Offer
	if offer == nil {
		return nil
	}
	l := r.link(offer.To)
	if l == nil || !termOf(l.hello).is(r.term()) || !samePosition(l.hello.GetRefused().GetAt(), offer.At) {
		return nil
	}
	return l
}

// takeBack a role that was refused.
func (r *replica) takeBack() { r.inherit(r.header.Offer.Links) }

// inherit the role where the last Primary has stopped.
func (r *replica) inherit(records []*replicapb.LinkRecord) {
	if r.promote(r.nextTerm(), records) {
		r.seamless = true
	}
}
