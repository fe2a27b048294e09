package api

import (
	"context"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/service"
)

func (s *recipeServer) ListPool(ctx context.Context, req *connect.Request[v1.ListPoolRequest]) (
	*connect.Response[v1.ListPoolResponse], error,
) {
	cfg, err := s.forPlans().Configuration(ctx)
	if err != nil {
		return nil, err
	}
	nodes := service.ListPool(ctx, s.forPlans(), cfg.GetNodes(), req.Msg)
	return connect.NewResponse(&v1.ListPoolResponse{Nodes: nodes}), nil
}

func (s *recipeServer) AddToPool(ctx context.Context, req *connect.Request[v1.AddToPoolRequest]) (
	*connect.Response[v1.AddToPoolResponse], error,
) {
	change := service.PoolChange{Disks: req.Msg.GetDisks(), Erase: req.Msg.GetErase()}
	if err := s.changePool(ctx, change, req.Msg.GetDryRun()); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.AddToPoolResponse{}), nil
}

func (s *recipeServer) RemoveFromPool(ctx context.Context, req *connect.Request[v1.RemoveFromPoolRequest]) (
	*connect.Response[v1.RemoveFromPoolResponse], error,
) {
	change := service.PoolChange{Disks: req.Msg.GetDisks(), Remove: true}
	if err := s.changePool(ctx, change, req.Msg.GetDryRun()); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.RemoveFromPoolResponse{}), nil
}

func (s *recipeServer) changePool(ctx context.Context, change service.PoolChange, dryRun bool) error {
	if err := s.requireLease(ctx); err != nil {
		return err
	}
	if err := change.Check(ctx, s.forPlans()); err != nil {
		return workError(err)
	}
	if dryRun {
		return nil
	}
	if err := s.noteCall(ctx, ""); err != nil {
		return err
	}
	if err := change.Do(ctx, s.forPlans()); err != nil {
		return workError(err)
	}
	return nil
}

func (s *recipeServer) TakeFromPool(ctx context.Context, req *connect.Request[v1.TakeFromPoolRequest]) (
	*connect.Response[v1.TakeFromPoolResponse], error,
) {
	if err := s.requireLease(ctx); err != nil {
		return nil, err
	}
	answer, err := service.TakeFromPool(ctx, s.forPlans(), req.Msg)
	if err != nil {
		return nil, workError(err)
	}
	if !req.Msg.GetDryRun() {
		if err := s.noteCall(ctx, ""); err != nil {
			return nil, err
		}
	}
	return connect.NewResponse(answer), nil
}
