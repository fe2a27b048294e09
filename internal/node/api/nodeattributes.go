package api

import (
	"context"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

type nodeAttributeServer struct{ *server }

func (s *nodeAttributeServer) List(ctx context.Context, req *connect.Request[v1.ListNodeAttributesRequest]) (
	*connect.Response[v1.ListNodeAttributesResponse], error,
) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	resp := &v1.ListNodeAttributesResponse{Source: l.source()}
	for _, node := range state.SortedKeys(l.GetNodeAttributes()) {
		of := l.NodeAttributes[node]
		add := func(all map[string]string, untilReboot bool) {
			for _, name := range state.SortedKeys(all) {
				if wanted := req.Msg.GetName(); wanted == "" || wanted == name {
					resp.Attributes = append(resp.Attributes,
						&v1.NodeAttribute{Node: node, Name: name, Value: all[name], UntilReboot: untilReboot})
				}
			}
		}
		add(of.GetForever(), false)
		add(of.GetUntilReboot(), true)
	}
	return connect.NewResponse(resp), nil
}

// fromAgent: an agent of this node sets a node attribute. Agents do that with each monitor, so it is no event.
func fromAgent(ctx context.Context, req connect.AnyRequest) bool {
	return req.Spec().Procedure == apiserver.NodeAttributeServiceSetProcedure && req.Header().Get(audit.AgentHeader) != "" &&
		callerOf(ctx).Trusted && !callerOf(ctx).Session
}

func (s *nodeAttributeServer) Set(ctx context.Context, req *connect.Request[v1.SetNodeAttributeRequest]) (
	*connect.Response[v1.SetNodeAttributeResponse], error,
) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	a, done := req.Msg.GetAttribute(), connect.NewResponse(&v1.SetNodeAttributeResponse{})
	if err := l.anyNode(a.GetNode()); err != nil {
		return nil, err
	}
	if l.GetProtocol() < state.CloneProtocol {
		return nil, fail(CodeConflict, "upgrade all nodes; holdfast cluster security shows their versions",
			"a member runs an older release without node attributes")
	}
	if fromAgent(ctx, req) {
		// Without a lease an agent can only be stopping, and some repeat a failed call for ever. What they say about
		// their own copy ends with it anyway. All else must fail: a leader acts on what it has told its followers.
		if a.GetUntilReboot() && a.GetNode() == l.local.Node && !l.local.Lease.Held {
			return done, nil
		}
		ctx = context.WithValue(ctx, auditKey{}, nil)
	} else if a.GetUntilReboot() && a.GetNode() != "" && !state.MayRun(l.State, a.GetNode()) {
		return nil, fail(CodeConflict, "start it first", "%s is down, so the attribute would end at once", a.GetNode())
	}
	c := &statepb.SetNodeAttribute{Node: a.GetNode(), Name: a.GetName(), Value: a.GetValue(),
		UntilReboot: a.GetUntilReboot()}
	change := &statepb.Command_SetNodeAttribute{SetNodeAttribute: c}
	if err := s.submit(ctx, &statepb.Command{Change: change}); err != nil {
		return nil, err
	}
	return done, nil
}

// promotion says on which nodes a resource leads. It says nil of one that no Leader promotes.
func (l *look) promotion(g *v1.Group, r *v1.Resource) func(node string) *bool {
	// OCF agents ask while they are notified of a promotion, which is before its Leader is online.
	if k := l.GetClones()[r.GetName()]; k != nil {
		return func(node string) *bool { return new(k.Copies[node].GetRole() == statepb.Copy_ROLE_LEADER) }
	}
	if g.GetParallel() && l.GetTypes()[r.GetType()].GetPromotable() {
		for name, other := range l.GetGroups() {
			if leader := state.LeaderOf(other); leader.GetAttributes()["Resource"] == r.GetName() {
				return func(node string) *bool {
					status := l.GetGroupStatus()[name].GetNodes()[node].GetResources()[leader.GetName()]
					return new(status.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE)
				}
			}
		}
	}
	return func(string) *bool { return nil }
}
