//go:build linux

package iod

import (
	"context"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// Revoke implements iodpb.IodServiceHandler.
func (d *daemon) Revoke(ctx context.Context, q *connect.Request[iodpb.RevokeRequest]) (*connect.Response[iodpb.RevokeResponse], error) {
	var ids []target.ID
	for _, b := range q.Msg.Disks {
		id, err := datapath.IDOf(b)
		if err != nil {
			return nil, coded(err)
		}
		ids = append(ids, id)
	}
	return connect.NewResponse(&iodpb.RevokeResponse{}), d.revoke(ctx, ids)
}

// revoke disks, and wait until nobody uses them.
func (d *daemon) revoke(ctx context.Context, ids []target.ID) error {
	revoked := make(chan struct{})
	if err := d.in(func() error {
		d.Path.Revoke(ids, d.withdrawing(ctx, true), func() { close(revoked) })
		return nil
	}); err != nil {
		return err
	}
	<-revoked
	return nil
}
