package vold

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

const (
	// maxAudits may wait for the cluster. Beyond that only vold's log has a command.
	maxAudits = 1024
	// auditRetry is the pause after the cluster has not taken one.
	auditRetry = time.Second
)

// eventQueue returns a function that queues an event for the cluster, if the machine is a node of one. Nobody waits for
// that, since volumes must be usable without a quorum.
func eventQueue(life context.Context, stateDir string, to apiclient.MonitorService) func(*v1.AuditRequest) {
	queue := make(chan *v1.AuditRequest, maxAudits)
	start := sync.OnceFunc(func() { go sendAudits(life, queue, to) })
	return func(a *v1.AuditRequest) {
		a.TimeMs = time.Now().UnixMilli()
		if _, alone := identity.Papers(stateDir); alone == nil {
			start()
			select {
			case queue <- a:
			default:
			}
		}
	}
}

// audited records each command that changes something, in vold's log and as an event.
func audited(log *slog.Logger, event func(*v1.AuditRequest)) connect.Interceptor {
	return connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
			if !isCommand(r) {
				return next(ctx, r)
			}
			a := reportOf(ctx, r)
			answer, err := next(ctx, r)
			if refusal, ok := errors.AsType[*connect.Error](err); ok {
				a.Failure = refusal.Message()
			} else if err != nil {
				a.Failure = err.Error()
			}
			log.Info("command", "who", a.Who, "procedure", a.Procedure, "request", a.Object, "failure", a.Failure)
			event(a)
			return answer, err
		}
	})
}

func reportOf(ctx context.Context, r connect.AnyRequest) *v1.AuditRequest {
	behalf := behalfOf(ctx, r)
	procedure := strings.TrimPrefix(r.Spec().Procedure, "/holdfast.v1.")
	c := audit.Describe(behalf.Who, behalf.From, procedure, r.Any().(proto.Message))
	if behalf.Reason != "" {
		c = c.With("reason " + behalf.Reason)
	}
	return reportOfCall(c)
}

func reportOfCall(c *audit.Call) *v1.AuditRequest {
	return &v1.AuditRequest{
		Who: c.Who, From: c.From, Procedure: c.Procedure, Object: c.Listed(),
		Action: c.Action, Target: c.Object, Details: c.Details,
	}
}

// isCommand: somebody asks this machine for a change. Another node records what it passes on, and what an agent
// does is the event of its resource. clusterd asks for pledges twice a second, and its ticket has the events.
func isCommand(r connect.AnyRequest) bool {
	if r.Spec().Procedure == apiserver.ReplicaServicePledgeProcedure {
		return false
	}
	passedOn := strings.Contains(r.Peer().Addr, ":") && r.Header().Get(callerHeader) != ""
	return audit.Changes(r) && !passedOn && r.Header().Get(audit.AgentHeader) == ""
}

func sendAudits(ctx context.Context, queue <-chan *v1.AuditRequest, to apiclient.MonitorService) {
	for {
		select {
		case <-ctx.Done():
			return
		case a := <-queue:
			for ctx.Err() == nil {
				_, err := to.Audit(ctx, a)
				if err == nil || connect.CodeOf(err) == connect.CodeUnimplemented { // an older clusterd
					break
				}
				select {
				case <-ctx.Done():
				case <-time.After(auditRetry):
				}
			}
		}
	}
}
