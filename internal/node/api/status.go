package api

import (
	"context"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/health"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

// longestAcknowledgement keeps a condition from being forgotten for good.
const longestAcknowledgement = 90 * 24 * time.Hour

func (l *look) facts() *health.Facts {
	return &health.Facts{State: l.State, Local: l.local, Now: l.now}
}

func (s *clusterServer) Status(
	ctx context.Context, req *connect.Request[v1.StatusRequest],
) (*connect.Response[v1.StatusResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	resp := l.status()
	if !req.Msg.GetPromises() {
		return connect.NewResponse(resp), nil
	}
	f := l.factsOf(resp)
	for _, m := range l.GetView().GetMembers() {
		if ctx.Err() != nil {
			return nil, Answered(ctx.Err())
		}
		resp.Promises = append(resp.Promises, health.Promises(f, s.env(l), m.GetNode())...)
	}
	resp.Promises = append(resp.Promises, health.ZonePromises(f, s.env(l))...)
	resp.Promises = append(resp.Promises, health.SitePromises(f)...)
	resp.Promises = append(resp.Promises, health.BackupPromises(f, s.sharedGroups(ctx))...)
	return connect.NewResponse(resp), nil
}

// Conditions are those of the status that a node with this state would answer.
func Conditions(s *statepb.State, local *Local, now time.Time) []*v1.Condition {
	return (&look{State: s, local: local, now: now}).status().GetConditions()
}

func (l *look) status() *v1.StatusResponse {
	resp := &v1.StatusResponse{
		Source: l.source(), Cluster: l.GetCluster().GetName(), Epoch: l.GetView().GetEpoch(),
		ConfigRevision: l.GetConfigRevision(), Nodes: l.nodeInfos(), Groups: l.groupInfos(), Failed: l.failed(),
		Sites: sites.Sites(l.State, l.local.Version), GlobalGroups: sites.Groups(l.State, l.facts().CannotCommit()),
	}
	for _, op := range l.GetOperations() {
		if op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING {
			resp.Operations = append(resp.Operations, op)
		}
	}
	r := health.Judge(l.factsOf(resp))
	resp.Health, resp.Verdict, resp.Notes, resp.Conditions = r.Health, r.Verdict, r.Notes, r.Conditions
	return resp
}

func (l *look) factsOf(st *v1.StatusResponse) *health.Facts {
	f := l.facts()
	f.CertificatesAhead = identity.ClockAhead()
	f.Nodes, f.Groups, f.Sites, f.GlobalGroups = st.Nodes, st.Groups, st.Sites, st.GlobalGroups
	f.FileSystems = l.clusterFileSystems()
	f.Judged = st.Conditions
	return f
}

func (s *clusterServer) Acknowledge(
	ctx context.Context, req *connect.Request[v1.AcknowledgeRequest],
) (*connect.Response[v1.AcknowledgeResponse], error) {
	name, length := req.Msg.GetCondition(), req.Msg.GetDuration().AsDuration()
	if length < 0 || length > longestAcknowledgement {
		return nil, fail(CodeBadRequest, "", "an acknowledgement lasts from 0 to 90 days")
	}
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	if l.GetProtocol() < state.HealthProtocol {
		return nil, fail(CodeConflict, "upgrade all nodes; holdfast cluster security shows their versions",
			"a member runs an older release without acknowledgements")
	}
	c := &statepb.AcknowledgeConditions{Ids: state.SortedKeys(l.GetAcknowledged())}
	if length > 0 {
		c.Ids = l.conditionIDs()
		c.Acknowledgement = &v1.Acknowledgement{By: callerOf(ctx).Who, Reason: audit.Line(req.Msg.GetReason()),
			UntilMs: l.now.Add(length).UnixMilli()}
	}
	c.Ids = slices.DeleteFunc(c.Ids, func(id string) bool { return !strings.HasPrefix(id+"/", name+"/") })
	if len(c.Ids) == 0 {
		return nil, fail(CodeNotFound, "holdfast condition list shows their ids", "no condition matches %q", name)
	}
	change := &statepb.Command_AcknowledgeConditions{AcknowledgeConditions: c}
	if err := s.submit(ctx, &statepb.Command{Change: change}); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.AcknowledgeResponse{Conditions: c.Ids, UntilMs: c.Acknowledgement.GetUntilMs()}), nil
}

func (l *look) conditionIDs() (ids []string) {
	for _, c := range l.status().GetConditions() {
		ids = append(ids, c.GetId())
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
