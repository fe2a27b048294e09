package api

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// FenceBackend is what a node does about fence devices.
type FenceBackend interface {
	// TestFence looks at the devices of a node from this one. Nothing is switched.
	TestFence(ctx context.Context, node *v1.Node, devices []*v1.FenceDevice) []*v1.FenceTest
}

type fenceServer struct{ *server }

func (s *fenceServer) List(ctx context.Context, _ *connect.Request[v1.ListFenceRequest]) (*connect.Response[v1.ListFenceResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	resp := &v1.ListFenceResponse{Source: l.source(), Devices: l.GetCluster().GetFenceDevices(), Faults: l.local.FenceFaults}
	for _, n := range sortedValues(l.GetNodes()) {
		resp.Nodes = append(resp.Nodes, &v1.FenceNodeInfo{
			Node: n.GetName(), Levels: n.GetFenceLevels(), RequiredBy: l.facts().RequirePower(n.GetName()),
			Waiting: state.Unproven(l.State, n.GetName()),
		})
	}
	return connect.NewResponse(resp), nil
}

func (s *fenceServer) History(ctx context.Context, req *connect.Request[v1.FenceHistoryRequest]) (*connect.Response[v1.FenceHistoryResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	resp := &v1.FenceHistoryResponse{Source: l.source()}
	for _, op := range slices.Backward(l.GetFenceOperations()) { // a node may have been removed since
		if req.Msg.GetNode() == "" || op.GetNode() == req.Msg.GetNode() {
			resp.Operations = append(resp.Operations, op)
		}
	}
	return connect.NewResponse(resp), nil
}

func (s *fenceServer) Test(ctx context.Context, req *connect.Request[v1.TestFenceRequest]) (*connect.Response[v1.TestFenceResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	n, err := l.node(req.Msg.GetNode())
	if err != nil {
		return nil, err
	}
	if len(n.GetFenceLevels()) == 0 {
		return nil, fail(CodeConflict, "write fenceLevels into its document and apply it (docs/tasks/fencing.md)",
			"%s has no fence levels: it can't be switched off", n.GetName())
	}
	return connect.NewResponse(&v1.TestFenceResponse{Source: l.source(), Tests: s.b.TestFence(ctx, n, l.GetCluster().GetFenceDevices())}), nil
}

func (s *fenceServer) ConfirmDown(ctx context.Context, req *connect.Request[v1.ConfirmDownRequest]) (*connect.Response[v1.ConfirmDownResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	name := req.Msg.GetNode()
	if _, err := l.node(name); err != nil {
		return nil, err
	}
	switch l.facts().Peer(name).GetState() {
	case guardpb.LinkState_LINK_STATE_UP, guardpb.LinkState_LINK_STATE_JEOPARDY, guardpb.LinkState_LINK_STATE_TROUBLE:
		return nil, fail(CodeConflict, "switch it off, or cut it off from everything that its groups write, and repeat", "%s is not down: %s hears it", name, l.local.Node)
	}
	by := "root"
	if call := callOf(ctx); call != nil && call.Who != "" {
		by = call.Who
	}
	c := &statepb.ConfirmDown{Node: name, RaftId: l.GetNodeStatus()[name].GetFence().GetRaftId(), By: by}
	if err := s.submit(ctx, &statepb.Command{Change: &statepb.Command_ConfirmDown{ConfirmDown: c}}); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.ConfirmDownResponse{}), nil
}
