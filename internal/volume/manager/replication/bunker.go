package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// replayPatience is how long a command waits for a replay that does not go on.
const replayPatience = 10 * time.Second

func isBunker(m *replicapb.Member) bool { return m.GetBunkerOf() != "" }

func (r Replica) isBunker() bool { return layout.IsBunker(r.Config(), r.site()) }

// withoutBunkers returns the members that have volumes.
func withoutBunkers(all []*replicapb.Member) []*replicapb.Member {
	return slices.DeleteFunc(slices.Clone(all), isBunker)
}

func (r Replica) refuseAtBunker() error {
	return refused("this site is a bunker of replica %s, and has no volumes: run the command at another site", r)
}

// makeBunker of a new member, for this site.
func (c *enrollment) makeBunker(m *replicapb.Member, q *v1.NewSecondary) {
	here := c.g.Config().Site.Name
	m.BunkerOf = here
	if m.Settings != nil && (q.Settings == nil || q.Settings.Synchronous == nil) {
		m.Settings.Synchronous = replicapb.Protection_PROTECTION_OVERRIDE
	}
	if q.Existing || q.Equal || q.Checkpoint != "" {
		c.addMismatch(errors.New("a bunker has no volumes, so it takes neither existing ones nor a checkpoint"))
	}
	for _, other := range c.config.Members {
		if other.BunkerOf == here {
			c.addMismatch(fmt.Errorf("site %s has the bunker %s already: remove that one first", here, other.Name))
		}
	}
}

// bunkerInfo describes another member that is a bunker.
func (r Replica) bunkerInfo(m *replicapb.Member, live *replicapb.State) *v1.ReplicaMember {
	info, l := r.memberInfo(m, live), LinkTo(live, m.Name)
	serves := live.GetRole() == rolePrimary && m.BunkerOf == r.site()
	info.Role, info.BunkerOf = "bunker", m.BunkerOf
	info.Synchronous = serves && l.GetListed() && l.Connected
	info.Summary = info.State
	if !serves {
		info.Next, info.Overflowed, info.Behind, info.BehindBytes, info.BehindWrites = "", false, nil, 0, 0
		info.WhyNotSynchronous = "it takes only the log of site " + m.BunkerOf
	}
	switch fault := bunkerFault(l.GetFitness()); {
	case l.GetBunker().GetKept() > 0:
		info.Summary = keptText(m.Name, l.Bunker.Kept)
		info.Next = ""
	case !l.GetConnected():
		info.State = phaseNames[phaseDisconnected]
		info.Summary = info.State
	case !serves:
		info.State = phaseNames[phaseIdle]
		info.Summary = "connected; " + info.WhyNotSynchronous
	case fault != "":
		info.Summary = "connected, but " + fault
	case l.Phase == phaseReplicating:
		info.Summary = lagText(info)
	}
	switch {
	case info.Synchronous:
		info.WhyNotSynchronous = ""
	case serves && m.Settings.GetSynchronous() != 0:
		info.WhyNotSynchronous = cmp.Or(l.GetUnlisted(), "it has not caught up yet")
	}
	return info
}

// strictBunker is the bunker without which a site's writes are to fail, or nil.
func (r Replica) strictBunker(site string) *replicapb.Member {
	for _, m := range r.others() {
		strict := m.Settings.GetSynchronous() == replicapb.Protection_PROTECTION_FAIL
		if m.BunkerOf == site && strict && m.Activity != replicapb.Activity_ACTIVITY_STOPPED {
			return m
		}
	}
	return nil
}

// judgeStrictBunker adds that the setting fail protects nothing. It counts only once the bunker has caught up.
func (r Replica) judgeStrictBunker(j *core.Verdict, live *replicapb.State) {
	m := r.strictBunker(r.site())
	if m == nil || LinkTo(live, m.Name).GetConnected() || live.Throttle != "" {
		return
	}
	j.Degraded = true
	if live.Role != rolePrimary {
		j.Say("%s", r.unreachedBunkerText(r.site(), m.Name))
	} else if !LinkTo(live, m.Name).GetRequired() {
		j.Say("writes go on without bunker %s in spite of its setting fail, because it has not caught up since this "+
			"site became the Primary, or since it was added or stopped", m.Name)
	}
}

func (r Replica) unreachedBunkerText(site, bunker string) string {
	return fmt.Sprintf("site %s does not reach its bunker %s, whose setting is synchronous fail: repair that link, or "+
		"run holdfast replica stop %s --site %[2]s at the Primary", site, bunker, r)
}

// bunkerFault says what is wrong with a bunker beside having no volumes, or returns "".
func bunkerFault(f *replicapb.Fitness) string {
	return records.ShortList(slices.DeleteFunc(slices.Clone(f.GetReasons()), func(reason string) bool {
		return reason == replicapb.BunkerReason
	}))
}

func keptText(bunker string, bytes int64) string {
	return fmt.Sprintf("it keeps %s of writes that a takeover has gone on without, and takes nothing more. To give "+
		"them up, run holdfast replica remove with --site %s at the Primary, and add the bunker again",
		layout.Bytes(bytes), bunker)
}

// judgeCover adds what keeps bunkers from protecting a Primary's writes.
func (r Replica) judgeCover(j *core.Verdict, info *v1.ReplicaInfo, live *replicapb.State) {
	for _, m := range info.Bunkers {
		keeps := LinkTo(live, m.Site).GetBunker().GetKept() > 0
		if !keeps && (m.BunkerOf != r.site() || m.State == phaseNames[phaseReplicating]) {
			continue
		}
		j.Degraded = true
		if m.Next != "" {
			j.Say("bunker %s: %s; %s", m.Site, m.Summary, m.Next)
		} else {
			j.Say("bunker %s: %s", m.Site, m.Summary)
		}
	}
	for _, m := range info.Members {
		if m.WhyNotCovered != "" {
			j.Degraded = true
			j.Say("a takeover at site %s may lose flushed writes, in spite of bunker %s: %s", m.Site, m.ReliesOn,
				m.WhyNotCovered)
		}
	}
}

// judgeBunker is the judgement of this site's own part, if that is a bunker.
func (r Replica) judgeBunker(j *core.Verdict, info *v1.ReplicaInfo, live *replicapb.State) {
	info.State = states.ReplicaDegraded
	info.Summary = "This site is the bunker of site " + info.BunkerOf + "."
	l := LinkTo(live, info.BunkerOf)
	switch fault := bunkerFault(live.Fitness); {
	case live.Bunker.GetKept() > 0:
		j.Say("%s", keptText(r.site(), live.Bunker.Kept))
	case live.Bunker.GetUnreadable() > 0:
		j.Say("it can't read its log at offset %d, so it covers no site that lacks that: check its disks",
			live.Bunker.Unreadable)
	case live.Primary != "" && live.Primary != info.BunkerOf:
		info.State = states.ReplicaOK
		info.Summary += " It takes nothing while site " + live.Primary + " is the Primary."
	case l.GetPhase() != phaseReplicating:
		j.Say("its link to site %s is %s", info.BunkerOf, phaseName(l))
	case fault != "":
		j.Say("%s", fault)
	default:
		info.State = states.ReplicaOK
	}
}

func replayInfo(s *replicapb.ReplayState) *v1.ReplicaReplay {
	if s == nil {
		return nil
	}
	return &v1.ReplicaReplay{
		Bunker: s.Bunker, MissingBytes: s.Missing, Missing: milliseconds(s.MissingMilliseconds), Obstacle: s.Obstacle,
	}
}

// replayText says how far a replay is, and what a person can do.
func (r Replica) replayText(s *replicapb.ReplayState) string {
	text := "the takeover replays the log of bunker " + s.Bunker
	if s.Missing > 0 {
		text += fmt.Sprintf(", and has yet to get %s (%s of writes)", layout.Bytes(s.Missing),
			roughly(milliseconds(s.MissingMilliseconds)))
	}
	if s.Obstacle == "" {
		return text
	}
	return fmt.Sprintf("%s; it waits, because %s. It goes on by itself when it can; holdfast replica takeover %s "+
		"--accept-loss ends it without the rest", text, s.Obstacle, r)
}

// awaitReplay returns nil when this site is the Primary. Giving up changes nothing: the replay goes on (B4).
func (r Replica) awaitReplay(ctx context.Context, limit time.Duration) error {
	m := r.g.m
	movedAt := m.Now()
	live, _ := r.await(ctx, limit, func(s *replicapb.State) bool {
		if s.GetReplay() != nil && s.Replay.Obstacle == "" {
			movedAt = m.Now()
		}
		return s.GetRole() != 0 && s.Replay == nil || m.Now() > movedAt+replayPatience
	})
	switch {
	case live.GetRole() == rolePrimary:
		return nil
	case live.GetReplay() != nil:
		return refused("%s", r.replayText(live.Replay))
	}
	return refused("the takeover has not ended with this site as the Primary: see holdfast replica status %s", r)
}

// replayNote says what a takeover through a bunker gets.
func replayNote(before *replicapb.State, a *replicapb.Answer) string {
	text := fmt.Sprintf("The takeover gets all that bunker %s has: %s more than this site.", a.Replay.Bunker,
		layout.Bytes(a.Replay.Missing))
	switch {
	case before.Replay != nil:
		return text + " It has begun already."
	case a.GetFitness().GetLoss() == replicapb.Fitness_LOSS_UNFLUSHED:
		return text + fmt.Sprintf(" The bunker was synchronous when its link ended, so no write is lost that site %s "+
			"had flushed, unless somebody there has stopped that link or changed its setting since.", before.Primary)
	case a.Listed:
		return text + fmt.Sprintf(" The bunker was synchronous when it last heard site %s. No flushed write is lost, "+
			"unless that site has gone on without the bunker since.", before.Primary)
	}
	return text + fmt.Sprintf(" The bunker is not known to have been synchronous, so the last writes of site %s may "+
		"be lost.", before.Primary)
}
