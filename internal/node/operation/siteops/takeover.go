package siteops

import (
	"context"
	"fmt"
	"path"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// Takeover is holdfast site takeover.
var Takeover = operation.Define("site-takeover", planTakeover).ForGroup()

type takeover struct {
	*operation.Env
	q    *v1.SiteTakeover
	plan *operation.Plan
	// hasTicket: this site has it already.
	hasTicket bool
	// roles counts the group's replicas.
	roles int
	// foreign are those whose Primary is another site.
	foreign []*v1.TakeoverReplicaRequest
	// stale are those that are Primary here, although the ticket has been elsewhere.
	stale []*v1.TakeoverReplicaRequest
}

func planTakeover(ctx context.Context, e *operation.Env, q *v1.SiteTakeover) (*operation.Plan, error) {
	t := &takeover{Env: e, q: q, plan: &operation.Plan{Title: "take " + q.Group + " over"}}
	if !q.AcceptLoss { // which ends the replay that another takeover waits for
		t.plan.Lock = "global/" + q.Group
	}
	if err := t.lookAtTicket(ctx); err != nil {
		return nil, err
	}
	replicas, err := replicasOf(ctx, e, q.Group)
	if err != nil {
		return nil, err
	}
	t.roles = len(replicas)
	for _, replica := range replicas {
		if err := t.lookAtReplica(ctx, replica); err != nil {
			return nil, err
		}
	}
	t.addSteps()
	return t.plan, nil
}

func (t *takeover) ticketRequest(dry bool) *v1.TakeoverGroupRequest {
	return &v1.TakeoverGroupRequest{Group: t.q.Group, Node: t.q.Node, Provisional: t.q.Provisional, DryRun: dry}
}

func (t *takeover) lookAtTicket(ctx context.Context) error {
	m, err := operation.Ask[v1.TakeoverGroupResponse](ctx, t.Cluster, t.ticketRequest(true))
	if err != nil {
		return err
	}
	here, g, err := lookAtGroup(ctx, t.Env, t.q.Group)
	if err != nil {
		return err
	}
	t.hasTicket = here != "" && g.GetHolder() == here
	if m.GetRisk() == "" {
		return nil
	}
	var answering, rivals []string
	for _, at := range g.GetSites() {
		if at.GetSite() != here && at.GetCurrent() {
			answering = append(answering, at.GetSite())
		}
		if at.GetSite() != here && at.GetProvisional() {
			rivals = append(rivals, at.GetSite())
		}
	}
	t.plan.Risk(RiskRunsTwice, t.q.Group, m.GetRisk(), "holder", g.GetHolder(), "term", fmt.Sprint(g.GetTerm()),
		"answering", strings.Join(answering, " "), "rivals", strings.Join(rivals, " "))
	if m.GetOldData() {
		t.plan.Risk(RiskOldData, t.q.Group, "The newer writes will be missing here.")
	}
	return nil
}

func (t *takeover) lookAtReplica(ctx context.Context, replica string) error {
	r, err := showReplica(ctx, t.Env, replica)
	if err != nil {
		return err
	}
	t.warnOfAwaitedSites(r)
	q := &v1.TakeoverReplicaRequest{Group: r.GetGroup(), Replica: r.GetName()}
	if !t.hasTicket && apiview.MayBeDeposed(r) {
		q.Force = true
		t.stale = append(t.stale, q)
		t.plan.Risk(RiskOldData, nameOf(r), fmt.Sprintf("Replica %s is still the Primary here, so it LACKS ALL that "+
			"%s has written at another site since it left this one. When the two meet, holdfast site elect %[2]s "+
			"shows both, and you choose.", nameOf(r), t.q.Group))
		return nil
	}
	isPrimary := r.GetRole() == states.RolePrimary
	// A role that was taken provisionally has yet to end that of the old Primary.
	confirms := isPrimary && r.GetProvisional() && !t.q.Provisional
	// A Primary that answers hands its role over when the group starts, and nothing is lost. A provisional takeover
	// must never do that, so it asks the replica, which refuses.
	takes := !isPrimary && (!primaryAnswers(r) || t.q.Provisional)
	if !confirms && !takes {
		return nil
	}
	q.Force, q.Provisional, q.AcceptLoss = confirms, t.q.Provisional, t.q.AcceptLoss
	t.foreign = append(t.foreign, q)
	_, err = foresee(ctx, t.Env, t.plan, r, q)
	if errtag.Of(err).Has(errtag.Forcible) {
		refused := operation.ErrorOf(err)
		refused.Next = "that means holdfast replica takeover " + replica + " --force; then repeat this command"
		return refused
	}
	return err
}

// warnOfAwaitedSites names those that a Primary does not go on without, even after a takeover.
func (t *takeover) warnOfAwaitedSites(r *v1.ReplicaInfo) {
	for _, m := range r.GetMembers() {
		isAwaited := m.GetSettings().GetSynchronous() == "fail" && !m.GetConnected() &&
			m.GetState() != states.LinkStopped
		if r.GetRole() == states.RolePrimary && isAwaited {
			t.plan.Note("warning: the link to site %s is set to synchronous fail, so %s may not start without that "+
				"site. To go on alone, first run holdfast replica stop %s --site %[1]s.", m.GetSite(), t.q.Group,
				nameOf(r))
		}
	}
}

func (t *takeover) addSteps() {
	// With its old term, such a Primary would lose to the other site's, while this site wins the ticket. The new term
	// comes first: once the ticket is here, a later plan can't tell that it is due.
	for _, q := range t.stale {
		name := path.Join(q.Group, q.Replica)
		t.plan.Step("renew/"+name, "give replica "+name+" a new term", takeStep(t.Env, q))
	}
	t.plan.Step("ticket", "claim the group", func(ctx context.Context) error {
		return operation.Tell(ctx, t.Cluster, t.ticketRequest(false))
	})
	for i, q := range t.foreign {
		name := path.Join(q.Group, q.Replica)
		t.plan.Step("take/"+name, "make replica "+name+" the Primary", func(ctx context.Context) error {
			_, err := takeReplica(ctx, t.Env, q)
			if err != nil && !operation.Unanswered(err) {
				t.withdraw(ctx, i)
				t.Say("%s has not started. Repeat this command when the replica allows it.", t.q.Group)
			}
			return err
		})
	}
	t.plan.Step(stepStart, "order the group online", func(ctx context.Context) error {
		return orderOnline(ctx, t.Env, &v1.OnlineGroupRequest{Group: t.q.Group, Node: t.q.Node})
	})
}

// withdraw ends a provisional takeover whose first replica has refused. The group has not run here, and its mark would
// keep the other site from starting it.
func (t *takeover) withdraw(ctx context.Context, taken int) {
	if !t.q.Provisional || taken > 0 || len(t.foreign) < t.roles {
		return
	}
	if err := operation.Tell(ctx, t.Cluster, &v1.YieldGroupRequest{Group: t.q.Group}); err != nil {
		t.Say("warning: %s stays marked as taken over: %v", t.q.Group, err)
	}
}
