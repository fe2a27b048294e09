//go:build linux

package iod

import (
	"context"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// Revoke implements iodpb.IodServiceHandler.
func (d *daemon) Revoke(ctx context.Context, q *connect.Request[iodpb.RevokeRequest]) (*connect.Response[iodpb.RevokeResponse], error) {
	ids, err := idsOf(q.Msg.Disks)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&iodpb.RevokeResponse{}), d.revoke(ctx, ids)
}

// revoke disks, and wait until nobody uses them.
func (d *daemon) revoke(ctx context.Context, ids []target.ID) error {
	return d.each(func(s *shard) error {
		return s.await(func(done func(error)) error {
			s.Revoke(ids, s.withdrawing(ctx, true), func() { done(nil) })
			return nil
		})
	})
}
