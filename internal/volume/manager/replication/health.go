package replication

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/torn"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

// logWarning is how soon a log must be full to be worth a condition.
const logWarning = time.Hour

// roughly a span of time, for people.
func roughly(d *durationpb.Duration) string {
	switch t := d.AsDuration(); {
	case t < time.Second:
		return fmt.Sprintf("%d ms", t.Milliseconds())
	case t < 2*time.Minute:
		return fmt.Sprintf("%.0f s", t.Seconds())
	case t < 2*time.Hour:
		return fmt.Sprintf("%.0f min", t.Minutes())
	default:
		return fmt.Sprintf("%.1f h", t.Hours())
	}
}

// lagText says how far a Secondary is behind.
func lagText(m *v1.ReplicaMember) string {
	switch {
	case m.Overflowed:
		return "behind by more than the log holds"
	case m.BehindBytes == 0:
		return "up to date"
	case m.Behind.AsDuration() > 0:
		return fmt.Sprintf("behind by %s (%s)", roughly(m.Behind), layout.Bytes(m.BehindBytes))
	case m.Role == roleNames[rolePrimary]: // news of later writes waits behind the batches
		return "behind by at least " + layout.Bytes(m.BehindBytes)
	}
	return "behind by " + layout.Bytes(m.BehindBytes)
}

// usability says in a few words whether a copy is usable, and why not.
func usability(f *v1.ReplicaFitness) string {
	switch {
	case isFit(f):
		return "usable"
	case len(f.Reasons) == 0:
		return "not usable"
	}
	return "not usable (" + records.ShortList(f.Reasons) + ")"
}

// explain a member: its summary, why it is not synchronous, and the next command. secondary is that end of the link.
func (r Replica) explain(m *v1.ReplicaMember, secondary *replicapb.Member, live *replicapb.State) {
	l := LinkTo(live, m.Site)
	leads := live.GetRole() == rolePrimary
	follows := m.Site == live.GetPrimary()
	fitness := secondaryFitness(m, live)
	usable := usability(fitness)
	if r.isBunker() && bunkerFault(live.GetFitness()) == "" {
		fitness, usable = &v1.ReplicaFitness{Verdict: verdictNames[verdictFit]}, "a bunker"
	}
	resume := fmt.Sprintf("holdfast replica resume %s --site %s", r, m.Site)
	switch phase := l.GetPhase(); {
	case phase == 0:
		m.Summary = "unknown"
	case phase == phaseConflict:
		m.Summary = "a Primary, too; nothing is replicated until one of the two sites takes over"
		if l.Role != rolePrimary {
			m.Summary = "it follows site " + l.Primary + ", a rival Primary; nothing is replicated until the site " +
				"whose writes are to count takes over"
		}
		m.Next = fmt.Sprintf("holdfast replica takeover %s --force", r)
		if m.Conflict != nil {
			m.Next = fmt.Sprintf("holdfast replica elect %s", r)
		}
	case !leads && !follows:
		m.Summary = "another Secondary"
	case phase == phaseResync:
		m.Summary = fmt.Sprintf("resynchronising, %d%% of %s compared, %s sent", m.ResyncDone*100/max(m.ResyncBytes, 1),
			layout.Bytes(m.ResyncBytes), layout.Bytes(m.ResyncCopied))
		if m.Remaining != nil {
			m.Summary += ", about " + roughly(m.Remaining) + " left"
		}
	case phase == phaseReplicating && !isFit(fitness):
		m.Summary = usable
	case phase == phaseReplicating:
		m.Summary = usable + ", " + lagText(m)
		if m.Remaining.AsDuration() >= time.Second {
			m.Summary += ", catches up in about " + roughly(m.Remaining)
		}
	case phase == phaseIdle && l.Role == 0:
		m.Summary = "connected, but its copy does not work yet, or any more"
		m.Next = "holdfast replica status at site " + m.Site + " says why"
	case phase == phaseIdle && !isFit(fitness) && follows:
		m.Summary = "connected, but this site takes nothing from it"
	case phase == phaseIdle && !isFit(fitness):
		m.Summary = "connected, but " + usable
	case phase == phaseIdle:
		m.Summary = "connected, and about to begin"
	case phase == phaseDisconnected && follows:
		m.Summary = "disconnected, so this copy may be behind; it is " + usable
		m.Next = fmt.Sprintf("holdfast replica takeover %s --dry-run", r)
	case phase == phaseDisconnected:
		m.Summary = "disconnected, and not heard since this site started"
		if fitness.Verdict != verdictNames[verdictUnknown] {
			m.Summary = fmt.Sprintf("disconnected, %s when last heard %s ago, %s", usable, roughly(fitness.Age),
				lagText(m))
		}
		m.Next = fmt.Sprintf("holdfast replica sites %s --probe", r.g.Config().Name)
	case follows:
		m.Summary = fmt.Sprintf("%s, so this copy may be behind; it is %s", m.State, usable)
		m.Next = resume
	default:
		m.Summary = fmt.Sprintf("%s, %s, %s", m.State, usable, lagText(m))
		m.Next = resume
	}
	switch {
	case m.Synchronous:
	case !leads && !follows:
		m.WhyNotSynchronous = "only links with the Primary can be synchronous"
	case secondary.Settings.GetSynchronous() == 0 && isBunker(secondary):
		m.WhyNotSynchronous = "it is set to be asynchronous"
	case secondary.Settings.GetSynchronous() == 0:
		m.WhyNotSynchronous = fmt.Sprintf("it is set to be asynchronous; at the Primary, holdfast replica set %s "+
			"--synchronous override changes that", r)
	case l.GetPhase() != phaseReplicating:
		m.WhyNotSynchronous = cmp.Or(l.GetUnlisted(), "the link is "+m.State)
	case !isFit(fitness):
		m.WhyNotSynchronous = "the Secondary is " + usable
	default:
		m.WhyNotSynchronous = cmp.Or(l.Unlisted, "it has not caught up yet")
	}
}

// judge a replica: its state, its summary and its conditions.
func (r Replica) judge(info *v1.ReplicaInfo, state *iodpb.StateResponse) {
	live, record := r.StateIn(state), r.Record()
	var j core.Verdict
	defer func() { info.Conditions = j.Conditions }()
	if live.GetRole() == rolePrimary {
		j.Conditions = r.unreplicatedMembers()
	}
	if why := r.work().obstacle; why != "" {
		j.Degraded = true
		j.Say("it applies nothing: %s", why)
	}
	if live.GetNeed().GetRestore() != "" {
		j.Say("a takeover is decided: this site becomes the Primary when its volumes have gone back")
	}
	stuck := r.stuckRestores(state)
	for _, words := range stuck {
		j.Degraded = true
		j.Say("%s", words)
	}
	unserved := state != nil && live == nil && (r.g.Tables.Unservable(r.id) != nil || !records.Startable(r.Log()))
	broken := unserved || live.GetError() != ""
	switch {
	case record.Sponsor != "":
		info.State = states.ReplicaCreating
		info.Summary = "Site " + record.Sponsor + " has not confirmed the replica yet."
		j.Say("it starts or is removed when site %s answers; holdfast replica delete %s --force does not wait",
			record.Sponsor, r)
		return
	case record.Leaving:
		info.State = states.ReplicaDeleting
		info.Summary = "The volumes get the rest of the log, which is deleted then."
		abandon := fmt.Sprintf("holdfast replica delete %s --force --abandon gives up what only the log has", r)
		if broken {
			j.Say("%s; %s", r.fault(live), abandon)
		} else if r.work().obstacle != "" {
			j.Say("%s", abandon)
		}
		return
	case state == nil:
		info.State = states.ReplicaFailed
		info.Summary = "The data path does not answer."
		j.Say("the data path (holdfast iod) does not answer; requests wait for it")
		return
	case broken:
		info.Summary = "The replica does not work at this site: " + r.fault(live) + "."
		info.State = states.ReplicaFailed
		if calls.NoSpace(errtag.In(live)) || live == nil && calls.NoSpace(r.g.Tables.Unservable(r.id)) {
			j.Say("%s; %s, and the replica goes on by itself", r.fault(live), records.FullAdvice)
		} else if len(stuck) == 0 {
			j.Say("%s; bring the disks back (holdfast disk list), or replace what was on them with holdfast replica "+
				"repair %s", r.fault(live), r)
		}
		return
	case live.GetAwaits() != "":
		info.State = states.ReplicaStarting
		info.Summary = "This site is the Primary, and refuses reads and writes."
		j.Say("%s", r.awaitedSiteText(live))
		return
	case live.GetRole() == 0 || live.Starting:
		info.State = states.ReplicaStarting
		info.Summary = "The replica reads its log, and asks the other sites for their roles."
		return
	}
	if r.isBunker() {
		r.judgeBunker(&j, info, live)
		return
	}
	r.judgeMember(&j, info, live)
	r.judgeStrictBunker(&j, live)
	if live.Role == rolePrimary {
		r.judgeCover(&j, info, live)
	}
	r.judgeBranch(&j, info, state)
	if failed := r.FailedParts(state); len(failed) > 0 {
		j.Degraded = true
		j.Say("the disks of %s have failed: bring them back, or run holdfast replica repair %s",
			records.ShortList(records.VolumeNames(failed)), r)
	}
	var usable []string
	for _, m := range info.Members {
		switch {
		case !m.Usable || m.State == phaseNames[phaseConflict]:
		case m.Connected:
			usable = append(usable, m.Site)
		default:
			usable = append(usable, fmt.Sprintf("%s (when last heard, %s ago)", m.Site, roughly(m.Fitness.Age)))
		}
		if live.Role == rolePrimary || m.Site == live.Primary || m.State == phaseNames[phaseConflict] {
			r.judgeLink(&j, m, live)
		}
	}
	info.State = states.ReplicaOK
	if j.Degraded || live.BunkerObstacle != "" { // that is no condition: a planned move needs no bunker
		info.State = states.ReplicaDegraded
	}
	switch {
	case live.Role == rolePrimary && len(usable) == 0:
		info.Summary = "This site is the Primary. No other site has a usable copy."
	case live.Role == rolePrimary:
		info.Summary = "This site is the Primary. Usable copies: " + strings.Join(usable, ", ") + "."
	case live.Replay != nil:
		info.Summary = "This site is taking over."
	case info.Usable && live.BunkerObstacle != "":
		info.Summary = "This site is a Secondary with a usable copy. A takeover may lose flushed writes, because " +
			live.BunkerObstacle + "."
	case info.Usable:
		info.Summary = "This site is a Secondary with a usable copy."
	case info.Fitness.Verdict == verdictNames[verdictGoesBack]:
		info.Summary = "This site is a Secondary that is being resynchronised. Snapshots keep its last usable state."
	default:
		info.Summary = "This site is a Secondary without a usable copy."
	}
}

// stuckRestores describes the volumes that can't go back to their last usable state.
func (r Replica) stuckRestores(state *iodpb.StateResponse) (all []string) {
	for _, v := range r.Bound() {
		why := snapshotting.FillObstacle(r.g.Config(), v, state.Volume(v.Id))
		if why != "" && snapshotting.IsReverting(v) {
			all = append(all, fmt.Sprintf("volume %s can't go back to its last usable state: %s", v.Name, why))
		}
	}
	return all
}

// judgeMember adds what is wrong with this site's own part.
func (r Replica) judgeMember(j *core.Verdict, info *v1.ReplicaInfo, live *replicapb.State) {
	degrade := func(format string, args ...any) {
		j.Degraded = true
		j.Say(format, args...)
	}
	switch {
	case live.Damage != "":
		degrade("this copy is not usable until the Primary has filled it: %s", live.Damage)
		if live.Primary == r.site() || live.Primary == "" {
			j.Say("if there is no Primary, run holdfast replica takeover %s at a Secondary, or with --force here", r)
		}
	case !info.Usable:
		degrade("this copy is %s", usability(info.Fitness))
	}
	for _, v := range live.Config.GetVolumes() {
		if words := r.tornText(v); words != "" {
			degrade("%s", words)
		}
		switch bad := torn.FirstBad(live, v, 0); {
		case r.copyObstacle(live, v) != "":
			degrade("volume %s is not copied further: %s", v.Name, r.copyObstacle(live, v))
		// A write there would fail.
		case bad != nil && snapshotting.IsReverting(layout.BoundAs(r.g.Config(), r.Log(), v.Number)):
			degrade("volume %s has bad blocks from byte %d on", v.Name, bad.Offset)
		case bad != nil && live.Role == rolePrimary:
			degrade("%s", r.badBlockAdvice(v.Name, bad))
		case bad != nil && info.Usable:
			degrade("volume %s has bad blocks from byte %d on, which the Primary lacks, too", v.Name, bad.Offset)
		}
	}
	if awaited := r.awaitedVolumes(live); live.Role == rolePrimary && len(awaited) > 0 {
		degrade("%s", awaitedVolumesText(awaited))
	}
	if info.NoSpareLog != "" {
		j.Say("log failure is set to replace, but %s", info.NoSpareLog)
	}
	if live.Throttle != "" {
		degrade("%s; holdfast replica stop %s lifts the protections, and sends nothing until holdfast replica "+
			"resume %[2]s", live.Throttle, r)
	}
	if live.Replay != nil {
		degrade("%s", r.replayText(live.Replay))
	}
	if live.Provisional && live.Role == rolePrimary {
		degrade("it has taken over provisionally, and the old Primary may take writes, too. When the two meet, "+
			"holdfast replica elect %s chooses; if that site is lost for good, holdfast replica takeover %[1]s "+
			"--force does", r)
	}
	if live.Offered != "" {
		degrade("it refuses writes until site %s answers whether it has taken the role; if that site is lost, "+
			"holdfast replica takeover %s --force takes the role back", live.Offered, r)
	}
	if err := r.g.listenErr; err != nil {
		degrade("other sites can't give this one commands: %v", err)
	}
	if log := r.Log(); layout.Copies(r.g.Config(), log) < int(log.Rules.GetMirrors()) {
		degrade("its log lacks a copy: holdfast volume show %s/%s", info.Group, log.Name)
	}
	if name := r.unknownPrimary(live); name != "" {
		degrade("it gets nothing from the Primary %s, which was added while this site was away; it asks the other "+
			"sites for its key", name)
	}
	if len(info.Members) == 0 {
		degrade("it has no Secondary: holdfast replica add %s --to SITE adds one", r)
	}
	if live.Frozen != "" {
		j.Say("it is frozen for a message of application %s: holdfast replica message unfreeze %s %[1]s ends that",
			live.Frozen, r)
	}
	if in := info.LogFullIn; in != nil && in.AsDuration() < logWarning {
		j.Say("the log is full in about %s at this rate: holdfast replica grow %s --log SIZE grows it", roughly(in), r)
	}
}

// judgeBranch says what has become of the writes that only this site had when another one took over.
func (r Replica) judgeBranch(j *core.Verdict, info *v1.ReplicaInfo, state *iodpb.StateResponse) {
	if b := info.Branch; b != nil {
		j.Say("a snapshot keeps %s of writes that never reached the site that took over; save what you need, "+
			"and run holdfast snapshot delete %s/%s",
			layout.Bytes(b.Written), info.Group, strings.Join(b.Snapshots, " "+info.Group+"/"))
	}
	for _, s := range r.marked(r.StateIn(state).GetBranch().GetLabel()) {
		switch verdict := r.g.snapshots.JudgeSnapshot(s, state); verdict.State {
		case snapshot.Broken:
			j.Degraded = true
			j.Say("writes that only this site had are lost, because snapshot %s is broken: %s; holdfast snapshot "+
				"delete %s/%[1]s ends this warning", s.Name, verdict.Reason, info.Group)
		case snapshot.Torn, snapshot.Damaged, snapshot.Unavailable:
			j.Say("snapshot %s is %s: %s", s.Name, verdict.State, verdict.Reason)
		}
	}
}

// awaitedVolumes are those that the log has added or grown, and the disk group has yet to.
func (r Replica) awaitedVolumes(live *replicapb.State) (names []string) {
	if r.isBunker() {
		return nil
	}
	for _, v := range live.GetConfig().GetVolumes() {
		if log := r.Log(); log != nil && layout.BoundAs(r.g.Config(), log, v.Number).GetLength() < v.Length {
			names = append(names, v.Name)
		}
	}
	return names
}

func awaitedVolumesText(names []string) string {
	return fmt.Sprintf("do not use %s yet: the old Primary has added or grown that, and this site follows when its "+
		"volumes have the earlier writes", records.ShortList(names))
}

// isBlocked reports whether the volumes get nothing more, because the disk group can't follow the log's configuration.
func (r Replica) isBlocked(live *replicapb.State) bool {
	return live.GetNeed().GetConfig() != nil && r.work().obstacle != ""
}

const blockedPrimaryText = "writes go only to the replica's log, and fail when it is full"

// awaitedSiteText describes a Primary that has started without a member which it must not go on without.
func (r Replica) awaitedSiteText(live *replicapb.State) string {
	return fmt.Sprintf("reads and writes fail until site %s is back, because its setting is synchronous fail. If that "+
		"site has not taken over, holdfast replica stop %s --site %[1]s goes on without it", live.Awaits, r)
}

// tornText says what a forced takeover has done to a volume, or returns "".
func (r Replica) tornText(v *replicapb.Volume) string {
	var harm string
	switch {
	case v.GetTorn():
		harm = fmt.Sprintf("volume %s may be a mix of older and newer blocks, since a takeover was forced, a "+
			"restore given up, or a torn snapshot restored", v.Name)
	case v.GetLacking() > 0:
		harm = fmt.Sprintf("the last %s of volume %s had not been copied when a takeover was forced; the old Primary "+
			"keeps them in snapshots", layout.Bytes(v.Lacking), v.Name)
	default:
		return ""
	}
	return fmt.Sprintf("%s. At the Primary, restore it from a snapshot, or check its data and run holdfast replica "+
		"accept %s %s", harm, r, v.Name)
}

func (r Replica) judgeLink(j *core.Verdict, m *v1.ReplicaMember, live *replicapb.State) {
	if live.Role != rolePrimary && m.Connected && m.State == phaseNames[phaseReplicating] && !m.Usable {
		j.Degraded = true
		j.Say("the copy of the Primary, site %s, is %s", m.Site, usability(m.Fitness))
	}
	if m.State != phaseNames[phaseReplicating] || live.Role == rolePrimary && !m.Usable {
		j.Degraded = true
		text := "site " + m.Site + ": " + m.Summary
		if m.Reason != "" && m.State != phaseNames[phaseReplicating] { // else the summary has it
			text += " (" + m.Reason + ")"
		}
		if m.Next != "" {
			text += "; " + m.Next
		}
		j.Say("%s", text)
	} else if m.Settings.GetSynchronous() != protectionNames[0] && !m.Synchronous {
		j.Say("the link with site %s is not synchronous: %s", m.Site, m.WhyNotSynchronous)
	}
	amount := ""
	if v := m.Verification; v.GetState() == states.VerifyDifferent {
		amount = layout.Bytes(v.Different)
	} else if live.Role == rolePrimary && layout.MemberNamed(r.Config(), m.Site).GetDiffers() {
		amount = "data" // another site has verified it, or a later verification has failed
	}
	if amount != "" {
		j.Degraded = true
		j.Say("%s differed at site %s when it was last verified. To overwrite that copy, run holdfast replica remove "+
			"%s --site %[2]s, and holdfast replica add %[3]s --to %[2]s --existing; if its data may be the right "+
			"one, run holdfast replica snapshot %[3]s there before. If that was a bad block, write it and verify again",
			amount, m.Site, r)
	}
}

// Judge adds what replication means for the health of a volume to j. It returns why that makes the volume fail, or "".
func (g *Group) Judge(j *core.Verdict, v *recordpb.Volume, state *iodpb.StateResponse) string {
	if v.Torn && v.Binding == nil {
		j.Degraded = true
		j.Say("%s", torn.Advice(g.Config(), v))
	}
	if v.Incomplete && v.Binding == nil {
		j.Degraded = true
		j.Say("it has left its replica before it was copied completely: holdfast volume delete %s/%s removes it",
			g.Config().Name, v.Name)
	}
	log := layout.LogOf(g.Config(), v)
	if v.Binding == nil || log.Replica.Sponsor != "" {
		return ""
	}
	r := g.replicaOf(log)
	live := r.StateIn(state)
	logged := layout.Configured(live.GetConfig(), v.Binding.Number)
	switch {
	case live == nil || live.Error != "":
		return fmt.Sprintf("replica %s does not work: %s; see holdfast replica show %[1]s", r, r.fault(live))
	case live.Awaits != "":
		j.Degraded = true
		j.Say("%s", r.awaitedSiteText(live))
	case r.isBlocked(live) && log.Replica.Leaving:
		j.Degraded = true
		j.Say("writes fail until it has the rest of the log of replica %s: %s", r, r.work().obstacle)
	case r.isBlocked(live) && live.Role == rolePrimary:
		j.Degraded = true
		j.Say("%s: %s", blockedPrimaryText, r.work().obstacle)
	case live.Role == rolePrimary && v.Length < logged.GetLength():
		j.Degraded = true
		j.Say("%s", awaitedVolumesText([]string{v.Name}))
	case r.tornText(logged) != "":
		j.Degraded = true
		j.Say("%s", r.tornText(logged))
	case live.Role != 0 && !live.Usable, slices.Contains(live.Incomplete, v.Binding.Number):
		j.Syncing = true
		j.Say("it can't be read until it is copied from the Primary: see holdfast replica show %s", r)
	}
	return ""
}
