package machine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
)

// The calls that take the words of a command. They plan and run the operation that the words mean.

const (
	// keepRefusal of a command that has not become a run, since its caller learns of it from GetCommand.
	keepRefusal = 10 * time.Minute
	// getPatience bounds the wait for the end of a run.
	getPatience = time.Second
	getPause    = 50 * time.Millisecond
)

func (m *Machine) ask(ctx context.Context, to operation.Target) operation.Daemon {
	return m.Runs().Daemon(api.RunCallerOf(ctx), to)
}

func (m *Machine) plan(ctx context.Context, c command, l *line) (*anypb.Any, *v1.Run, error) {
	l.ask = func(to operation.Target, q, answer proto.Message) error { return m.ask(ctx, to)(ctx, q, answer) }
	request, err := c.translate(l)
	if err != nil {
		return nil, nil, err
	}
	plan, err := m.Runs().Plan(ctx, api.RunCallerOf(ctx), request)
	return request, plan, err
}

func (m *Machine) PreviewCommand(
	ctx context.Context, req *connect.Request[v1.PreviewCommandRequest],
) (*connect.Response[v1.PreviewCommandResponse], error) {
	c, l, err := parse(req.Msg.GetArguments())
	if err != nil {
		return nil, err
	}
	_, plan, err := m.plan(ctx, c, l)
	if err != nil {
		plan = refused(err)
	}
	return connect.NewResponse(&v1.PreviewCommandResponse{Result: resultOf(plan, l.text("output"))}), nil
}

// StartCommand returns the id of the run, and behind a space the form of the output, if the line names one.
func (m *Machine) StartCommand(
	ctx context.Context, req *connect.Request[v1.StartCommandRequest],
) (*connect.Response[v1.StartCommandResponse], error) {
	c, l, err := parse(req.Msg.GetArguments())
	if err != nil {
		return nil, err
	}
	id := apiclient.NewRunID()
	if err := m.start(api.Unrecorded(ctx), id, c, l); err != nil {
		m.refusals.Store(id, refused(err))
		time.AfterFunc(keepRefusal, func() { m.refusals.Delete(id) })
	}
	return connect.NewResponse(&v1.StartCommandResponse{Id: strings.TrimSpace(id + " " + l.text("output"))}), nil
}

func (m *Machine) start(ctx context.Context, id string, c command, l *line) error {
	request, plan, err := m.plan(ctx, c, l)
	if err != nil {
		return err
	}
	if request.MessageIs(&v1.SiteTakeover{}) && !l.has("force") {
		return operation.Refuse(errcode.Conflict, "--force accepts the risks", "nothing was changed")
	}
	q := &v1.StartRunRequest{Id: id, Request: request, Consent: plan.Digest}
	_, err = m.Runs().Start(ctx, api.RunCallerOf(ctx), q)
	return err
}

func refused(err error) *v1.Run {
	e := operation.ErrorOf(err)
	return &v1.Run{State: v1.Run_STATE_FAILED, ErrorCode: e.Code, Message: e.Message,
		NextStep: e.Next, Faults: e.Faults}
}

// find a run. A takeover's command ends only when its group has started.
func (m *Machine) find(ctx context.Context, id string) (*v1.Run, error) {
	run, outcome := m.Runs().Get(ctx, id), &v1.SiteOutcome{}
	if refusal, ok := m.refusals.Load(id); ok && run == nil {
		return refusal.(*v1.Run), nil
	}
	if run == nil {
		return nil, refuse(api.CodeNotFound, "this node has forgotten the command: see holdfast events")
	}
	if run.GetResult().UnmarshalTo(outcome) != nil {
		return run, nil
	}
	q := &v1.GetOperationRequest{Id: outcome.GetOperation().GetId()}
	order, err := operation.Ask[v1.GetOperationResponse](ctx, m.ask(ctx, operation.Target{Site: outcome.Site}), q)
	if err != nil {
		return nil, api.RunError(err)
	}
	return runhost.OfOrder(order.GetOperation()), nil
}

func (m *Machine) GetCommand(
	ctx context.Context, req *connect.Request[v1.GetCommandRequest],
) (*connect.Response[v1.GetCommandResponse], error) {
	id, output, _ := strings.Cut(req.Msg.GetId(), " ")
	for began := time.Now(); ; {
		run, err := m.find(ctx, id)
		if err != nil {
			return nil, err
		}
		if apiview.HasEnded(run) || time.Since(began) > getPatience || retry.Sleep(ctx, getPause) != nil {
			return connect.NewResponse(&v1.GetCommandResponse{Result: resultOf(run, output)}), nil
		}
	}
}

func (m *Machine) InterruptCommand(
	ctx context.Context, req *connect.Request[v1.InterruptCommandRequest],
) (*connect.Response[v1.InterruptCommandResponse], error) {
	id, _, _ := strings.Cut(req.Msg.GetId(), " ")
	if _, err := m.find(ctx, id); err != nil {
		return nil, err
	}
	_ = m.Runs().Cancel(api.Unrecorded(ctx), id) // it may have ended
	return connect.NewResponse(&v1.InterruptCommandResponse{}), nil
}

// resultOf a plan or a run. Only a restore has a form of output.
func resultOf(run *v1.Run, output string) *v1.CommandResult {
	r := &v1.CommandResult{Running: run.State == v1.Run_STATE_RUNNING}
	message := run.Message
	if run.State == v1.Run_STATE_FAILED || run.State == v1.Run_STATE_CANCELLED {
		code := cmp.Or(run.ErrorCode, errcode.Failed)
		r.ExitStatus = int32(errcode.Of(code).Exit)
		message = fmt.Sprintf("holdfast: %s [%s]\n  %s", message, code, run.NextStep)
	}
	lines := slices.Concat(apiview.Risks(run), run.Notes, run.Faults, []string{message})
	text := []byte(strings.TrimSpace(strings.Join(lines, "\n")))
	form := protoyaml.Options{First: []protoyaml.Pair{{Key: "schema", Value: "restore/1"}}, Full: true}
	switch result, err := run.GetResult().UnmarshalNew(); {
	case err != nil, r.ExitStatus != 0:
	case output == "json":
		text = form.JSON(result)
	case output == "yaml":
		text = form.YAML(result)
	}
	r.Output = printable.Output(text)
	return r
}
