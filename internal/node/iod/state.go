//go:build linux

package iod

import (
	"bytes"
	"context"
	"slices"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// State implements iodpb.IodServiceHandler.
func (d *daemon) State(context.Context, *connect.Request[iodpb.StateRequest]) (*connect.Response[iodpb.StateResponse], error) {
	state := &iodpb.StateResponse{KnowsHoleMaps: true, KnowsEncryption: true}
	err := d.inAll(func(s *shard) {
		part := s.State(s.exportStates)
		s.addTraffic(part)
		state.Disks = append(state.Disks, part.Disks...)
		state.Volumes = append(state.Volumes, part.Volumes...)
		loop := &iodpb.LoopState{Busy: s.loop.Busy().Microseconds()}
		for _, v := range part.Volumes {
			loop.Volumes = append(loop.Volumes, v.Table.Volume)
		}
		state.Loops = append(state.Loops, loop)
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(state.Disks, func(a, b *iodpb.DiskState) int { return bytes.Compare(a.Id, b.Id) })
	slices.SortFunc(state.Volumes, func(a, b *iodpb.VolumeState) int {
		return bytes.Compare(a.Table.Volume, b.Table.Volume)
	})
	for _, i := range d.left.all() {
		if device := attach.Attached(i); device != nil {
			state.Left = append(state.Left, device.Volume)
		}
	}
	return connect.NewResponse(state), nil
}

func (s *shard) exportStates(v *datapath.Volume) (list []*iodpb.ExportState) {
	for _, e := range s.volumes[v].exports {
		if !e.lost() {
			list = append(list, e.state())
		}
	}
	return list
}

// Scrub implements iodpb.IodServiceHandler.
func (d *daemon) Scrub(_ context.Context, q *connect.Request[iodpb.ScrubRequest]) (*connect.Response[iodpb.ScrubResponse], error) {
	s := d.withVolume(q.Msg.Volume)
	err := s.in(func() error {
		v, err := s.find(q.Msg.Volume)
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
	var err error
	if len(q.Msg.Volume) == 0 {
		err = d.inAll(func(s *shard) {
			for _, v := range s.all() {
				v.addTrace(trace)
			}
		})
	} else {
		s := d.withVolume(q.Msg.Volume)
		err = s.in(func() error {
			v, err := s.find(q.Msg.Volume)
			if err == nil {
				v.addTrace(trace)
			}
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(trace.Records, func(a, b *iodpb.TraceRecord) int { return int(a.At - b.At) })
	if most := int(q.Msg.Most); most > 0 && len(trace.Records) > most {
		trace.Records = trace.Records[len(trace.Records)-most:]
	}
	return connect.NewResponse(trace), nil
}

func (v *volume) addTrace(trace *iodpb.TraceResponse) {
	for _, r := range v.Trace() {
		record := &iodpb.TraceRecord{At: int64(r.At), Volume: v.ID[:], Op: r.Op.String(), Offset: r.Offset,
			Length: r.Length, Took: int64(r.Took)}
		if r.Err != nil {
			record.Error = r.Err.Error()
		}
		trace.Records = append(trace.Records, record)
	}
}
