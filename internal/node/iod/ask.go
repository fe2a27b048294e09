//go:build linux

package iod

import (
	"context"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// ask the data path of a shard something whose answer takes time.
func ask[Q, R any](
	ctx context.Context, s *shard, q *connect.Request[Q], f func(*datapath.Path, *Q, func(*R, error)),
) (*connect.Response[R], error) {
	var answer *R
	answered := make(chan error, 1)
	if err := s.in(func() error {
		f(s.Path, q.Msg, func(r *R, err error) { answer = r; answered <- err })
		return nil
	}); err != nil {
		return nil, err
	}
	select {
	case err := <-answered:
		if err != nil {
			return nil, coded(err)
		}
		return connect.NewResponse(answer), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Changes implements iodpb.IodServiceHandler.
func (d *daemon) Changes(
	ctx context.Context, q *connect.Request[iodpb.ChangesRequest],
) (*connect.Response[iodpb.ChangesResponse], error) {
	return ask(ctx, d.withVolume(q.Msg.Volume), q, (*datapath.Path).Changes)
}

// Measure implements iodpb.IodServiceHandler.
func (d *daemon) Measure(
	ctx context.Context, q *connect.Request[iodpb.MeasureRequest],
) (*connect.Response[iodpb.MeasureResponse], error) {
	return ask(ctx, d.withDisk(q.Msg.Disk), q, (*datapath.Path).Measure)
}

// Track implements iodpb.IodServiceHandler.
func (d *daemon) Track(
	ctx context.Context, q *connect.Request[iodpb.TrackRequest],
) (*connect.Response[iodpb.TrackResponse], error) {
	return ask(ctx, d.withVolume(q.Msg.Volume), q, (*datapath.Path).Track)
}

// Replicate implements iodpb.IodServiceHandler.
func (d *daemon) Replicate(
	ctx context.Context, q *connect.Request[iodpb.ReplicateRequest],
) (*connect.Response[iodpb.ReplicateResponse], error) {
	return ask(ctx, d.withVolume(q.Msg.Log), q, (*datapath.Path).Replicate)
}

// Heat implements iodpb.IodServiceHandler.
func (d *daemon) Heat(
	ctx context.Context, q *connect.Request[iodpb.HeatRequest],
) (*connect.Response[iodpb.HeatResponse], error) {
	return ask(ctx, d.withVolume(q.Msg.Volume), q, (*datapath.Path).Heat)
}

// Digest implements iodpb.IodServiceHandler.
func (d *daemon) Digest(
	ctx context.Context, q *connect.Request[iodpb.DigestRequest],
) (*connect.Response[iodpb.DigestResponse], error) {
	return ask(ctx, d.withVolume(q.Msg.Volume), q, (*datapath.Path).Digest)
}

// Holes implements iodpb.IodServiceHandler.
func (d *daemon) Holes(
	ctx context.Context, q *connect.Request[iodpb.HolesRequest],
) (*connect.Response[iodpb.HolesResponse], error) {
	return ask(ctx, d.withVolume(q.Msg.Volume), q, (*datapath.Path).Holes)
}
