package replication

import (
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// A repair is a renewal with what it means for people.
type repair struct {
	renewal
	// nextPrimary is the site that gets the Primary's role first; "": the roles stay.
	nextPrimary  string
	risks, notes []string
}

func (s replicaService) Repair(ctx context.Context, q *v1.RepairReplicaRequest) (*v1.RepairReplicaResponse, error) {
	m := &v1.RepairReplicaResponse{}
	return m, s.withReplica(q, func(r Replica) error {
		p, err := r.planRepair(ctx, q, 0)
		if err != nil {
			return err
		}
		if p.nextPrimary != "" && (q.DryRun || !q.Force) { // nobody is asked to accept what would be refused
			if err := p.handOver(ctx, true); err != nil {
				return err
			}
		}
		if !q.DryRun {
			if len(p.risks) > 0 && !q.Force {
				return unaccepted(p.risks)
			}
			if r, err = p.run(ctx, records.ByCaller(ctx, "replica repair "+r.name)); err != nil {
				return err
			}
		}
		m.Actions = p.actions
		m.Risks = p.risks
		m.Notes = p.notes
		m.Replica = r.info(ctx)
		return nil
	})
}

func unaccepted(risks []string) error {
	return refused("nothing was changed: %s; --force accepts that", strings.Join(risks, "; "))
}

// planRepair changes nothing. token is that of a rescue which was ordered before; 0: none.
func (r Replica) planRepair(ctx context.Context, q *v1.RepairReplicaRequest, token uint64) (*repair, error) {
	if record := r.Record(); record.Sponsor != "" || record.Leaving {
		return nil, refused("replica %s is being created or deleted: see holdfast replica show %[1]s", r)
	}
	state, err := r.g.m.Iod.State(ctx)
	if err != nil {
		return nil, err
	}
	p := &repair{renewal: renewal{r: r, parts: r.FailedParts(state), disks: q.Disks}}
	for _, name := range q.Volumes {
		v := layout.Find(r.g.Config(), name)
		if layout.LogOf(r.g.Config(), v) != r.Log() {
			return nil, notFound("replica %s has no volume or log %q; holdfast replica show %[1]s lists them", r, name)
		}
		if !records.ContainsVolume(p.parts, v.Id) {
			p.parts = append(p.parts, v)
			p.named = append(p.named, v)
		}
	}
	live := r.StateIn(state)
	leads := live.GetRole() == rolePrimary
	switch {
	case len(p.parts) == 0:
		return nil, refused("no disk of replica %s is known to have failed here. To give up a part all the same, name "+
			"it: holdfast replica repair %[1]s %s", r, r.Log().Name)
	case p.onlyLog() && (leads || r.rescuable(live) || token != 0):
		p.how = rescuing()
		p.weighStrictMembers(live)
	case live != nil && live.Role == 0 && !records.ContainsVolume(p.parts, r.id):
		return nil, refused("the log of replica %s is not known to have failed, and may have writes that no other "+
			"site has: %s. Repeat this when holdfast replica status %[1]s shows a role", r, r.fault(live))
	case leads:
		err = p.planHandOver(live)
	case r.isBunker():
		p.how = &replicapb.Renewal{Reason: "its log has new space"}
		p.risks = append(p.risks, "the bunker's log begins anew, so if its site is lost already, the writes that no "+
			"Secondary has are lost")
	default:
		p.planRefill(ctx, live)
	}
	if err != nil {
		return nil, err
	}
	p.weighSnapshots()
	_, err = r.g.Draft(p.apply)
	return p, err
}

// weighStrictMembers before a Primary's log is replaced while it works. The Primary then starts anew, and answers
// nothing until these members have caught up.
func (p *repair) weighStrictMembers(live *replicapb.State) {
	const noticeableLag = 1 << 20
	if len(p.named) == 0 {
		return // the log has failed, so nothing is answered now either
	}
	for _, l := range live.GetLinks() {
		settings := layout.MemberNamed(p.r.Config(), l.Member).GetSettings()
		strict := l.Listed && settings.GetSynchronous() == replicapb.Protection_PROTECTION_FAIL
		if strict && (!l.Connected || l.LagBytes > noticeableLag) {
			p.risks = append(p.risks, fmt.Sprintf("reads and writes may fail until site %s has caught up, because its "+
				"setting is synchronous fail; run holdfast replica wait %s first", l.Member, p.r))
		}
	}
}

// planHandOver: only a Secondary can be filled, so another site has to be the Primary meanwhile.
func (p *repair) planHandOver(live *replicapb.State) error {
	r := p.r
	for _, l := range live.Links {
		usable := isFit(fitnessInfo(l.Fitness, l.Usable))
		if l.Phase == phaseReplicating && usable && (p.nextPrimary == "" || l.Listed) {
			p.nextPrimary = l.Member
		}
	}
	if p.nextPrimary == "" {
		return refused("no other site replicates with a usable copy now, so nothing could fill %s. Bring the disks "+
			"back, or run holdfast replica takeover %s at a Secondary, and then repeat this",
			records.ShortList(records.VolumeNames(p.parts)), r)
	}
	p.how = &replicapb.Renewal{Reason: "it has new space for " + records.ShortList(records.VolumeNames(p.parts))}
	p.risks = append(p.risks, fmt.Sprintf("site %s becomes the Primary, and this site refuses writes", p.nextPrimary))
	p.notes = append(p.notes, fmt.Sprintf("Site %s fills this copy. When holdfast replica wait %s has ended, "+
		"holdfast replica migrate %[2]s brings the role back.", p.nextPrimary, r))
	return nil
}

// planRefill of a Secondary, or of a member whose role went with its log.
func (p *repair) planRefill(ctx context.Context, live *replicapb.State) {
	r := p.r
	primary, term := r.otherPrimary(ctx, live)
	unique := live.GetDiverged() || r.Record().GetLed() || primary == "" && live.GetRole() == 0
	p.how = &replicapb.Renewal{
		Reason: "it has new space for " + records.ShortList(records.VolumeNames(p.parts)), Unique: unique,
	}
	if unique {
		p.risks = append(p.risks, "this site may have been the Primary, and writes that only it has on the failed "+
			"disks or in its log are lost, even if the disks return")
	}
	// A takeover may have gone on without this site's last writes. Without its log, the site can't tell.
	if followed := r.Record().GetFollowedTerm(); !unique && live.GetRole() == 0 && followed != 0 && followed < term {
		p.how.Unique = true
		p.notes = append(p.notes, fmt.Sprintf("Site %s has become the Primary since this site last replicated, and "+
			"may lack its last writes. Volumes that keep their space stay in snapshots before-repair-…, if there is "+
			"room.", primary))
	}
	if primary == "" {
		p.risks = append(p.risks, "no other site answers as the Primary, and this copy is not usable until one has "+
			"filled it")
	} else if len(p.named) == len(p.parts) {
		p.risks = append(p.risks, "this copy is not usable until site "+primary+" has filled it")
	}
	own := layout.MemberNamed(r.Config(), r.site()).GetSettings()
	if LinkTo(live, primary).GetListed() && own.GetSynchronous() == replicapb.Protection_PROTECTION_FAIL {
		p.risks = append(p.risks, fmt.Sprintf("writes at site %s fail meanwhile, because the link is set so; run "+
			"holdfast replica set %s --synchronous override there first", primary, r))
	}
	switch {
	case primary != "":
		p.notes = append(p.notes, fmt.Sprintf("Site %s fills this copy, which is not usable until then: holdfast "+
			"replica wait %s follows that.", primary, r))
	case unique && p.onlyLog():
		p.notes = append(p.notes, fmt.Sprintf("If this site was the Primary, there is none now. Run holdfast replica "+
			"takeover %s at a Secondary: a synchronous one has every flushed write. Or go on here with holdfast "+
			"replica takeover %[1]s --force: the volumes may lack their last writes, so check them.", r))
	case unique:
		p.notes = append(p.notes, fmt.Sprintf("If this site was the Primary, there is none now: run holdfast replica "+
			"takeover %s at a Secondary.", r))
	}
}

// otherPrimary is the site that answers as the Primary now, and its term; "": none does.
func (r Replica) otherPrimary(ctx context.Context, live *replicapb.State) (name string, term uint64) {
	if l := LinkTo(live, live.GetPrimary()); l.GetConnected() && l.Role == rolePrimary {
		return l.Member, live.Term
	}
	brief, cancel := r.g.m.WithTimeout(ctx, calls.DefaultTimeout)
	defer cancel()
	fiber.Each(r.g.m.Scheduler, r.others(), calls.AtOnce, func(m *replicapb.Member) {
		answer, _ := askMember[*sitepb.MembershipResponse](brief, r, m, // a silent site is no Primary that answers
			&sitepb.MembershipRequest{Replica: r.Config().GetId()})
		if answer.GetLeads() {
			name = m.Name
			term = answer.LeadingTerm
		}
	})
	return name, term
}

// weighSnapshots of people that read through a volume which moves.
func (p *repair) weighSnapshots() {
	var broken []*recordpb.Volume
	for _, v := range p.parts {
		for _, s := range layout.SnapshotsOf(p.r.g.Config(), v) {
			if s.Snapshot.Use == 0 && layout.Saved(s) && s.Snapshot.Broken == "" {
				broken = append(broken, s)
			}
		}
	}
	if len(broken) > 0 {
		p.risks = append(p.risks, "these snapshots break: "+records.ShortList(records.VolumeNames(broken)))
	}
}

func (p *repair) handOver(ctx context.Context, dryRun bool) error {
	to, err := p.r.other(p.nextPrimary)
	if err != nil {
		return err
	}
	_, err = p.r.handOver(ctx, to, dryRun)
	return err
}

func (p *repair) run(ctx context.Context, why records.Cause) (_ Replica, err error) {
	if err := p.r.g.Space.BlankAhead(ctx, p.moved); err != nil { // before a role moves
		return p.r, err
	}
	if p.nextPrimary != "" {
		err = p.handOver(ctx, false)
	} else if p.how.Rescue != 0 {
		p.how.Rescue, err = p.r.rescue(ctx)
	}
	if err != nil {
		return p.r, err
	}
	return p.execute(ctx, why)
}

// RepairAdvice returns a clause on how replicated volumes get their data back after the loss of a disk, or "".
func (g *Group) RepairAdvice(disk *recordpb.Disk) string {
	affected := g.replicasOn(disk)
	if len(affected) == 0 {
		return ""
	}
	return fmt.Sprintf("; replica %s then fills its volumes again from the other sites", affected[0])
}

func (g *Group) replicasOn(disk *recordpb.Disk) []Replica {
	return slices.DeleteFunc(g.AllReplicas(), func(r Replica) bool {
		return !slices.ContainsFunc(r.parts(), func(v *recordpb.Volume) bool { return layout.UsesDisk(v, disk.Id) })
	})
}

// ReplaceDisk makes the edit that replaces a disk, and then repairs the replicas that have lost a part by it. It
// returns notes for the user. The caller must not hold the lock for changes. It moves no role. A Primary's log is
// rescued before, because the edit ends it.
func (g *Group) ReplaceDisk(
	ctx context.Context, why records.Cause, disk *recordpb.Disk, exchange records.Edit,
) ([]string, error) {
	affected := g.replicasOn(disk)
	tokens := map[string]uint64{}
	if len(affected) > 0 {
		defer g.m.Lock(&g.busy)()
	}
	err := g.Edit(ctx, why, false, func(next *recordpb.Group) error {
		if err := exchange(next); err != nil || rehearsal.Active(ctx) {
			return err
		}
		for _, r := range affected {
			lost := slices.DeleteFunc(r.parts(), func(v *recordpb.Volume) bool {
				return records.Startable(layout.ByID(next, v.Id))
			})
			if len(lost) == 1 && records.ContainsVolume(lost, r.id) {
				tokens[r.name], _ = r.rescue(ctx) // a Secondary refuses
			}
		}
		return g.Tables.Abandon(ctx, slices.DeleteFunc(slices.Clone(next.Volumes), func(v *recordpb.Volume) bool {
			return records.Startable(v) || !layout.UsesDisk(layout.ByID(g.Config(), v.Id), disk.Id)
		}))
	})
	if err != nil {
		return nil, err
	}
	var notes []string
	for _, r := range affected {
		if slices.ContainsFunc(r.parts(), func(v *recordpb.Volume) bool { return !records.Startable(v) }) {
			notes = append(notes, r.repairAfterReplacement(ctx, tokens[r.name])...)
		}
	}
	return notes, nil
}

func (r Replica) repairAfterReplacement(ctx context.Context, token uint64) (notes []string) {
	p, err := r.planRepair(ctx, &v1.RepairReplicaRequest{}, token)
	if err == nil && p.nextPrimary != "" {
		return []string{fmt.Sprintf("This site is the Primary of replica %s, and can't be filled in that role: "+
			"run holdfast replica repair %[1]s.", r)}
	}
	if err == nil {
		err = r.g.Space.BlankAhead(ctx, p.moved)
	}
	if err == nil {
		p.how.Rescue = token
		_, err = p.execute(ctx, records.ByCaller(ctx, "replica repair "+r.name))
	}
	if err != nil {
		return []string{fmt.Sprintf("Replica %s still needs holdfast replica repair %[1]s: %v.", r,
			calls.ForCaller(err))}
	}
	return append([]string{fmt.Sprintf("Replica %s has %s again.", r, records.ShortList(records.VolumeNames(p.parts)))},
		p.notes...)
}

// withoutSnapshots is the advice for a Secondary whose resynchronisation lacks room.
func (r Replica) withoutSnapshots() string {
	return fmt.Sprintf("holdfast dg add-disk %s --init PATH adds room, and holdfast replica resync %s --no-snapshots "+
		"goes on without it", r.g.Config().Name, r)
}

func (s replicaService) Resync(ctx context.Context, q *v1.ResyncReplicaRequest) (*v1.ResyncReplicaResponse, error) {
	m := &v1.ResyncReplicaResponse{}
	return m, s.withReplica(q, func(r Replica) error {
		live, err := r.state(ctx)
		if err != nil {
			return err
		}
		label := live.Kept
		branch := live.Kept != "" && live.Kept == live.Branch.GetLabel()
		if need := live.Need; need.GetSnapshot() != "" && need.Purpose != replicapb.Purpose_PURPOSE_MESSAGE {
			label = need.GetSnapshot()
			branch = need.Purpose == replicapb.Purpose_PURPOSE_BRANCH
		}
		switch {
		case live.Role == rolePrimary:
			return refused("this site is the Primary of replica %s: run the command at the Secondary", r)
		case live.Need.GetRestore() != "":
			return refused("a takeover is under way, and goes back to these snapshots: see holdfast replica show %s", r)
		case label == "":
			return refused("no resynchronisation of replica %s needs snapshots here now: see holdfast replica show "+
				"%[1]s", r)
		}
		m.Risks = []string{"this copy is not usable until the resynchronisation has ended, and if the Primary is " +
			"lost meanwhile, this site has nothing to go back to"}
		if branch {
			m.Risks = append(m.Risks, "the writes that only this site has, from its time as the Primary, are lost")
		}
		if !q.DryRun && !q.Force {
			return unaccepted(m.Risks)
		}
		if !q.DryRun {
			err = r.waive(ctx, label)
		}
		m.Replica = r.info(ctx)
		return err
	})
}

// waive the snapshots with a label, and delete them.
func (r Replica) waive(ctx context.Context, label string) error {
	g := r.g
	if _, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Waive{Waive: label}}); err != nil {
		return err
	}
	r.await(ctx, calls.DefaultTimeout, func(s *replicapb.State) bool { return s.GetNeed() == nil && !s.GetUsable() })
	defer g.snapshots.Hold()()
	kept := r.marked(label)
	return g.snapshots.ExecutePlan(ctx, snapshotting.Plan{
		Why:   records.ByCaller(ctx, "replica resync "+r.name),
		Apply: records.EditEach(kept, snapshotting.DeleteSnapshot), Evicted: kept, Force: true,
	})
}
