package api

import (
	"cmp"
	"context"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/sitedrill"
)

func (s *globalServer) Drill(
	ctx context.Context, req *connect.Request[v1.DrillSiteRequest],
) (*connect.Response[v1.DrillSiteResponse], error) {
	group := req.Msg.GetGroup()
	l, err := s.lookAtGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	node := cmp.Or(req.Msg.GetNode(), sitedrill.ChooseNode(l.State, group))
	if node == "" {
		return nil, fail(CodeConflict, "start one", "no node of %s is a member of the cluster now", group)
	}
	if refused := state.MayDrill(l.State, group, node); refused != nil {
		return nil, fail(refused.Code, "", "%v", refused)
	}
	if _, err := sitedrill.NewPlan(l.State, group, node); err != nil {
		return nil, fail(CodeConflict, "", "%s can't be drilled: %v", group, err)
	}
	if err := s.submit(ctx, sitedrill.Begin(&v1.SiteDrill{Group: group, Node: node})); err != nil {
		return nil, err
	}
	if l, err = s.look(ctx); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.DrillSiteResponse{Drill: sitedrill.Newest(l.State, group)}), nil
}

func (s *globalServer) CancelDrill(
	ctx context.Context, req *connect.Request[v1.CancelDrillRequest],
) (*connect.Response[v1.CancelDrillResponse], error) {
	group := req.Msg.GetGroup()
	if _, err := s.lookAtGroup(ctx, group); err != nil {
		return nil, err
	}
	if err := s.submit(ctx, sitedrill.Cancel(group)); err != nil {
		return nil, err
	}
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.CancelDrillResponse{Drill: sitedrill.Newest(l.State, group)}), nil
}

func (s *globalServer) ListDrills(
	ctx context.Context, req *connect.Request[v1.ListDrillsRequest],
) (*connect.Response[v1.ListDrillsResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	group, resp := req.Msg.GetGroup(), &v1.ListDrillsResponse{}
	for _, d := range l.GetSites().GetDrills() {
		if group == "" || d.GetGroup() == group {
			resp.Drills = append(resp.Drills, d)
		}
	}
	if group != "" && len(resp.Drills) == 0 {
		if _, err := l.group(group); err != nil {
			return nil, err
		}
	}
	return connect.NewResponse(resp), nil
}
