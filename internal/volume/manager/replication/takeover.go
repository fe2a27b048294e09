package replication

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/torn"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// revertTimeout is how long a takeover waits for its volumes to go back to their kept state.
	revertTimeout = time.Minute
	// replayTimeout is how long it waits for a replay that goes on.
	replayTimeout = 24 * time.Hour
)

// Takeover does not take Group.busy: who has that may be waiting for the site that is lost.
func (s replicaService) Takeover(
	ctx context.Context, q *v1.TakeoverReplicaRequest,
) (*v1.TakeoverReplicaResponse, error) {
	r, err := s.replicaFor(q)
	if err != nil {
		return nil, err
	}
	before, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	q.Force = q.Force || q.Conflict != ""
	switch {
	case r.isBunker():
		return nil, r.refuseAtBunker()
	case q.Provisional && q.Force:
		return nil, invalid("a provisional takeover deposes nobody, and a forced one does: choose one")
	case before.Role == rolePrimary && !q.Force:
		return nil, refused("site %s is the Primary of replica %s already", r.site(), r)
	}
	var sites inquiry
	if !q.Force || q.DryRun { // a forced takeover waits for nobody, but its dry run must warn
		sites = r.inquireOfSites(ctx, before)
	}
	if sites.refusal != nil && !q.Force {
		return nil, sites.refusal
	}
	warnings := append(sites.warnings(), r.mountWarnings(ctx, before, q.Force)...)
	s.surveyedState(ctx, r.g) // the replica judges by what the manager knows now
	answer, err := r.takeOverOrForesee(ctx, q)
	if err != nil {
		return nil, err
	}
	m := &v1.TakeoverReplicaResponse{
		LastWrite: timeOf(answer.GetTime()), Synchronous: answer.GetListed(), Reverted: answer.GetReverting(),
		Notes: append(r.losses(before, answer, sites.left, q.Provisional), warnings...),
	}
	if answer.GetFitness().GetLoss() == replicapb.Fitness_LOSS_TERM {
		m.LastWrite = nil // The copy does not have all writes up to that time.
	}
	if !q.DryRun && answer.GetReplay() != nil {
		if err := r.awaitReplay(ctx, replayTimeout); err != nil {
			return nil, err
		}
	}
	if !q.DryRun {
		after, ok := r.await(ctx, revertTimeout, func(s *replicapb.State) bool { return s.GetRole() == rolePrimary })
		if !ok {
			return nil, refused("the takeover is decided, and waits: %s; see holdfast replica show %s",
				cmp.Or(r.work().obstacle, after.GetError(), "the volumes go back to their kept state"), r)
		}
		// A file system does not mount on a volume that has yet to grow.
		after, _ = r.await(ctx, revertTimeout, func(s *replicapb.State) bool {
			return len(r.awaitedVolumes(s)) == 0 || r.work().obstacle != ""
		})
		r.g.AwaitChange()
		if awaited := r.awaitedVolumes(after); len(awaited) > 0 {
			m.Notes = append(m.Notes, fmt.Sprintf("But %s. holdfast replica status %s shows when it is ready.",
				awaitedVolumesText(awaited), r))
		}
	}
	for _, old := range withoutBunkers(r.others()) {
		if stopsWrites(old) && !LinkTo(r.peek(ctx), old.Name).GetConnected() {
			m.Notes = append(m.Notes, fmt.Sprintf("Writes may fail while site %s is away, because its link is set "+
				"so: holdfast replica stop %s --site %[1]s lets them go on.", old.Name, r))
		}
	}
	m.Replica = r.info(ctx)
	return m, nil
}

// takeOverOrForesee gives a person's order, or its dry run.
func (r Replica) takeOverOrForesee(ctx context.Context, q *v1.TakeoverReplicaRequest) (*replicapb.Answer, error) {
	takeover := &replicapb.Takeover{
		Force: q.Force, AcceptLoss: q.AcceptLoss, Provisional: q.Provisional, Conflict: q.Conflict,
	}
	if q.DryRun {
		return r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Foresee{Foresee: takeover}})
	}
	return r.takeOver(ctx, takeover)
}

// takeOver gives the order. One order fetches only for some seconds from another Secondary, so it is repeated while its
// answer names a source.
func (r Replica) takeOver(ctx context.Context, takeover *replicapb.Takeover) (*replicapb.Answer, error) {
	for {
		answer, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Takeover{Takeover: takeover}})
		if err != nil || answer.GetSource() == "" {
			return answer, err
		}
	}
}

// stopsWrites when it is far behind. A synchronous link can't, before it has been up to date under this Primary.
func stopsWrites(m *replicapb.Member) bool {
	return m.Activity != replicapb.Activity_ACTIVITY_STOPPED &&
		(m.Settings.GetLatencyProtection() == replicapb.Protection_PROTECTION_FAIL ||
			m.Settings.GetLogProtection() == replicapb.LogProtection_LOG_PROTECTION_FAIL)
}

// losses says what a takeover costs. The members in left no longer have the replica.
func (r Replica) losses(
	before *replicapb.State, a *replicapb.Answer, left []string, provisional bool,
) (notes []string) {
	say := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	if before.Role == rolePrimary {
		for _, l := range before.Links {
			if !l.Connected && !layout.IsBunker(r.Config(), l.Member) {
				say("Site %s is not connected, and does not learn of this now. If it is a Primary, it still takes "+
					"writes.", l.Member)
			} else if l.Phase == phaseConflict && l.Role == rolePrimary {
				say("The other Primary becomes a Secondary, and keeps what only it has in snapshots.")
			}
			bunkerOf := layout.MemberNamed(r.Config(), l.Member).GetBunkerOf()
			if before.Provisional && bunkerOf != "" && bunkerOf != r.site() {
				say("FLUSHED WRITES MAY BE LOST: this site lacks all that site %s has written to bunker %s since the "+
					"provisional takeover, and fetches nothing more.", bunkerOf, l.Member)
			}
		}
		return notes
	}
	old := cmp.Or(before.Primary, "unknown")
	when := "the beginning"
	if a.GetTime() != 0 {
		when = time.Unix(0, a.Time).UTC().Format("2006-01-02 15:04:05.000 UTC")
	}
	loss := a.GetFitness().GetLoss()
	if loss == replicapb.Fitness_LOSS_DATA {
		say("This copy is not usable: %s. Check the volumes before you use them.", records.ShortList(a.Fitness.Reasons))
	}
	if r.couldFollow(before) != nil {
		say("Until this site can take that change, %s.", blockedPrimaryText)
	}
	switch {
	case a.GetReplay() != nil:
		say("%s", replayNote(before, a))
	case a.GetWithoutBunker() != "":
		say("FLUSHED WRITES MAY BE LOST, because %s. This site has the writes up to %s.", a.WithoutBunker, when)
	case before.Primary == r.site() && before.Usable:
		say("This site takes back the role that it had offered. Writes that another site has taken since are not here.")
	case loss == replicapb.Fitness_LOSS_TERM:
		say("This copy lacks ALL that site %s has written since it became the Primary. Its own last write, of %s, "+
			"belongs to an earlier Primary, and may be newer than those writes.", old, when)
		if a.GetReverting() {
			say("A resynchronisation was under way, so the volumes go back to that write. Other snapshots here " +
				"break if their cache has no room for that.")
		}
	case a.GetReverting():
		say("A resynchronisation was under way, so the volumes go back to %s. They lack all that the Primary has "+
			"written since. Other snapshots here break if their cache has no room for that.", when)
	case !before.Usable:
		say("The volumes do not match any state that the Primary ever had.")
	case loss == replicapb.Fitness_LOSS_UNFLUSHED && provisional:
		// The old Primary may still acknowledge flushes, through a bunker for example.
		say("This site has the writes up to %s. If site %s still runs, it may acknowledge more, and those writes do "+
			"not come here.", when, old)
	case loss == replicapb.Fitness_LOSS_UNFLUSHED:
		say("The link was synchronous when it ended, so this site has every flush that site %s had answered. Its last "+
			"write is of %s. If somebody there has stopped the link, changed its setting or deleted the replica "+
			"since, the later writes are not here.", old, when)
	case a.GetListed():
		say("The link was synchronous when this site last heard of it. Its last write is of %s. The setting lets site "+
			"%s go on alone: if it did, its later writes are not here.", when, old)
	default:
		say("The link is not known to have been synchronous. This site has the writes up to %s, and lacks all that "+
			"site %s has acknowledged since.", when, old)
	}
	for _, v := range before.Config.GetVolumes() {
		if bad := torn.FirstBad(before, v, 0); bad != nil && loss != replicapb.Fitness_LOSS_DATA {
			say("Volume %s has bad blocks from byte %d on, as at site %s. They read as errors.",
				v.Name, bad.Offset, old)
		}
	}
	for _, volume := range a.GetDropped() {
		say("Volume %s was added after that state. It is incomplete here, and leaves the replica.", volume)
	}
	for _, mark := range a.GetUntaken() {
		if len(r.marked(mark)) == 0 {
			say("The snapshots %s still waited in the log, and are not taken here. Any with that label are older.",
				labelOf(mark))
		}
	}
	if a.GetSource() != "" {
		say("Site %s has newer writes. The takeover fetches them first.", a.Source)
	} else if lag := LinkTo(before, before.Primary).GetLagBytes(); lag > 0 && a.GetTime() == before.Time &&
		a.GetReplay() == nil {
		say("When it was last heard, site %s was at least %s ahead.", old, layout.Bytes(lag))
	}
	for _, site := range a.GetPassedOver() {
		if layout.IsBunker(r.Config(), site) {
			say("Bunker %s has writes that this site lacks. It keeps them until you remove it.", site)
		} else {
			say("Site %s has writes that this site lacks. It keeps them in snapshots.", site)
		}
	}
	for _, l := range before.Links {
		switch bunkerOf := layout.MemberNamed(r.Config(), l.Member).GetBunkerOf(); {
		case l.Connected || l.Member == before.Primary:
		case bunkerOf == "":
			say("Site %s is not connected, and may have newer writes.", l.Member)
		case bunkerOf == before.Primary && a.GetWithoutBunker() == "":
			say("WARNING: bunker %s is not connected, and may have newer writes. If you can, bring it back first.",
				l.Member)
		}
	}
	if provisional {
		say("Site %s stays a Primary, too. When the two meet, holdfast replica elect %s shows what each has written, "+
			"and you choose one.", old, r)
	} else if before.Primary != "" && before.Primary != r.site() && !slices.Contains(left, before.Primary) {
		say("When site %s returns, it becomes a Secondary, and keeps what only it has in snapshots.", old)
	}
	if layout.MemberNamed(before.Config, r.site()).GetDiffers() {
		say("Where the two copies differ, only the volumes at site %s have its data, and later writes overwrite it: "+
			"take snapshots there first.", old)
	}
	if len(withoutBunkers(r.others())) > 1 {
		say("If the role has moved among the other sites meanwhile, both Primaries go on and report a conflict.")
	}
	return notes
}

func (s replicaService) Accept(ctx context.Context, q *v1.AcceptReplicaRequest) (*v1.AcceptReplicaResponse, error) {
	if g, err := s.groups.Named(q.Group); err == nil {
		if list := torn.OutsideReplicas(g.Config(), q.Volumes); list != nil {
			why := records.ByCaller(ctx, "replica accept "+records.ShortList(q.Volumes))
			return &v1.AcceptReplicaResponse{}, g.Edit(ctx, why, false, records.EditEach(list, torn.Accept))
		}
	}
	info, err := s.onReplica(ctx, q, func(r Replica) error {
		live, err := r.primaryState(ctx)
		if err != nil {
			return err
		}
		harmed, err := r.tornVolumes(live, q.Volumes)
		if err != nil {
			return err
		}
		for _, v := range harmed {
			if _, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Accept{Accept: v.Number}}); err != nil {
				return err
			}
		}
		return nil
	})
	return &v1.AcceptReplicaResponse{Replica: info}, err
}

// tornVolumes returns those of the named volumes that a forced takeover has left torn or incomplete. No names mean all.
func (r Replica) tornVolumes(live *replicapb.State, names []string) (tornVolumes []*replicapb.Volume, _ error) {
	all := live.Config.GetVolumes()
	for _, name := range names {
		if !slices.ContainsFunc(all, func(v *replicapb.Volume) bool { return v.Name == name }) {
			return nil, notFound("replica %s has no volume %q; holdfast replica show %[1]s lists them", r, name)
		}
	}
	for _, v := range all {
		named := len(names) == 0 || slices.Contains(names, v.Name)
		if named && r.tornText(v) != "" {
			tornVolumes = append(tornVolumes, v)
		}
	}
	if len(tornVolumes) == 0 {
		return nil, refused("there is nothing to accept: holdfast replica status %s names the volumes that a forced "+
			"takeover has left torn or incomplete", r)
	}
	return tornVolumes, nil
}
