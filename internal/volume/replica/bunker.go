package replica

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A bunker is a member with a log and no volumes, near one site. While that site is the Primary, flushes wait for the
// bunker. It covers an asynchronous Secondary as long as its log reaches back to that one's end: B1. replay.go has the
// takeover.

func (r *replica) isBunker() bool {
	return logformat.MemberIn(r.table.Config, r.table.Member).GetBunkerOf() != ""
}
func (l *link) isBunker() bool { return l.member.GetBunkerOf() != "" }

// bunkerFor names the bunker that a Secondary relies on while a site is the Primary, or returns "". Both sides ask
// this, so the Secondary knows from its own log whether a ticket lists it only together with the bunker.
func bunkerFor(c *replicapb.Config, secondary, primary string) string {
	m := logformat.MemberIn(c, secondary)
	isAsynchronous := m.GetSettings().GetSynchronous() == protectionOff
	if m == nil || m.BunkerOf != "" || !isAsynchronous || primary == "" || secondary == primary {
		return ""
	}
	for _, bunker := range c.Members {
		if bunker.BunkerOf == primary {
			return bunker.Name
		}
	}
	return ""
}

// The bunker's side.

// bunkerLog describes this member's log, or returns nil if it is no bunker.
func (r *replica) bunkerLog() *replicapb.BunkerLog {
	if !r.open || !r.isBunker() {
		return nil
	}
	log := &replicapb.BunkerLog{Following: r.session != nil && r.session.alive()}
	log.Floor, log.Capacity = r.Ring().Reach(r.Head().Offset)
	if r.Header().Unreadable >= r.Ring().Oldest(r.Head().Offset) {
		log.Unreadable = r.Header().Unreadable
	}
	if l := r.link(r.Header().Primary); l != nil && l.known.GetRole() == primary && terms.Of(l.known).Is(r.Term()) {
		log.Kept = r.keptFrom(l.known)
	}
	return log
}

// keptFrom counts the bytes that a bunker has beyond a Primary's history. They may be the last copy of answered
// flushes, so it keeps them until a person removes it: B4.
func (r *replica) keptFrom(hello *replicapb.Hello) int64 {
	if !r.isBunker() || !r.usable() {
		return 0
	}
	common, diverged := r.commonOffset(hello)
	if !diverged {
		return 0
	}
	return r.Head().Offset - max(common, r.Ring().Oldest(r.Head().Offset))
}

// noteRead remembers whether a bunker could read its log at an offset. Nothing else ever reads it.
func (r *replica) noteRead(offset int64, length int) {
	switch was := r.Header().Unreadable; {
	case !r.isBunker() || r.closing() || offset < r.Ring().Oldest(r.Head().Offset):
	case length == 0 && offset > was:
		r.announce("replica.failed", "this bunker can't read its log at offset %d", offset)
		r.save(func(h *replicapb.Header) { h.Unreadable = offset })
	case was > 0 && offset <= was && was < offset+int64(length):
		r.save(func(h *replicapb.Header) { h.Unreadable = 0 })
	}
}

// beginAnew is a bunker's whole pass: its log is empty, and goes on at the Primary's end.
func (s *session) beginAnew() {
	restarted := s.restart(logformat.MarkOf(s.announced.Mark), func(h *replicapb.Header) { h.Repair = nil })
	if restarted {
		s.greetAll()
	}
}

// The Primary's side.

// bunker is the one that a Secondary relies on now, or nil.
func (l *link) bunker() *link {
	r := l.replica
	if !r.primary() {
		return nil
	}
	return r.link(bunkerFor(r.table.Config, l.name, r.table.Member))
}

// coverBlocker says why a Secondary and its bunker together may lack an answered flush, or returns "". The last quarter
// of the bunker's log is left for the time that a ticket needs to drop the Secondary.
func (l *link) coverBlocker() string {
	r, bunker := l.replica, l.bunker()
	log := bunker.condition.GetBunker()
	switch blocker := bunker.flushBlocker(); {
	case bunker.synchronous() == protectionOff && blocker == "":
		return "the bunker is set to be asynchronous"
	case !bunker.hasAllFlushes() && blocker != "":
		return "flushes do not wait for the bunker: " + blocker
	case !bunker.hasAllFlushes() || log == nil:
		return "the bunker is catching up"
	case bunker.logFlaw() != "":
		return "the bunker's log is of no use now: " + bunker.logFlaw()
	case !l.usable || l.conflicts():
		return "its copy is not known to be usable"
	case !l.knowsBunker():
		return "it has yet to get the settings by which it relies on the bunker"
	case log.Unreadable > 0 && l.acked <= log.Unreadable:
		return "the bunker can't read a part of its log"
	case l.acked < log.Floor:
		return "it has yet to reach the point at which the bunker's log begins"
	case !l.logged || r.Head().Offset-l.acked > log.Capacity-log.Capacity/4:
		return "it is behind by more than three quarters of the bunker's log"
	}
	return ""
}

// knowsBunker reports whether a Secondary's own log says that a takeover needs its present bunker.
func (l *link) knowsBunker() bool {
	r := l.replica
	isLogged := bunkerFor(r.Head().Config, l.name, r.table.Member) == l.bunker().name
	return isLogged && r.leading && l.acked >= max(l.bunkerChangedAt, r.epochEnd)
}

// noteBunkers after the log has got another configuration.
func (r *replica) noteBunkers(before *replicapb.Config) {
	for _, l := range r.links {
		if bunkerFor(before, l.name, r.table.Member) != bunkerFor(r.Head().Config, l.name, r.table.Member) {
			l.bunkerChangedAt = r.Head().Offset
		}
	}
}

// isCovered reports whether a Secondary and its bunker together have every flush that was answered.
func (l *link) isCovered() bool { return l.bunker() != nil && l.coverBlocker() == "" }

// logFlaw is the first flaw of a bunker beside being one, or "".
func (l *link) logFlaw() string {
	for _, f := range l.condition.GetFlaws() {
		if f.GetKind() != replicapb.Flaw_KIND_BUNKER {
			return f.GetText()
		}
	}
	return ""
}

// sendLimit is the offset beyond which a bunker would overwrite what a pledged Secondary lacks.
func (l *link) sendLimit() int64 {
	limit := int64(logformat.MaxOffset)
	if !l.isBunker() {
		return limit
	}
	r := l.replica
	for member, bunker := range r.Header().Pledge.GetBunkers() {
		if covered := r.link(member); covered != nil && bunker == l.name {
			limit = min(limit, covered.acked+min(l.condition.GetBunker().GetCapacity(), logformat.MaxSane/2))
		}
	}
	return limit
}

// sendEnd is the pass for a bunker that the log can't serve. Without volumes it needs only a place to go on from.
func (s *sender) sendEnd() {
	r := s.replica
	// It then forgets its log, which a site that a ticket lists may still need.
	if !s.wait(func() bool { return len(r.notes) == 0 && !r.edited() && !r.pledger.Needs(s.name) }) {
		return
	}
	s.passing, s.ack = true, nil
	if end := r.Head(); r.MakeDurable(end.Offset) {
		s.say(&replicapb.Frame{Kind: &replicapb.Frame_Pass{Pass: &replicapb.Pass{Mark: end.Proto(), Base: -1}}}, nil)
	}
}

// The side of a Secondary that relies on a bunker.

// reliedOn names the bunker whose log a takeover here needs, or returns "". It goes by the Primary of this member's
// last writes: a later term may be that of another takeover through the same bunker.
func (r *replica) reliedOn() string {
	if r.primary() {
		return ""
	}
	state := r.Fallback()
	return bunkerFor(state.Config, r.table.Member, state.Epoch().GetPrimary())
}

// bunkerObstacle says why this member can't get all that a bunker has, or returns "" if it can.
func (t *takeoverCheck) bunkerObstacle(name string) string {
	l := t.replica.link(name)
	switch {
	case l == nil || l.end == nil:
		return fmt.Sprintf("bunker %s is not connected", name)
	case l.hello == nil || t.pending(l):
		return fmt.Sprintf("bunker %s does not answer", name)
	case l.logFlaw() != "":
		return fmt.Sprintf("the log of bunker %s is of no use: %s", name, l.logFlaw())
	case l.hello.Role != secondary || !l.hello.Usable:
		return fmt.Sprintf("the log of bunker %s is not ready", name)
	case t.replica.Header().Replay == nil && l.condition.GetBunker().GetUnreadable() >= max(t.replica.Head().Offset, 1):
		return fmt.Sprintf("bunker %s can't read a part of its log", name)
	case slices.Contains(t.silent, l):
		return fmt.Sprintf("bunker %s sends nothing, so its log may be damaged", name)
	case t.keepsBranch(l):
		return fmt.Sprintf("bunker %s keeps the writes of an earlier Primary, and has none of the last one", name)
	}
	if _, passedOver := t.newerMembers(); slices.Contains(passedOver, name) {
		return fmt.Sprintf("the log of bunker %s does not reach back to the last write of this copy", name)
	}
	return ""
}

// keepsBranch reports whether a bunker takes no log, because it keeps writes that an earlier takeover has given up.
func (t *takeoverCheck) keepsBranch(l *link) bool {
	if t.byTicket || t.replica.Header().Replay != nil {
		return false // the ticket's list proves that it follows, and a replay has checked that before it began
	}
	// A bunker that has restarted since the Primary's loss can't tell. Its hello can, but only after a probe.
	_, isProbed := t.before[l]
	_, diverged := t.replica.commonOffset(l.hello)
	return l.condition.GetBunker().GetKept() > 0 || isProbed && diverged && t.abandoned(l)
}
