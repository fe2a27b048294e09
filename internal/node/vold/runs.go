package vold

import (
	"context"
	"path/filepath"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/kinds"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
)

// runService has the operations that need no cluster, and shows tasks beside them.
type runService struct {
	vold *vold
	host *runhost.Host
}

type runAnswer = connect.Response[v1.RunResponse]

func (v *vold) newRunHost(event func(*v1.AuditRequest)) *runhost.Host {
	own := localService(v.loop, filepath.Join(v.RunDir, SocketName)).client
	clusterd := localService(v.loop, filepath.Join(v.RunDir, monitorSocket)).client
	dial := func(_ context.Context, as *v1.RunCaller, to operation.Target) (connect.HTTPClient, error) {
		if to == (operation.Target{Volumes: true}) {
			return api.Addressed(own, to, as), nil
		}
		return api.Addressed(clusterd, to, as), nil
	}
	failed := func(call *audit.Call, why string) {
		report := reportOfCall(call)
		report.Failure = why
		event(report)
	}
	return runhost.New(v.life, runhost.Options{
		Kinds: kinds.All, Dial: dial, File: v.statePath(runhost.FileName), Failed: failed,
	})
}

// runCaller may do everything, since only root and other nodes reach vold.
func runCaller(ctx context.Context) *v1.RunCaller {
	who, _ := ctx.Value(callerKey{}).(string)
	return &v1.RunCaller{Who: who, Trusted: true}
}

func (s runService) Plan(ctx context.Context, q *connect.Request[v1.PlanRunRequest]) (*runAnswer, error) {
	return api.RunAnswer(s.host.Plan(ctx, runCaller(ctx), q.Msg.GetRequest()))
}

func (s runService) Start(ctx context.Context, q *connect.Request[v1.StartRunRequest]) (*runAnswer, error) {
	return api.RunAnswer(s.host.Start(ctx, runCaller(ctx), q.Msg))
}

func (s runService) Get(ctx context.Context, q *connect.Request[v1.GetRunRequest]) (*runAnswer, error) {
	return api.RunAnswer(s.find(ctx, q, q.Msg.GetId()))
}

func (s runService) find(ctx context.Context, q connect.AnyRequest, id string) (*v1.Run, error) {
	if run := s.host.Get(ctx, id); run != nil {
		return run, nil
	}
	tasks, err := s.tasks(ctx, q)
	if err != nil {
		return nil, err
	}
	return runhost.Find(tasks, id)
}

func (s runService) tasks(ctx context.Context, q connect.AnyRequest) (runs []*v1.Run, _ error) {
	answer, err := s.vold.do(ctx, q, &v1.ListTasksRequest{})
	if err != nil {
		return nil, err
	}
	for _, task := range answer.(*v1.ListTasksResponse).GetTasks() {
		runs = append(runs, runhost.OfTask(task))
	}
	return runs, nil
}

func (s runService) List(
	ctx context.Context, q *connect.Request[v1.ListRunsRequest],
) (*connect.Response[v1.ListRunsResponse], error) {
	runs, err := s.tasks(ctx, q)
	if err != nil {
		return nil, err
	}
	runs = append(runs, s.host.List(ctx, q.Msg.GetAll())...)
	runhost.Sort(runs)
	return connect.NewResponse(&v1.ListRunsResponse{Runs: runs}), nil
}

func (s runService) Cancel(ctx context.Context, q *connect.Request[v1.CancelRunRequest]) (*runAnswer, error) {
	run, err := s.find(ctx, q, q.Msg.GetId())
	if err != nil {
		return api.RunAnswer(nil, err)
	}
	run.CancelAsked = true
	if task, ok := strings.CutPrefix(run.Id, runhost.TaskPrefix); ok {
		_, err := s.vold.do(ctx, q, &v1.SetTaskRequest{Id: task, Abort: true})
		return api.RunAnswer(run, err)
	}
	return api.RunAnswer(run, s.host.Cancel(ctx, run.Id))
}
