//go:build linux

package iod

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// State implements iodpb.IodServiceHandler.
func (d *daemon) State(context.Context, *connect.Request[iodpb.StateRequest]) (*connect.Response[iodpb.StateResponse], error) {
	var state *iodpb.StateResponse
	err := d.in(func() error {
		state = d.Path.State(func(v *datapath.Volume) (list []*iodpb.ExportState) {
			for _, e := range d.volumes[v].exports {
				if !e.lost() {
					list = append(list, e.state())
				}
			}
			return list
		})
		d.addTraffic(state)
		for _, i := range d.left {
			if device := attach.Attached(i); device != nil {
				state.Left = append(state.Left, device.Volume)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(state), nil
}

// Scrub implements iodpb.IodServiceHandler.
func (d *daemon) Scrub(_ context.Context, q *connect.Request[iodpb.ScrubRequest]) (*connect.Response[iodpb.ScrubResponse], error) {
	err := d.in(func() error {
		v, err := d.find(q.Msg.Volume)
		if err != nil {
			return err
		}
		v.PaceScrub(q.Msg.Rate)
		if err := v.Scrub(q.Msg.Stop, q.Msg.From); err != nil {
			return connect.NewError(connect.CodeFailedPrecondition, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&iodpb.ScrubResponse{}), nil
}

// Trace implements iodpb.IodServiceHandler.
func (d *daemon) Trace(_ context.Context, q *connect.Request[iodpb.TraceRequest]) (*connect.Response[iodpb.TraceResponse], error) {
	trace := &iodpb.TraceResponse{}
	err := d.in(func() error {
		volumes := d.all()
		if len(q.Msg.Volume) > 0 {
			v, err := d.find(q.Msg.Volume)
			if err != nil {
				return err
			}
			volumes = []*volume{v}
		}
		for _, v := range volumes {
			for _, r := range v.Trace() {
				record := &iodpb.TraceRecord{At: int64(r.At), Volume: v.ID[:], Op: r.Op.String(), Offset: r.Offset,
					Length: r.Length, Took: int64(r.Took)}
				if r.Err != nil {
					record.Error = r.Err.Error()
				}
				trace.Records = append(trace.Records, record)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(trace.Records, func(a, b *iodpb.TraceRecord) int { return int(a.At - b.At) })
	if most := int(q.Msg.Most); most > 0 && len(trace.Records) > most {
		trace.Records = trace.Records[len(trace.Records)-most:]
	}
	return connect.NewResponse(trace), nil
}
