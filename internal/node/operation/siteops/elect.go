package siteops

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// Election is holdfast site elect.
var Election = operation.Define("site-election", planElection).ForGroup()

const stepHandOver = "hand-over"

type election struct {
	*operation.Env
	plan        *operation.Plan
	group, here string
	// holder had the ticket when the election began.
	holder string
	// losers are the other sites that may serve the group.
	losers []string
	// conflicts are the group's replicas that have a rival Primary.
	conflicts []*v1.ReplicaInfo
	// unopposed are those that were taken over provisionally, and have no other member any more.
	unopposed []*v1.ReplicaInfo
}

func planElection(ctx context.Context, env *operation.Env, q *v1.SiteElection) (*operation.Plan, error) {
	p := &operation.Plan{Title: "elect this site for " + q.Group, Lock: "global/" + q.Group}
	e := &election{Env: env, plan: p, group: q.Group}
	if err := e.look(ctx); err != nil {
		return nil, err
	}
	p.Preview = &v1.SiteOutcome{Conflicts: e.conflicts}
	if !e.Begun(stepHandOver) && !e.Begun(stepStart) {
		if err := e.mayElectReplicas(ctx); err != nil {
			return nil, err
		}
		e.addDecision()
	}
	if e.holder != e.here && e.holder != "" {
		p.Step(stepHandOver, "have site "+e.holder+" hand the ticket over", e.handOver)
		return p, nil
	}
	for _, loser := range e.losers {
		p.Step("yield/"+loser, "end the takeover at site "+loser, func(ctx context.Context) error {
			return operation.Tell(ctx, e.Site(loser), &v1.YieldGroupRequest{Group: e.group})
		})
	}
	p.Step(stepStart, "order the group online", e.serve)
	return p, nil
}

// look fails if this site can't be elected.
func (e *election) look(ctx context.Context) error {
	replicas, err := replicasOf(ctx, e.Env, e.group)
	if err != nil {
		return err
	}
	here, g, err := lookAtGroup(ctx, e.Env, e.group)
	if err != nil {
		return err
	}
	if g == nil || here == "" {
		return refusal("holdfast replica elect chooses for a replica", "%s is no global group", e.group)
	}
	e.here, e.holder = here, e.Remember("holder", g.GetHolder())
	if err := e.lookAtSites(g); err != nil {
		return err
	}
	for _, replica := range replicas {
		if err := e.lookAtReplica(ctx, replica); err != nil {
			return err
		}
	}
	if len(e.conflicts) == 0 && !slices.ContainsFunc(g.GetSites(), (*v1.GroupAtSite).GetProvisional) && !e.Resumed() {
		return refusal("holdfast site list shows where it runs", "%s needs no election", e.group)
	}
	servesHere := func(at *v1.GroupAtSite) bool { return at.GetSite() == e.here && len(at.GetNodes()) > 0 }
	if !slices.ContainsFunc(g.GetSites(), servesHere) {
		e.plan.Note("warning: %s is not online here. If this site wins and can't start it, it runs nowhere: see "+
			"holdfast explain group %[1]s.", e.group)
	}
	return nil
}

func (e *election) lookAtSites(g *v1.GlobalGroup) error {
	if g.GetHolder() != e.holder && g.GetHolder() != e.here {
		return refusal("holdfast site list shows where it runs", "the ticket of %s has moved meanwhile", e.group)
	}
	for _, at := range g.GetSites() {
		switch site := at.GetSite(); {
		case site == e.here:
		case site != g.GetHolder() && !at.GetProvisional() && !at.GetActive():
		case !at.GetCurrent():
			return refusal("if it is lost for good: holdfast site takeover "+e.group,
				"an election needs site %s, which does not answer", site)
		default:
			e.losers = append(e.losers, site)
			e.plan.Risk(RiskGroupStops, e.group, fmt.Sprintf("Site %s stops %s.", site, e.group), "site", site)
		}
	}
	return nil
}

func (e *election) lookAtReplica(ctx context.Context, replica string) error {
	r, err := showReplica(ctx, e.Env, replica)
	isAlone := !slices.ContainsFunc(r.GetMembers(), (*v1.ReplicaMember).GetConnected)
	switch {
	case err != nil:
		return err
	case r.GetRole() != states.RolePrimary:
		return refusal("run the command at site "+r.GetPrimary(), "this site is not a Primary of replica %s", replica)
	case len(apiview.Rivals(r)) > 0:
		e.conflicts = append(e.conflicts, r)
		e.plan.Risk(RiskWritesLost, nameOf(r), keptInSnapshots(r), "conflict", apiview.ConflictID(r))
	case len(r.GetMembers()) == 0: // a person has given the other copy up
		if r.GetProvisional() {
			e.unopposed = append(e.unopposed, r)
		}
	case r.GetProvisional() || isAlone:
		next := fmt.Sprintf("see holdfast replica status %s; if that copy is lost for good, run holdfast replica "+
			"remove %[1]s --site %s --force, and repeat this", nameOf(r), r.Members[0].GetSite())
		return refusal(next, "replica %s does not reach the other site now", replica)
	}
	return nil
}

func keptInSnapshots(r *v1.ReplicaInfo) string {
	return fmt.Sprintf("Site %s keeps its writes to %s in snapshots; holdfast replica status there names them.",
		apiview.Rivals(r)[0].GetSite(), nameOf(r))
}

// electionOf a replica, with or without a rival.
func electionOf(r *v1.ReplicaInfo) *v1.TakeoverReplicaRequest {
	q := &v1.TakeoverReplicaRequest{Group: r.GetGroup(), Replica: r.GetName(), Force: len(apiview.Rivals(r)) == 0}
	if !q.Force {
		q.Conflict = apiview.ConflictID(r)
	}
	return q
}

// mayElectReplicas asks before the losers are stopped: after a later refusal the group might run nowhere.
func (e *election) mayElectReplicas(ctx context.Context) error {
	for _, r := range slices.Concat(e.conflicts, e.unopposed) {
		q := electionOf(r)
		q.DryRun = true
		if err := operation.Tell(ctx, e.Volumes, q); err != nil {
			return err
		}
	}
	return nil
}

// addDecision stops the losers first, so that their snapshots have all that they have written (E2).
func (e *election) addDecision() {
	for _, loser := range e.losers {
		e.plan.StepAgain("stop/"+loser, "stop the group at site "+loser, func(ctx context.Context) error {
			return e.stopAt(ctx, loser)
		})
	}
	// After a restore of all sites none has the ticket, and any might take it once the replicas agree.
	if e.holder == "" {
		e.plan.Step("ticket", "claim the group", func(ctx context.Context) error {
			return operation.Tell(ctx, e.Cluster, &v1.TakeoverGroupRequest{Group: e.group})
		})
	}
	for _, r := range e.conflicts {
		e.plan.Step("elect/"+nameOf(r), "elect replica "+nameOf(r), func(ctx context.Context) error {
			_, err := takeReplica(ctx, e.Env, electionOf(r))
			if err == nil {
				e.Say("%s", keptInSnapshots(r))
			}
			return err
		})
	}
	for _, r := range e.unopposed {
		e.plan.Step("elect/"+nameOf(r), "elect replica "+nameOf(r), takeStep(e.Env, electionOf(r)))
	}
}

func (e *election) stopAt(ctx context.Context, loser string) error {
	e.Say("Taking %s offline at site %s.", e.group, loser)
	op, err := e.orderAt(ctx, loser, v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE)
	if err == nil && op == nil {
		var m *v1.OfflineGroupResponse
		m, err = operation.Ask[v1.OfflineGroupResponse](ctx, e.Site(loser), &v1.OfflineGroupRequest{Group: e.group})
		op = m.GetOperation()
	}
	if err != nil {
		return err
	}
	end, err := e.Await(ctx, e.Site(loser), op)
	if err == nil && end.GetState() == v1.OperationState_OPERATION_STATE_FAILED {
		return operation.Refuse(errcode.Failed, "holdfast site run "+loser+" status",
			"nobody is elected, because site %s says: %s", loser, end.GetMessage())
	}
	return err
}

// orderAt returns the order that an earlier attempt has given to a site; nil: none runs.
func (e *election) orderAt(ctx context.Context, site string, kind v1.OperationKind) (*v1.Operation, error) {
	if !e.Resumed() {
		return nil, nil
	}
	orders, err := ordersOf(ctx, e.Site(site), e.group)
	for _, op := range orders {
		if op.GetKind() == kind && op.GetNode() == "" && cmp.Or(op.GetSite(), e.here) == e.here {
			return op, nil
		}
	}
	return nil, err
}

func (e *election) handOver(ctx context.Context) error {
	move, err := e.orderAt(ctx, e.holder, v1.OperationKind_OPERATION_KIND_SITE_SWITCH)
	if err != nil {
		return err
	}
	if move != nil {
		leaveTo(e.Env, e.holder, move)
		return nil
	}
	_, g, err := lookAtGroup(ctx, e.Env, e.group)
	if err != nil {
		return err
	}
	if g.GetHolder() == e.here {
		return e.serve(ctx)
	}
	q := &v1.SwitchSiteRequest{Group: e.group, Site: e.here, Elected: true}
	m, err := operation.Ask[v1.SwitchSiteResponse](ctx, e.Site(e.holder), q)
	if err == nil {
		leaveTo(e.Env, e.holder, m.GetOperation())
	}
	return err
}

// serve here, once this site has heard that the others have yielded.
func (e *election) serve(ctx context.Context) error {
	unheard := func(at *v1.GroupAtSite) bool {
		return at.GetCurrent() && at.GetProvisional() && slices.Contains(e.losers, at.GetSite())
	}
	err := e.Until(ctx, func() (bool, error) {
		_, g, err := lookAtGroup(ctx, e.Env, e.group)
		return !slices.ContainsFunc(g.GetSites(), unheard), err
	})
	if err != nil {
		return err
	}
	e.Say("Site %s is elected.", e.here)
	return orderOnline(ctx, e.Env, &v1.OnlineGroupRequest{Group: e.group})
}
