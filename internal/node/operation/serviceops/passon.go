package serviceops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// A change that both sites need is an operation of its own at the one that stands by. That goes first: until this site
// has changed too, the same command finds the difference again.

// planThere has the other site check a request.
func (r *run) planThere(ctx context.Context, q proto.Message) error {
	if err := r.requireOtherSite(); err != nil {
		return err
	}
	request, err := anypb.New(q)
	if err != nil {
		return err
	}
	return ofSite(r.otherSite(), operation.Tell(ctx, r.Site(r.otherSite()), &v1.PlanRunRequest{Request: request}))
}

// runThere gives each attempt the same id, so a later one only follows the run of the first.
func (r *run) runThere(ctx context.Context, q proto.Message) error {
	request, err := anypb.New(q)
	if err != nil {
		return err
	}
	site := r.otherSite()
	id := fmt.Sprintf("%.30sthere", r.ID())
	if err := operation.Tell(ctx, r.Site(site), &v1.StartRunRequest{Id: id, Request: request}); err != nil {
		return ofSite(site, err)
	}
	return ofSite(site, r.Until(ctx, func() (bool, error) {
		now, err := operation.Ask[v1.RunResponse](ctx, r.Site(site), &v1.GetRunRequest{Id: id})
		if run := now.GetRun(); run.GetState() > v1.Run_STATE_DONE {
			err = operation.Refuse(errcode.Failed, run.GetNextStep(), "%s", run.GetMessage())
		}
		return now.GetRun().GetState() == v1.Run_STATE_DONE, err
	}))
}

// compareSites finds the part of the difference that the other site needs too.
func (c *change) compareSites(ctx context.Context, q *v1.ChangeServiceRequest) error {
	if q.GetPassedOn() && !c.standsBy() {
		return failure.Conflict("this site does not stand by for %s", c.name)
	}
	if c.otherSite() == "" || q.GetPassedOn() {
		return nil
	}
	both := &v1.ChangeServiceRequest{GrowLimit: c.GrowLimit, Parameters: maps.Clone(c.Values)}
	delete(both.Parameters, "address")
	if c.Size > 0 {
		both.Size = human.ExactSize(c.Size)
	}
	if c.Values["address"] != "" {
		c.plan.Note("The address at site %s stays. The same command there changes it.", c.otherSite())
	}
	if proto.Size(both) == 0 {
		return nil
	}
	if err := c.requireTicket(); err != nil {
		return err
	}
	if c.Size > 0 {
		if err := c.mayShield(ctx); err != nil {
			return err
		}
	}
	both.Name, both.PassedOn, both.AcceptRecipe = c.name, true, q.GetAcceptRecipe()
	c.passed = both
	return c.planThere(ctx, both)
}

func (c *change) addPassingOn() error {
	q := cmp.Or(c.passed, &v1.ChangeServiceRequest{})
	if err := c.keep("passed on", q); err != nil || !q.GetPassedOn() {
		return err
	}
	c.step("pass on", "make the change at site "+c.otherSite(), func(ctx context.Context) error {
		return c.runThere(ctx, q)
	})
	return nil
}

// addSites makes a document's sites true. The checks of a protection are for the service as it is now.
func (r *run) addSites(ctx context.Context, q *v1.ApplyServiceRequest) error {
	for _, site := range q.GetService().GetSites() {
		if !r.Resumed() && r.result.GetChanged() && r.otherSite() == "" {
			return failure.Conflict("%s can't get a site together with other changes", r.name).
				Then("apply the document without sites first")
		}
		if err := r.addProtection(ctx, site, q.GetAcceptRecipe()); err != nil {
			return err
		}
	}
	return nil
}

// planVersionCheck is an upgrade at the site that stands by. The converted data come through the replica.
func planVersionCheck(ctx context.Context, e *operation.Env, q *v1.UpgradeServiceRequest) (*operation.Plan, error) {
	r, err := openAtAnySite(ctx, e, "upgrade", q.GetName())
	if err != nil {
		return nil, err
	}
	s := scripted{run: r}
	if s.recipe, err = r.acceptedRecipe(ctx, q.GetAcceptRecipe()); err != nil {
		return nil, err
	}
	if s.values, err = r.values(s.recipe); err != nil {
		return nil, err
	}
	if !versionPattern.MatchString(q.GetTo()) {
		return nil, failure.Usage("%q is no version", q.GetTo())
	}
	if _, err := s.installed(ctx, q.GetTo()); err != nil {
		return nil, err
	}
	return r.concluded("all nodes of %s have version %s", r.name, q.GetTo())
}

// mayConvert refuses a major version that the other site could not run.
func (s scripted) mayConvert(ctx context.Context, q *v1.UpgradeServiceRequest) error {
	if s.Resumed() || s.otherSite() == "" {
		return nil
	}
	if err := s.mayShield(ctx); err != nil {
		return err
	}
	q = proto.CloneOf(q)
	q.PassedOn = true
	return s.planThere(ctx, q)
}

// moveCarrier off the nodes that go, while the service does not run here to take it along.
func (c *change) moveCarrier(ctx context.Context) error {
	if c.carrier() == nil {
		return nil
	}
	g, err := c.volume().Group(ctx)
	if err != nil || !slices.Contains(c.RemoveNodes, g.GetMaster()) {
		return err
	}
	q := &v1.SwitchGroupRequest{Group: c.carrier().GetName(), Node: c.nodes()[0]}
	return order[v1.SwitchGroupResponse](ctx, c.run, q)
}
