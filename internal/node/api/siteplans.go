package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/siteplan"
)

func (s *globalServer) RunPlan(
	ctx context.Context, req *connect.Request[v1.RunPlanRequest],
) (*connect.Response[v1.RunPlanResponse], error) {
	plan, to := req.Msg.GetPlan(), req.Msg.GetToSite()
	if err := s.requireLease(ctx); err != nil {
		return nil, err
	}
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	here := l.GetCluster().GetName()
	b, hasSites := s.b.(SiteBackend)
	if !hasSites || l.GetSites() == nil || to != here && l.GetSites().GetPeers()[to] == nil {
		return nil, fail(CodeNotFound, "holdfast site list shows all", "there is no site %q", echoed(to))
	}
	if err := siteplan.Check(plan, append(state.SortedKeys(l.Sites.GetPeers()), here)); err != nil {
		return nil, fail(CodeBadRequest, "", "%s", inOneLine(err))
	}
	run := &v1.PlanRun{Name: plan.GetName(), ToSite: to, User: callerOf(ctx).Who}
	run.Steps, err = siteplan.Steps(ctx, b.PlanSites(here), plan, to)
	if refused := state.MayRunPlan(l.State, run); refused != nil {
		return nil, fail(refused.Code, "", "%v", refused)
	}
	if err != nil {
		return nil, fail(CodeConflict, "", "nothing was changed: %s", inOneLine(err))
	}
	if req.Msg.GetDryRun() {
		return connect.NewResponse(&v1.RunPlanResponse{Run: run}), nil
	}
	begin := &statepb.ChangeSites{What: &statepb.ChangeSites_BeginPlan{BeginPlan: run}}
	if err := s.submit(ctx, sitesCommand(begin)); err != nil {
		return nil, err
	}
	if l, err = s.look(ctx); err != nil {
		return nil, err
	}
	for _, begun := range slices.Backward(l.GetSites().GetPlans()) { // no later run has one of its groups
		if begun.GetSteps()[0].GetGroup() == run.Steps[0].GetGroup() {
			return connect.NewResponse(&v1.RunPlanResponse{Run: begun}), nil
		}
	}
	return nil, fail(CodeConflict, "holdfast site plan list shows it", "the plan has begun, and this node lags behind")
}

func inOneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

func (s *globalServer) SteerPlan(
	ctx context.Context, req *connect.Request[v1.SteerPlanRequest],
) (*connect.Response[v1.SteerPlanResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	number := req.Msg.GetNumber()
	run := state.PlanRunOf(l.State, number)
	if run == nil {
		return nil, fail(CodeNotFound, "holdfast site plan list shows all", "this site has no run %d", number)
	}
	change, err := siteplan.Steer(run, req.Msg, callerOf(ctx).Who)
	if err != nil {
		return nil, fail(CodeConflict, fmt.Sprint("holdfast site plan show ", number), "%v", err)
	}
	if err := s.submit(ctx, siteplan.Command(change)); err != nil {
		return nil, err
	}
	if l, err = s.look(ctx); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.SteerPlanResponse{Run: state.PlanRunOf(l.State, number)}), nil
}

func (s *globalServer) ListPlans(
	ctx context.Context, _ *connect.Request[v1.ListPlansRequest],
) (*connect.Response[v1.ListPlansResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	if !l.quorum() {
		return nil, noQuorum(l.local) // the others may have gone on
	}
	return connect.NewResponse(&v1.ListPlansResponse{Runs: l.GetSites().GetPlans()}), nil
}
