package api

import (
	"context"
	"maps"
	"slices"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
	"github.com/holdfast-ha/holdfast/internal/node/service"
)

type recipeServer struct{ *server }

type runResponse = connect.Response[v1.ServiceRunResponse]

func (s *recipeServer) List(context.Context, *connect.Request[v1.ListRecipesRequest]) (
	*connect.Response[v1.ListRecipesResponse], error,
) {
	book := recipe.Open(recipe.Dir)
	resp := &v1.ListRecipesResponse{Recipes: sortedValues(book.Recipes)}
	for _, name := range slices.Sorted(maps.Keys(book.Faults)) {
		resp.Faults = append(resp.Faults, audit.Line(inOneLine(book.Faults[name])))
	}
	return connect.NewResponse(resp), nil
}

// services has the groups of each one, the main group last.
func (l *look) services() map[string][]*v1.Group {
	all, cfg := map[string][]*v1.Group{}, state.Configuration(l.State)
	for _, g := range cfg.GetGroups() {
		if recipe.IsService(g) {
			all[g.GetName()] = service.GroupsOf(cfg, g.GetName())
		}
	}
	return all
}

func (s *recipeServer) Create(ctx context.Context, req *connect.Request[v1.CreateServiceRequest]) (
	*runResponse, error,
) {
	r, err := recipeOf(req.Msg)
	if err != nil {
		return nil, err
	}
	if err := s.requireLease(ctx); err != nil {
		return nil, err
	}
	if err := s.mayEncrypt(ctx, req.Msg.GetUnlock()); err != nil {
		return nil, err
	}
	if req.Msg.GetDryRun() && len(req.Msg.GetRecipeText()) > 0 { // its checks are the caller's own scripts
		if err := s.noteCall(ctx, ""); err != nil {
			return nil, err
		}
	}
	plan, err := service.Create(ctx, s.forPlans(), r, req.Msg)
	return s.carryOut(ctx, plan, err, req.Msg.GetDryRun(), req.Msg.GetAgreed())
}

func recipeOf(q *v1.CreateServiceRequest) (*v1.Recipe, error) {
	book := recipe.Open(recipe.Dir)
	r, err := book.Recipes[q.GetRecipe()], book.Faults[q.GetRecipe()]
	if len(q.GetRecipeText()) > 0 {
		r, err = recipe.Parse(q.GetRecipe(), q.GetRecipeText())
	}
	if err != nil {
		detail := &v1.ErrorDetail{Code: CodeBadConfig}
		for line := range strings.SplitSeq(err.Error(), "\n") {
			detail.Faults = append(detail.Faults, &v1.Fault{Problem: audit.Line(line)})
		}
		return nil, failWith(detail, "the recipe has faults; nothing was changed")
	}
	if r == nil {
		return nil, notFound("recipe", q.GetRecipe(), book.Recipes)
	}
	return r, nil
}

func (s *recipeServer) Test(ctx context.Context, req *connect.Request[v1.TestServiceRequest]) (*runResponse, error) {
	l, err := s.lookWithLease(ctx)
	if err != nil {
		return nil, err
	}
	g := l.GetGroups()[req.Msg.GetGroup()] // also one that was written by hand
	if g == nil {
		return nil, notFound("service", req.Msg.GetGroup(), l.services())
	}
	plan, err := service.Test(ctx, s.forPlans(), g, req.Msg.GetNode())
	return s.carryOut(ctx, plan, err, req.Msg.GetDryRun(), nil)
}

func (s *recipeServer) Delete(ctx context.Context, req *connect.Request[v1.DeleteServiceRequest]) (
	*runResponse, error,
) {
	l, err := s.lookWithLease(ctx)
	if err != nil {
		return nil, err
	}
	name := req.Msg.GetName()
	groups := l.services()[name]
	switch {
	case groups == nil && l.GetGroups()[name] != nil:
		return nil, fail(CodeConflict, "remove it with holdfast apply --prune", "no recipe has made the group %s", name)
	case groups == nil && req.Msg.GetErase() && recipe.ValidName(name):
		plan, err := service.EraseLeftovers(ctx, s.forPlans(), name)
		return s.carryOut(ctx, plan, err, req.Msg.GetDryRun(), req.Msg.GetAgreed())
	case groups == nil:
		return nil, notFound("service", name, l.services())
	}
	r := recipe.Open(recipe.Dir).Recipes[l.GetGroups()[name].GetService().GetRecipe()]
	plan, err := service.Delete(ctx, s.forPlans(), groups, r, req.Msg.GetErase())
	return s.carryOut(ctx, plan, err, req.Msg.GetDryRun(), req.Msg.GetAgreed())
}

func (s *server) lookWithLease(ctx context.Context) (*look, error) {
	if err := s.requireLease(ctx); err != nil {
		return nil, err
	}
	return s.look(ctx)
}

// carryOut answers a dry run with its plan, and else begins the run.
func (s *recipeServer) carryOut(ctx context.Context, plan *service.Plan, err error, dryRun bool, agreed []string) (
	*runResponse, error,
) {
	if err != nil {
		return nil, Answered(err)
	}
	run := plan.Run()
	if dryRun {
		return connect.NewResponse(&v1.ServiceRunResponse{Run: run}), nil
	}
	if failed := plan.Failures(); len(failed) > 0 {
		detail := &v1.ErrorDetail{Code: CodeConflict}
		for _, c := range failed {
			detail.Faults = append(detail.Faults, &v1.Fault{Path: c.GetNode(), Problem: c.GetText()})
		}
		return nil, failWith(detail, human.Count(len(failed), "check")+" failed; nothing was changed")
	}
	if open := plan.Unanswered(agreed); len(open) > 0 {
		return nil, fail(CodeConflict, "look at the plan again: something may have changed since your answer",
			"nobody has agreed to this: %s; nothing was changed", strings.Join(open, "; "))
	}
	if err := s.noteCall(ctx, ""); err != nil {
		return nil, err
	}
	record := func(run *v1.Run, do func(context.Context, *operation.Journal)) error {
		return s.host().StartJournal(Unrecorded(ctx), RunCallerOf(ctx), run, do)
	}
	run, err = s.runs.Begin(ctx, plan, callerOf(ctx).Who, record, func(end *v1.ServiceRun) {
		if end.GetState() != v1.ServiceRun_STATE_DONE {
			_ = s.noteCall(ctx, end.GetMessage()) // the run itself says it too
		}
	})
	if err != nil {
		return nil, RunError(err)
	}
	return connect.NewResponse(&v1.ServiceRunResponse{Run: run}), nil
}

// noteCall records a call whose first changes are no commands of the log.
func (s *server) noteCall(ctx context.Context, failure string) error {
	by := callOf(ctx)
	return s.note(ctx, outcome(by, failure))
}

func (s *recipeServer) run(id string) (*v1.ServiceRun, error) {
	if run := s.runs.Get(id); run != nil {
		return run, nil
	}
	return nil, fail(CodeNotFound, "repeat the command: it goes on",
		"this node has no run %q; clusterd may have restarted", echoed(id))
}

// censor takes out of a run what only an administrator may read: scripts, values and messages may have secrets.
func censor(ctx context.Context, run *v1.ServiceRun) *v1.ServiceRun {
	if callerOf(ctx).administrator || run.GetAction() == "test" {
		return run
	}
	run.Checks, run.Documents, run.Command, run.Message, run.Client = nil, "", "", "", ""
	for _, step := range run.GetSteps() {
		step.Commands, step.Progress = nil, ""
	}
	return run
}

func (s *recipeServer) GetRun(ctx context.Context, req *connect.Request[v1.GetServiceRunRequest]) (
	*runResponse, error,
) {
	run, err := s.run(req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	if censor(ctx, run).GetClient() != "" {
		s.noteSecret(ctx, procedureName(req.Spec()), "what a client of service "+run.GetService()+" needs")
	}
	return connect.NewResponse(&v1.ServiceRunResponse{Run: run}), nil
}

func (s *recipeServer) ListRuns(ctx context.Context, _ *connect.Request[v1.ListServiceRunsRequest]) (
	*connect.Response[v1.ListServiceRunsResponse], error,
) {
	runs := s.runs.List()
	for _, run := range runs {
		censor(ctx, run).Client = ""
	}
	return connect.NewResponse(&v1.ListServiceRunsResponse{Runs: runs}), nil
}

func (s *recipeServer) CancelRun(ctx context.Context, req *connect.Request[v1.CancelServiceRunRequest]) (
	*runResponse, error,
) {
	run, err := s.run(req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	if caller := callerOf(ctx); !caller.administrator && accountOf(caller.Who) != accountOf(run.GetUser()) {
		return nil, fail(CodeRole, "", "only %s or an administrator may cancel this run", run.GetUser())
	}
	s.runs.Cancel(run.GetId())
	censor(ctx, run).Client = ""
	return connect.NewResponse(&v1.ServiceRunResponse{Run: run}), nil
}
