package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// joinUnits is how close a member must be before flushes begin to wait for it.
const joinUnits = 2

// A peerProgress is what a Primary knows of another member's log.
type peerProgress struct {
	// acked is the offset up to which the member's log is durable.
	acked int64
	// ackedWrites counts the writes up to acked.
	ackedWrites int64
	// logged is true while this log still has everything from acked on.
	logged bool
	// stale is true if the log has overflowed for the member, and it gets nothing until a person resumes it.
	stale bool
	// awaited is true while flushes wait for the member. It is set before listed, and cleared only when the header no
	// longer lists the member (L12).
	awaited bool
	// listed is true if the member has caught up with all answered flushes. The header records it.
	listed bool
	// joinAt is the offset that acked must reach before an awaited member is listed.
	joinAt int64
	// bunkerChangedAt is the end of the last configuration that has changed which bunker the member relies on.
	bunkerChangedAt int64
	// flushTo is the offset that somebody waits for acked to reach.
	flushTo int64
	// slow is true if the member was awaited and has not advanced within its time-out. It ends when acked reaches
	// flushTo.
	slow bool
	// advanced is when the member last made progress, or a wait for it began.
	advanced time.Duration
	// furthest is the most that the member's log has ever had. To write that again after a restart is no progress.
	furthest int64
	// stalledSince is since when the member can't write and has taken nothing. It is 0 if it can write, or lacks
	// nothing.
	stalledSince time.Duration
	// stalledAt is acked as watchProgress last saw it.
	stalledAt int64
	// graceUntil is how long a Primary that has just started counts the member as reachable without a connection.
	graceUntil time.Duration
	// patientUntil is how long writes that need the member wait after its connection has ended, before they fail.
	patientUntil time.Duration
}

// requestFlushEverywhere asks for the log to be durable up to an offset, here and on all members that flushes wait for.
func (r *replica) requestFlushEverywhere(offset int64) {
	r.RequestFlush(offset)
	for _, l := range r.links {
		if l.awaited && offset > l.flushTo {
			if l.acked >= l.flushTo {
				l.advanced = r.Loop.Now()
			}
			l.flushTo = offset
		}
	}
}

// safe is the offset up to which flushes may be answered.
func (r *replica) safe() int64 {
	offset := r.Durable()
	if r.lacksPledgedMember() {
		offset = min(offset, r.answeredFlush)
	}
	for _, l := range r.links {
		if l.awaited {
			offset = min(offset, l.acked)
		}
	}
	return offset
}

// hasAllFlushes reports whether the member lacks no flush that was answered. A listed one lacks some while it refills a
// damaged log.
func (l *link) hasAllFlushes() bool { return l.listed && l.acked >= l.replica.answeredFlush }

// overdue reports whether the member is not reachable, and has had its time to connect again.
func (l *link) overdue() bool { return !l.reachable() && !l.mayReturn() }

// mayReturn reports whether nothing but its connection is missing, and only since a moment. Its data path may just be
// restarting.
func (l *link) mayReturn() bool {
	return l.end == nil && l.activity() == 0 && l.replica.Loop.Now() < l.patientUntil
}

// These results of flushBlocker pass by themselves while the member is connected.
const (
	resynchronising = "it is being resynchronised"
	flushIsLate     = "it has not answered a flush in time"
)

// flushBlocker says why a member can't take flushes now. The result is empty if the member can.
func (l *link) flushBlocker() string {
	switch {
	case l.activity() == stopped:
		return "it is stopped"
	case l.activity() == paused || l.hello.GetPaused():
		return "it is paused"
	case l.end != nil && l.disabled():
		return "it can't write"
	case !l.reachable():
		return "it is disconnected"
	case l.condition.GetBunker().GetKept() > 0:
		return "it keeps writes that a takeover has gone on without"
	case l.stale:
		return "it is stale"
	case !l.logged || l.sender != nil && l.sender.ack != nil && !l.sender.ack.Usable:
		return resynchronising
	case l.slow:
		return flushIsLate
	}
	return ""
}

func (l *link) synchronous() replicapb.Protection {
	if l.activity() == stopped {
		return protectionOff
	}
	return l.settings().GetSynchronous()
}

// isRequired reports whether writes fail rather than go on without the member. That holds once it has been listed.
func (l *link) isRequired() bool { return l.listed && l.synchronous() == protectionFail }

func (l *link) bySynchronous() throttle {
	if l.isRequired() && l.flushBlocker() != "" {
		return throttle{bySynchronous, l.name, l.slow || !l.mayReturn()}
	}
	return throttle{}
}

// unsynchronised returns the error for writes and flushes while a member that must have them does not take them.
func (r *replica) unsynchronised() error {
	for _, l := range r.links {
		if t := l.bySynchronous(); t.fails {
			return t.err()
		}
	}
	if t := r.byTicket(); t.fails {
		return t.err()
	}
	return nil
}

// unstartable returns why a Primary's start does not end by itself, or nil if it will.
func (r *replica) unstartable() error {
	if fault := r.applyFault(); fault != "" && !r.leading && len(r.notes) > 0 { // its epoch finds no room
		return throttle{byVolume, fault, true}.err()
	}
	return r.unsynchronised()
}

// listStep returns the next change of the member's place on the list, or nil if none is due.
func (l *link) listStep() func(*link) {
	r := l.replica
	wanted := l.synchronous() != protectionOff
	stuck := l.acked < l.flushTo && r.Loop.Now()-l.advanced > l.timeout()
	switch {
	case l.awaited && stuck && !l.slow:
		return func(l *link) { l.slow = true }
	case l.slow && l.acked >= l.flushTo:
		return func(l *link) { l.slow = false }
	case l.awaited && (!wanted || l.flushBlocker() != "" && !l.isRequired()) && !r.pledger.Needs(l.name):
		return (*link).unlist
	case !l.awaited && wanted && l.streaming() && l.flushBlocker() == "" && r.Head().Offset-l.acked <= joinUnits*r.unit:
		return (*link).await
	case l.awaited && !l.listed && l.acked >= l.joinAt:
		return (*link).list
	}
	return nil
}

func (l *link) await() {
	r := l.replica
	l.awaited, l.joinAt = true, r.Head().Offset
	r.requestFlushEverywhere(l.joinAt)
}

func (l *link) list() {
	l.listed = true
	if r := l.replica; r.save(r.recordLinks) {
		r.announce("replica.synchronous", "flushes wait for %s", l.name)
	}
}

// unlist a member. Flushes go on without it only when that is durable: L12.
func (l *link) unlist() {
	r := l.replica
	was := l.listed
	why := cmp.Or(l.flushBlocker(), "synchronous is off")
	l.listed = false
	if was && !r.save(r.recordLinks) {
		return
	}
	l.awaited = false
	if was {
		r.announce("replica.asynchronous", "flushes no longer wait for %s: %s", l.name, why)
	}
}

// keepList moves members on and off the list, and ends the start of a Primary.
func (r *replica) keepList() {
	var step func(*link)
	var next *link
	due := func() bool {
		step = nil
		if !r.primary() || !r.leading {
			return false
		}
		if r.pledger.IsDue() {
			step = func(*link) { r.changePledge() }
			return true
		}
		for _, next = range r.links {
			step = next.listStep()
			if step != nil {
				return true
			}
		}
		return r.starting && r.started() || len(r.flushing) > 0 && r.unsynchronised() != nil
	}
	for r.wait(due) {
		if step != nil {
			step(next)
		} else if r.starting && r.started() {
			r.starting, r.down = false, nil
		}
		r.answer()
	}
}

// started reports whether the listed members have this epoch (L5), and all others had a moment to report a higher term.
// After a hand-over nobody has a tail that this log lacks, so the listed members need not confirm that.
func (r *replica) started() bool {
	unheard := func(l *link) bool { // one that has not read its log knows no term
		return l.hello.GetRole() == 0 && l.hello.GetTerm() == 0 && l.activity() != stopped
	}
	return (r.seamless || r.safe() >= r.epochEnd) && !r.outranked() &&
		(r.Loop.Now() >= r.listenUntil || !slices.ContainsFunc(r.links, unheard))
}

func (r *replica) recordLinks(h *replicapb.Header) {
	if h.Role != primary || !r.primary() {
		return
	}
	h.Links = r.linkRecords()
}

func (r *replica) linkRecords() (records []*replicapb.LinkRecord) {
	for _, l := range r.links {
		if l.logged || l.listed || l.stale {
			records = append(records, &replicapb.LinkRecord{
				Member: l.name, Offset: l.acked, Writes: l.ackedWrites, Listed: l.listed, Stale: l.stale,
			})
		}
	}
	return records
}

func (r *replica) recordOf(l *link) *replicapb.LinkRecord {
	for _, record := range r.Header().Links {
		if record.Member == l.name {
			return record
		}
	}
	return nil
}

func (r *replica) linksMoved() bool {
	return slices.ContainsFunc(r.links, func(l *link) bool {
		record := r.recordOf(l)
		return l.logged && l.acked != record.GetOffset() || l.stale != record.GetStale()
	})
}

// restoreLinks from the header, when a Primary begins.
func (r *replica) restoreLinks() {
	for _, l := range r.links {
		l.peerProgress = peerProgress{graceUntil: r.Loop.Now() + l.timeout(), advanced: r.Loop.Now()}
		if record := r.recordOf(l); record != nil {
			l.acked = min(record.Offset, r.Head().Offset)
			l.ackedWrites = record.Writes
			l.logged = l.acked >= r.Ring().Oldest(r.Head().Offset) && !record.Stale
			l.awaited = record.Listed
			l.listed = record.Listed
			l.stale = record.Stale
		}
	}
}

// believesListed is what a Secondary has last heard. One that has paused itself hears nothing, and knows better.
func (r *replica) believesListed() bool { return r.lastUpdate.GetListed() && !r.table.Paused }
