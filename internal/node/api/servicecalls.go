package api

// What the operations on services ask of the API, and what it refuses to others meanwhile.

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation/serviceops"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
	"github.com/holdfast-ha/holdfast/internal/node/service"
)

// isStep says whether an operation of this daemon makes the call.
func isStep(ctx context.Context) bool { return ctx.Value(runCallerKey{}) != nil }

// requireUnpaused keeps a person from starting a service on data that an operation is changing.
func (s *server) requireUnpaused(ctx context.Context, group string) error {
	if group == "" || isStep(ctx) {
		return nil
	}
	st, _ := s.b.State(ctx) // without one, the order fails anyway
	for _, r := range st.GetRuns() {
		if state.IsOpen(r) && r.GetLock() == serviceops.Lock(group) && serviceops.Pauses(r.GetRun()) {
			return fail(CodeConflict, "wait for its end, or run holdfast operation cancel "+r.GetRun().GetId(),
				"%s has begun to %s", r.GetRun().GetUser(), r.GetRun().GetTitle())
		}
	}
	return nil
}

func (s *recipeWorkServer) forStep(ctx context.Context) (*look, error) {
	if !isStep(ctx) {
		return nil, fail(CodeRole, "use holdfast service", "only operations may call this")
	}
	l, err := s.lookWithLease(ctx)
	if err == nil && l.GetProtocol() < state.RunsProtocol {
		return nil, fail(CodeConflict, "upgrade all nodes", "a member runs an older release, which can't do this")
	}
	return l, err
}

// workError tells a node that has not answered from one that has failed: the operation goes on after the first.
func workError(err error) error {
	if errors.Is(err, service.ErrNoAnswer) {
		return fail(CodeUnreachable, "", "%s", strings.ToValidUTF8(inOneLine(err), "?"))
	}
	return RunError(err)
}

func (s *recipeWorkServer) SurveyNode(ctx context.Context, req *connect.Request[v1.SurveyNodeRequest]) (
	*connect.Response[v1.SurveyResponse], error,
) {
	l, err := s.forStep(ctx)
	if err != nil {
		return nil, err
	}
	node := cmp.Or(req.Msg.GetNode(), l.local.Node)
	found, err := service.Survey(ctx, s.forPlans(), node, req.Msg.GetSurvey())
	if err != nil {
		return nil, fail(CodeUnreachable, "", "%s: %v", node, err)
	}
	return connect.NewResponse(found), nil
}

func (s *recipeWorkServer) WorkOnNode(ctx context.Context, req *connect.Request[v1.WorkOnNodeRequest]) (
	*connect.Response[v1.WorkResponse], error,
) {
	if _, err := s.forStep(ctx); err != nil {
		return nil, err
	}
	values, err := service.Work(ctx, s.forPlans(), req.Msg.GetNode(), req.Msg.GetWork())
	if err != nil {
		return nil, workError(err)
	}
	return connect.NewResponse(&v1.WorkResponse{Values: values}), nil
}

func (s *recipeWorkServer) Equip(ctx context.Context, req *connect.Request[v1.EquipRequest]) (
	*connect.Response[v1.EquipResponse], error,
) {
	if _, err := s.forStep(ctx); err != nil {
		return nil, err
	}
	r := recipe.Open(recipe.Dir).Recipes[req.Msg.GetGroup().GetService().GetRecipe()]
	answer, err := service.Equip(ctx, s.forPlans(), r, req.Msg)
	if err != nil {
		return nil, workError(err)
	}
	return connect.NewResponse(answer), nil
}
