package api

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errtag/calltag"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/kinds"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
)

// listPatience is how long a list waits for vold.
const listPatience = 2 * time.Second

// runServer implements [apiserver.RunServiceHandler].
type runServer struct{ *server }

type runAnswer = connect.Response[v1.RunResponse]

func (s runServer) handle(m nodeMux) {
	onNode(m, apiserver.RunServicePlanProcedure, s.Plan)
	onNode(m, apiserver.RunServiceStartProcedure, s.Start)
	onNode(m, apiserver.RunServiceGetProcedure, s.Get)
	onNode(m, apiserver.RunServiceListProcedure, s.List)
	onNode(m, apiserver.RunServiceCancelProcedure, s.Cancel)
}

// Unrecorded is the context for the commands of a call that has an event of its own.
func Unrecorded(ctx context.Context) context.Context { return context.WithValue(ctx, auditKey{}, nil) }

func (s *server) host() *runhost.Host {
	if b, ok := s.b.(RunBackend); ok {
		return b.Runs()
	}
	s.hostOnce.Do(func() { s.ownHost = NewRunHost(context.Background(), s.b, "", "") })
	return s.ownHost
}

// RunCallerOf is who makes a call.
func RunCallerOf(ctx context.Context) *v1.RunCaller {
	c := callerOf(ctx)
	return &v1.RunCaller{Who: c.Who, From: c.From, User: c.User, Trusted: c.Trusted, AtMost: c.AtMost}
}

// RunAnswer turns what a host returns into the answer to a call.
func RunAnswer(run *v1.Run, err error) (*connect.Response[v1.RunResponse], error) {
	if err == nil {
		return connect.NewResponse(&v1.RunResponse{Run: run}), nil
	}
	return nil, RunError(err)
}

// RunError turns the error of an operation into that of a call.
func RunError(err error) error {
	e := operation.ErrorOf(runhost.ErrorOf(err))
	detail := &v1.ErrorDetail{Code: e.Code, NextStep: e.Next}
	for _, line := range e.Faults {
		detail.Faults = append(detail.Faults, &v1.Fault{Problem: line})
	}
	return calltag.With(failWith(detail, e.Message), e.Tags)
}

// require judges what the table of permissions can't, since it depends on the kind of a run.
func (s runServer) require(ctx context.Context, need permission, request any) error {
	if callerOf(ctx).below(need.role) {
		return fail(CodeRole, "", "that needs the role %s, which the caller's site lacks", terms.RoleName(need.role))
	}
	st, err := s.b.State(ctx)
	if err != nil {
		return Answered(err)
	}
	return allowed(st, callerOf(ctx), need, request)
}

func (s runServer) mayRun(ctx context.Context, request *anypb.Any) error {
	kind, q, err := kinds.All.Of(request)
	if err != nil {
		return err
	}
	if kind.OfOperators {
		return nil
	}
	if kind.OfGroup {
		return s.require(ctx, permission{administrator, group}, q)
	}
	return s.require(ctx, permission{administrator, cluster}, q)
}

func (s runServer) Plan(ctx context.Context, req *connect.Request[v1.PlanRunRequest]) (*runAnswer, error) {
	if err := s.mayRun(ctx, req.Msg.GetRequest()); err != nil {
		return RunAnswer(nil, err)
	}
	return RunAnswer(s.host().Plan(ctx, RunCallerOf(ctx), req.Msg.GetRequest()))
}

func (s runServer) Start(ctx context.Context, req *connect.Request[v1.StartRunRequest]) (*runAnswer, error) {
	if err := s.mayRun(ctx, req.Msg.GetRequest()); err != nil {
		return RunAnswer(nil, err)
	}
	run, err := s.host().Start(ctx, RunCallerOf(ctx), req.Msg)
	if st, _ := s.b.State(ctx); err == nil && state.RunOf(st.GetRuns(), run.Id) == nil {
		e := outcome(callOf(ctx), "") // a record in the log would have made it
		e.TimeMs = s.now().UnixMilli()
		s.noteOrOwe(ctx, e)
	}
	return RunAnswer(forCaller(ctx, run), err)
}

func owns(ctx context.Context, run *v1.Run) bool {
	caller := callerOf(ctx)
	return caller.administrator || accountOf(caller.Who) == accountOf(run.GetUser())
}

// forCaller takes the details out of somebody else's run.
func forCaller(ctx context.Context, run *v1.Run) *v1.Run {
	if run != nil && !owns(ctx, run) {
		run.Result, run.Notes, run.Faults, run.Digest = nil, nil, nil, ""
	}
	return run
}

func (s runServer) Get(ctx context.Context, req *connect.Request[v1.GetRunRequest]) (*runAnswer, error) {
	return RunAnswer(s.find(ctx, req.Msg.GetId()))
}

func (s runServer) find(ctx context.Context, id string) (*v1.Run, error) {
	if run := s.host().Get(ctx, id); run != nil {
		return forCaller(ctx, run), nil
	}
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	runs, gaps := s.list(ctx, l, true)
	run, err := runhost.Find(runs, id)
	if err != nil && len(gaps) > 0 {
		return nil, fail(CodeUnreachable, "", "%s", gaps[0])
	}
	return run, err
}

func (s runServer) List(
	ctx context.Context, req *connect.Request[v1.ListRunsRequest],
) (*connect.Response[v1.ListRunsResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	runs, gaps := s.list(ctx, l, req.Msg.GetAll())
	return connect.NewResponse(&v1.ListRunsResponse{Runs: runs, Gaps: gaps}), nil
}

// list has each kind of work that its own procedure would show to the caller.
func (s runServer) list(ctx context.Context, l *look, all bool) (runs []*v1.Run, gaps []string) {
	runs = s.host().List(ctx, all)
	for _, op := range l.GetOperations() {
		run := runhost.OfOrder(op)
		if !apiview.HasEnded(run) {
			run.Progress = &v1.RunProgress{Text: l.progress(op)}
		}
		runs = append(runs, run)
	}
	for _, drill := range l.GetSites().GetDrills() {
		runs = append(runs, runhost.OfDrill(drill))
	}
	if s.require(ctx, permissionFor("GlobalService/ListPlans"), nil) == nil {
		for _, plan := range l.GetSites().GetPlans() {
			runs = append(runs, runhost.OfPlan(plan))
		}
	}
	ofVold, err := s.runsOfVold(ctx, all)
	if err != nil {
		gaps = append(gaps, "the work of the volume manager is not known: "+runhost.ErrorOf(err).Error())
	}
	runs = slices.DeleteFunc(append(runs, ofVold...), func(run *v1.Run) bool { return !all && apiview.HasEnded(run) })
	for _, run := range runs {
		forCaller(ctx, run)
	}
	runhost.Sort(runs)
	return runs, gaps
}

func (s runServer) runsOfVold(ctx context.Context, all bool) ([]*v1.Run, error) {
	b, ok := s.b.(VolumeBackend)
	if !ok || s.require(ctx, permissionFor("TaskService/List"), nil) != nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listPatience)
	defer cancel()
	m, err := apiclient.NewRunService(b.Vold(), voldURL).List(ctx, &v1.ListRunsRequest{All: all})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return m.GetRuns(), err
}

func (s runServer) Cancel(ctx context.Context, req *connect.Request[v1.CancelRunRequest]) (*runAnswer, error) {
	run, err := s.find(ctx, req.Msg.GetId())
	if err != nil {
		return RunAnswer(nil, err)
	}
	if apiview.HasEnded(run) {
		return nil, fail(CodeConflict, "", "operation %s has ended", run.Id)
	}
	run.CancelAsked = true
	return RunAnswer(run, s.cancel(ctx, run))
}

// cancel a run by the means of its kind.
func (s runServer) cancel(ctx context.Context, run *v1.Run) error {
	if s.host().Get(ctx, run.Id) != nil {
		if !owns(ctx, run) {
			return fail(CodeRole, "", "only %s or an administrator may cancel this operation", run.GetUser())
		}
		return s.host().Cancel(ctx, run.Id)
	}
	st, err := s.b.State(ctx)
	if err != nil {
		return Answered(err)
	}
	to, request := cancellation(st, run.Id)
	if to.Volumes && !administers(ctx, s.b, callerOf(ctx)) {
		return fail(CodeRole, "", "only an administrator may cancel the work of the volume manager")
	}
	return operation.Tell(ctx, s.host().Daemon(RunCallerOf(ctx), to), request)
}

// cancellation is the call that cancels work with records of its own.
func cancellation(st *statepb.State, id string) (operation.Target, proto.Message) {
	for _, op := range st.GetOperations() {
		if runhost.OfOrder(op).Id == id {
			return operation.Target{}, &v1.CancelOperationRequest{Id: op.Id, Group: op.Group}
		}
	}
	for _, drill := range st.GetSites().GetDrills() {
		if runhost.OfDrill(drill).Id == id {
			return operation.Target{}, &v1.CancelDrillRequest{Group: drill.Group}
		}
	}
	for _, plan := range st.GetSites().GetPlans() {
		if runhost.OfPlan(plan).Id == id {
			return operation.Target{}, &v1.SteerPlanRequest{Number: plan.Number, Decision: apiview.DecideCancel}
		}
	}
	return operation.Target{Volumes: true}, &v1.CancelRunRequest{Id: id}
}
