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

var errAlreadyPrimary = errors.New("this site is the Primary already")

const (
	// probePatience with members that look connected. A forced takeover gives the Primary only forcePatience.
	probePatience = 6 * time.Second
	forcePatience = 500 * time.Millisecond
)

// A takeoverCheck is what a takeover has found out before it decides. A dry run ends with that decision.
type takeoverCheck struct {
	replica *replica
	force   bool
	// byTicket is true if this site has taken a ticket that lists it. The Primary then answers no flush without it.
	byTicket bool
	// acceptLoss, provisional and conflict are those of the order.
	acceptLoss, provisional bool
	conflict                string
	// bunker is the one whose log the takeover replays, or nil. withoutBunker says why it does without one.
	bunker        *link
	withoutBunker string
	// wasPrimary is true if the member had the role when it got the order.
	wasPrimary bool
	// before has the hello of each member from before the probe.
	before map[*link]*replicapb.Hello
	// heardLoss is what a takeover would lose at the member whose writes it has fetched.
	heardLoss replicapb.Fitness_Loss
	// silent members were asked for their writes, and have sent none.
	silent []*link
}

// prepareTakeover asks all connected members how they stand, and examines this one meanwhile.
func (r *replica) prepareTakeover(o *replicapb.Takeover) *takeoverCheck {
	t := &takeoverCheck{
		replica: r, force: o.GetForce(), byTicket: o.GetByTicket(), wasPrimary: r.primary(),
		acceptLoss: o.GetAcceptLoss(), provisional: o.GetProvisional(), conflict: o.GetConflict(),
		before: map[*link]*replicapb.Hello{},
	}
	if r.primary() || r.isBunker() || r.Header().Repair.GetReverting() || r.Header().Replay != nil {
		return t
	}
	began := r.Loop.Now()
	for _, l := range r.links {
		t.before[l] = l.hello
		l.send(&replicapb.Frame{Kind: &replicapb.Frame_Probe{Probe: &replicapb.Probe{}}}, nil)
	}
	r.examiner.Examine()
	awaitAnswers := func(patience time.Duration, from func(*link) bool) {
		pending := func(l *link) bool { return t.pending(l) && from(l) }
		r.waitFor(began+patience-r.Loop.Now(), func() bool { return !slices.ContainsFunc(r.links, pending) })
	}
	awaitAnswers(forcePatience, func(l *link) bool { return !t.byTicket || l.name != r.Header().Primary })
	if !t.byTicket {
		awaitAnswers(probePatience, func(l *link) bool { return !t.force || l.name != r.Header().Primary })
	}
	return t
}

// pending reports whether the member looks connected, and has not said since the probe what its log has.
func (t *takeoverCheck) pending(l *link) bool {
	if l.end == nil {
		return false
	}
	if l.hello == nil || l.hello == t.before[l] {
		return true
	}
	return l.hello.Role == 0 && !l.logFailed()
}

// logFailed reports whether the member has said that its log has failed.
func (l *link) logFailed() bool {
	return slices.ContainsFunc(l.condition.GetFlaws(), func(f *replicapb.Flaw) bool {
		return f.GetKind() == replicapb.Flaw_KIND_LOG_FAILED
	})
}

// decide whether this member takes over, and say what that costs. If the answer names a source, the takeover fetches
// from that member first, and decides again.
func (t *takeoverCheck) decide() (*replicapb.Answer, error) {
	r := t.replica
	switch {
	case r.closing():
		return nil, cmp.Or(r.failure, errStopped)
	case r.isBunker():
		return nil, errors.New("this site is a bunker, and has no volumes: take over at a Secondary, which then " +
			"replays this log")
	case t.checkElection() != nil:
		return nil, t.checkElection()
	case r.Header().Replay != nil:
		return t.answerDuringReplay()
	case r.primary() && !t.force && (t.wasPrimary || !r.seamless):
		// It may have waited behind a forced takeover, whose success says nothing about this copy.
		return nil, errAlreadyPrimary
	case r.primary():
		return &replicapb.Answer{Position: r.Head().Position(), Time: r.Head().Time, Fitness: r.fitness()}, nil
	case r.Header().Repair.GetReverting() && !t.force && r.fitness().Verdict >= unfit:
		return nil, fmt.Errorf("an earlier takeover is under way, and this copy is not usable: %s",
			strings.Join(r.fitness().Reasons, "; "))
	case r.Header().Repair.GetReverting():
		return &replicapb.Answer{Reverting: true, Time: r.Fallback().Time, Fitness: r.fitness()}, nil
	}
	if err := t.checkNoPrimary(); err != nil && !t.force && !t.byTicket {
		return nil, err
	}
	if err := t.checkBunker(); err != nil {
		return nil, err
	}
	source, passedOver := t.newerMembers()
	answer := t.answer(source)
	if err := t.checkFitness(answer.Fitness); err != nil {
		return nil, err
	}
	for _, name := range passedOver {
		l := r.link(name)
		if !t.force && !t.byTicket && !(t.acceptLoss && l.isBunker()) {
			return nil, t.refuseToPassOver(l)
		}
	}
	answer.PassedOver = passedOver
	answer.WithoutBunker = t.withoutBunker
	if t.bunker != nil && r.usable() {
		answer.Replay = r.describeReplay(t.bunker.name)
		answer.Source = ""
	}
	return answer, nil
}

// checkFitness refuses a copy that the order does not accept.
func (t *takeoverCheck) checkFitness(f *replicapb.Fitness) error {
	switch reasons := strings.Join(f.Reasons, "; "); {
	case f.Verdict == impossible:
		return fmt.Errorf("this copy can't take over: %s; take over at another site", reasons)
	case f.Verdict == unfit && !t.force:
		return forcible("this copy is not usable: %s; take over at another site, or accept that with --force",
			reasons)
	case f.Verdict != fit && t.byTicket:
		return fmt.Errorf("this copy is not usable: %s", reasons)
	}
	return nil
}

func (t *takeoverCheck) refuseToPassOver(l *link) error {
	if hazard := t.fetchHazard(l); hazard != "" {
		return forcible("%s has newer writes, but they would leave this copy unusable: there, %s; with --force this "+
			"site takes over as it is, without these writes", l.name, hazard)
	}
	if l.logFailed() {
		return forcible("%s has writes that this site lacks, but its log has failed: bring its disk back, or run "+
			"holdfast replica repair %s there and follow its advice, or give the writes up with --force",
			l.name, t.replica.ref())
	}
	if l.isBunker() {
		return fmt.Errorf("bunker %s has writes that this site lacks and can't fetch: give them up with --accept-loss",
			l.name)
	}
	return forcible("%s has writes that this site lacks and can't fetch: take over there, or give them up "+
		"with --force", l.name)
}

// fetchHazard says why another member's log would spoil this member's whole volumes. The result is empty if that log is
// harmless. That log may end in the middle of a restore, and this member may have the last whole copy.
func (t *takeoverCheck) fetchHazard(l *link) string {
	if slices.ContainsFunc(t.replica.facts().Flaws, ofHistory) {
		return ""
	}
	for _, f := range l.condition.GetFlaws() {
		if f.GetKind() == replicapb.Flaw_KIND_INCOMPLETE {
			return f.GetText()
		}
	}
	return ""
}

// checkNoPrimary refuses while a connected member has the role, is about to get it, or may have it.
func (t *takeoverCheck) checkNoPrimary() error {
	r := t.replica
	for _, l := range r.links {
		if l.end != nil && t.isPrimary(l) {
			return fmt.Errorf("the Primary %s is still connected: holdfast replica migrate %s loses nothing", l.name,
				r.ref())
		}
	}
	// This site has no link to a Primary that was added while it was away, so it goes by the word of the others.
	if name := r.Header().Primary; name != "" && name != r.table.Member && r.link(name) == nil {
		for _, l := range r.links {
			if l.end != nil && l.hello.GetPrimary() == name && !slices.Contains(l.condition.GetUnreached(), name) {
				return fmt.Errorf("the Primary %s is still connected to %s: wait until this site has a link to it, "+
					"then holdfast replica migrate %s loses nothing", name, l.name, r.ref())
			}
		}
	}
	if to := r.link(r.Header().Offer.GetTo()); to != nil && t.openOffer(r.Header().Offer, r.Term(), to) {
		return forcible("this site has offered its role to %s, which is connected and may have taken it: if "+
			"holdfast replica status there shows that it does not work, take the role back with --force", to.name)
	}
	for _, l := range r.links {
		if to := r.link(l.hello.GetOffer().GetTo()); to != nil && t.openOffer(l.hello.Offer, terms.Of(l.hello), to) {
			return fmt.Errorf("%s is handing its role to %s, which is connected: wait for that, or use --force",
				l.name, to.name)
		}
	}
	for _, l := range r.links {
		// A Primary that can't read its log is what takeovers are for.
		if t.pending(l) && l.name != r.Header().Primary {
			return forcible("%s is connected and may have newer writes, but does not answer: repeat this, or go "+
				"on without it with --force", l.name)
		}
	}
	return nil
}

// isPrimary reports whether a connected member is Primary, by its own word or by newer news of another member.
func (t *takeoverCheck) isPrimary(l *link) bool {
	r := t.replica
	if l.hello.GetRole() == primary || l.hello.GetRole() == 0 && l.hello.GetPrimary() == l.name {
		return true
	}
	if l.hello.GetRole() != secondary {
		return false
	}
	crowns := func(news terms.Term) bool { return news.Primary == l.name && news.Succeeds(terms.Of(l.hello)) }
	return crowns(r.Term()) || slices.ContainsFunc(r.links, func(o *link) bool { return crowns(terms.Of(o.hello)) })
}

// openOffer reports whether a connected member can still accept an offer that was made in a term.
func (t *takeoverCheck) openOffer(offer *replicapb.Offer, made terms.Term, to *link) bool {
	if offer.GetTo() != to.name || to.end == nil || terms.Of(to.hello).Succeeds(made) {
		return false
	}
	return !logformat.SamePosition(to.hello.GetRefused().GetAt(), offer.At)
}

// newerMembers compares the connected Secondaries with the state that this member would begin with. It returns the one
// with the most writes that can be fetched (or nil), and the names of those whose writes can't.
func (t *takeoverCheck) newerMembers() (source *link, passedOver []string) {
	r, own := t.replica, t.replica.Fallback()
	for _, l := range r.links {
		hello := l.hello
		if hello.GetRole() != secondary || !hello.Usable {
			continue
		}
		common, _ := logformat.History{Epochs: own.Epochs, End: own.Offset}.Common(logformat.HistoryOf(hello))
		if common >= hello.End || t.abandoned(l) {
			continue
		}
		_, diverged := r.commonOffset(hello)
		switch {
		case diverged || !r.usable() || common < hello.Oldest || slices.Contains(t.silent, l),
			l.logFailed(), t.fetchHazard(l) != "":
			passedOver = append(passedOver, l.name)
		case source == nil || isNewer(hello, source.hello):
			source = l
		}
	}
	return source, passedOver
}

// abandoned reports whether this member's history has gone on without the last writes of another member, by an
// earlier takeover or restart.
func (t *takeoverCheck) abandoned(l *link) bool {
	own := t.replica.Fallback()
	if l.conflicts() {
		return false
	}
	return own.Outlived(l.hello.Epochs) || logformat.LastEpoch(l.hello.Epochs).GetTerm() < own.Epoch().GetTerm()
}

// isNewer reports whether one member's history goes on from that of another one.
func isNewer(one, other *replicapb.Hello) bool {
	ours := logformat.LastEpoch(one.Epochs)
	theirs := logformat.LastEpoch(other.Epochs)
	return cmp.Or(
		cmp.Compare(ours.GetTerm(), theirs.GetTerm()),
		cmp.Compare(ours.GetFrom(), theirs.GetFrom()),
		cmp.Compare(one.End, other.End),
	) > 0
}

// answer judges this member as it will be when it has the log of a source. With a nil source it judges the member as it
// is.
func (t *takeoverCheck) answer(source *link) *replicapb.Answer {
	r := t.replica
	state := r.Fallback()
	facts := r.facts()
	heardLoss := t.heardLoss
	answer := &replicapb.Answer{Position: state.Position(), Time: state.Time}
	answer.Reverting = r.Header().Repair.GetLabel() != ""
	answer.Dropped = r.copier.DroppedByRevert()
	answer.Untaken = r.messages.UntakenSnapshots()
	if source != nil {
		answer.Source = source.name
		answer.Time = max(answer.Time, source.hello.Time)
		heardLoss = source.hello.Loss
		facts.EarlierTerm = r.isEarlierTerm(logformat.LastEpoch(source.hello.Epochs))
		facts.Flaws = flawsAfterFetch(facts.Flaws, source.condition.GetFlaws())
	}
	// What counts is the list when the Primary was lost. Whoever has all of a listed member is as good as listed.
	facts.Linked = false
	facts.Strict = facts.Listed && facts.Strict || heardLoss == replicapb.Fitness_LOSS_UNFLUSHED
	facts.Listed = facts.Listed || wasListed(heardLoss)
	answer.Fitness = Judge(facts)
	answer.Listed = wasListed(answer.Fitness.Loss)
	return answer
}

// ofHistory reports whether the flaw lies in what the log says, and not in the member's disks.
func ofHistory(f *replicapb.Flaw) bool {
	return f.GetKind() == replicapb.Flaw_KIND_INCOMPLETE || f.GetKind() == replicapb.Flaw_KIND_LOG_GAP
}

// flawsAfterFetch are those that a member has with the log of another one: its own disks, and that one's history.
func flawsAfterFetch(own, theirs []*replicapb.Flaw) (all []*replicapb.Flaw) {
	for _, f := range own {
		if !ofHistory(f) {
			all = append(all, f)
		}
	}
	for _, f := range theirs {
		if f.GetKind() == replicapb.Flaw_KIND_INCOMPLETE {
			all = append(all, f)
		}
	}
	return all
}

// nextTerm succeeds the terms of the members that were asked. With force or a ticket it ends all that this member has
// heard of.
func (t *takeoverCheck) nextTerm() terms.Term {
	if t.provisional {
		return t.replica.provisionalTerm()
	}
	var ended []terms.Term
	for _, l := range t.replica.links {
		ended = append(ended, terms.Of(l.hello))
		if t.force || t.byTicket {
			ended = append(ended, terms.Of(l.known))
		}
	}
	return t.replica.nextTerm(ended...)
}

// forcible returns a refusal that names --force as a way out.
func forcible(format string, args ...any) error { return errtag.Forcible.Errorf(format, args...) }
