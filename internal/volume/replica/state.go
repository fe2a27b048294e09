package replica

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// State describes the replica whose log this is. It returns nil if the volume is not a log.
func (v *Volume) State() *replicapb.State {
	r := v.replica
	if r == nil {
		return nil
	}
	s := &replicapb.State{Fitness: r.fitness(), Survey: r.examiner.Survey(), SurveyWanted: r.examiner.SurveyWanted()}
	if failure := cmp.Or(r.down, r.failure); failure != nil {
		s.Error = failure.Error()
		s.ErrorTags = errtag.Of(failure).Wire()
	}
	for _, v := range r.bound {
		if v.isReleased() {
			s.Released = append(s.Released, v.number())
		}
		if v.released && v.unfinished {
			s.Unfinished = append(s.Unfinished, v.number())
		}
	}
	if !r.open {
		s.Rescuable = r.rescuer.Has()
		return s
	}
	h := r.Header()
	s.Role = r.role
	s.Term = h.Term
	s.Primary = h.Primary
	s.Starting = r.starting
	s.Offered = h.Offer.GetTo()
	s.Usable = r.usable()
	s.Kept = r.needs.Kept()
	s.KeptTime = h.Repair.GetKept().GetTime()
	s.Damage = h.Repair.GetDamage()
	s.End = r.Head().Position()
	s.Time = r.Head().Time
	s.Writes = r.Head().Writes
	s.Durable, s.Applied = r.Durable(), r.Applied().Offset
	s.LogSize = r.Ring().Size
	s.WriteRate = r.rate.perSecond()
	s.Config = r.Head().Config
	s.Branch = h.Branch
	s.Error = cmp.Or(s.Error, r.applyError)
	s.Need = r.needs.Current()
	s.Throttle = r.throttling().String()
	s.Diverged = r.hasBranch()
	s.Provisional = r.IsProvisional()
	s.Bunker = r.bunkerLog()
	s.Replay = r.replayState()
	if s.ReliesOn = r.reliedOn(); s.ReliesOn != "" {
		s.BunkerObstacle = (&takeoverCheck{replica: r}).bunkerObstacle(s.ReliesOn)
	}
	s.Bad = r.mender.Bad.Ranges()
	s.Mending = r.mender.HasSuspects()
	for _, v := range r.bound {
		if !v.released && r.copier.LacksContent(v.number()) {
			s.Incomplete = append(s.Incomplete, v.number())
		}
	}
	s.Mixed, s.MixedAhead = r.mixedVolumes()
	s.Frozen = r.inbox.Frozen().GetApplication()
	s.Applications = r.inbox.Applications()
	for _, l := range r.links {
		s.Links = append(s.Links, l.state())
		if r.starting && l.bySynchronous().fails {
			s.Awaits = l.name
		}
	}
	return s
}

// mixedVolumes returns the volumes that hold a mix of two states now, and those that will on the way to the log's end.
// Snapshots lie below the log, so its end does not tell what they get.
func (r *replica) mixedVolumes() (now, ahead []uint32) {
	for _, v := range r.Applied().Config.GetVolumes() {
		if v.Restoring || v.Torn {
			now = append(now, v.Number)
		}
	}
	for _, v := range r.bound {
		n := v.number()
		if !r.usable() && (r.patched[n] || r.patchedUnknown) && !slices.Contains(now, n) {
			now = append(now, n)
		}
	}
	for _, b := range r.Batches() {
		for _, v := range b.Note.GetConfig().GetVolumes() {
			if v.Restoring && !slices.Contains(ahead, v.Number) {
				ahead = append(ahead, v.Number)
			}
		}
	}
	return now, ahead
}

func (l *link) state() *replicapb.LinkState {
	r := l.replica
	s := &replicapb.LinkState{
		Member: l.name, Phase: l.phase(), Connected: l.end != nil, Rate: l.rate.perSecond(), Reason: l.reason,
		Fitness: l.fitness(), Usable: l.usable, Primary: l.known.GetPrimary(), Unreached: l.condition.GetUnreached(),
		Bunker: l.condition.GetBunker(), Conflict: l.conflict(),
	}
	switch {
	case l.hello != nil && l.hello.Role == 0: // it does not work
	case !r.Term().Succeeds(terms.Of(l.known)): // what it was before a takeover says nothing
		s.Role = l.known.GetRole()
	}
	switch session := r.session; {
	case r.primary():
		l.describeSecondary(s)
	case l.name == r.Header().Primary:
		s.Listed = r.believesListed()
		s.Unapplied = r.Head().Offset - r.Applied().Offset
		s.Reason = cmp.Or(r.applyBlocker(), s.Reason)
		if r.usable() {
			s.LagBytes = max(0, max(r.lastUpdate.GetEnd(), l.hello.GetEnd())-r.Durable())
		}
		if session != nil && session.announced != nil {
			s.PassBytes = session.announced.Bytes
			s.PassDone = session.done
			s.PassCopied = session.copied
		}
	}
	return s
}

func (l *link) describeSecondary(s *replicapb.LinkState) {
	r := l.replica
	s.Listed = l.hasAllFlushes() && l.flushBlocker() == ""
	if bunker := l.bunker(); bunker != nil {
		s.ReliesOn, s.Uncovered = bunker.name, l.coverBlocker()
	}
	s.Required = l.isRequired()
	s.Overflowed = !l.logged
	s.LagBytes = r.Head().Offset - l.acked
	s.LagWrites = r.Head().Writes - l.ackedWrites
	s.LagMilliseconds = l.lag().Milliseconds()
	if l.synchronous() != protectionOff && !s.Listed {
		s.Unlisted = cmp.Or(l.flushBlocker(), fmt.Sprintf("it is catching up, and lacks %d KiB", s.LagBytes>>10))
	}
	sender := l.sender
	if sender != nil && sender.ack != nil {
		s.Reason = cmp.Or(sender.ack.Waiting, s.Reason)
		s.Unapplied = sender.ack.Written - sender.ack.Applied
	}
	if sender != nil && sender.passing {
		s.PassBytes = sender.total
		s.PassDone = sender.done
		s.PassCopied = sender.copied
	} else if !l.logged && l.acked > 0 {
		s.PassBytes = r.Changes().BytesSince(r.Head().Config, l.acked)
	}
}

func (l *link) phase() replicapb.Phase {
	r := l.replica
	activity, stale := l.restraint()
	session := r.session
	switch {
	case l.conflicts():
		return replicapb.Phase_PHASE_CONFLICT
	case !r.primary() && l.name != r.Header().Primary:
	case activity == stopped:
		return replicapb.Phase_PHASE_STOPPED
	case activity == paused || l.hello.GetPaused() || !r.primary() && r.table.Paused:
		return replicapb.Phase_PHASE_PAUSED
	case stale:
		return replicapb.Phase_PHASE_STALE
	case r.primary() && l.streaming() && l.sender.ack.Usable, session != nil && session.announced == nil && r.usable():
		return replicapb.Phase_PHASE_REPLICATING
	case r.primary() && l.sender != nil && (l.sender.passing || l.sender.ack != nil), session != nil:
		return replicapb.Phase_PHASE_RESYNCHRONISING
	}
	if l.end == nil {
		return replicapb.Phase_PHASE_DISCONNECTED
	}
	return replicapb.Phase_PHASE_IDLE
}

// restraint says why the Primary of the two sends nothing. A Secondary goes by the Primary's own word: its
// configuration is that of the part of the log that it has reached, which may have a pause that is long over.
func (l *link) restraint() (activity replicapb.Activity, stale bool) {
	r := l.replica
	switch {
	case r.primary():
		return l.withheld()
	case l.hello.GetCondition() != nil:
		return l.hello.Activity, l.hello.Stale
	case l.hello == nil || r.session != nil && r.session.announced != nil:
		return 0, false
	}
	return logformat.MemberIn(r.table.Config, r.table.Member).GetActivity(), false
}
