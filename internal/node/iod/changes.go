//go:build linux

package iod

import (
	"context"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// Changes implements iodpb.IodServiceHandler.
func (d *daemon) Changes(
	ctx context.Context, q *connect.Request[iodpb.ChangesRequest],
) (*connect.Response[iodpb.ChangesResponse], error) {
	var changes *iodpb.ChangesResponse
	answered := make(chan error, 1)
	if err := d.in(func() error {
		d.Path.Changes(q.Msg, func(r *iodpb.ChangesResponse, err error) { changes = r; answered <- err })
		return nil
	}); err != nil {
		return nil, err
	}
	select {
	case err := <-answered:
		if err != nil {
			return nil, coded(err)
		}
		return connect.NewResponse(changes), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
