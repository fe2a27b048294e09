//go:build linux

package iod

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// Prepare implements iodpb.IodServiceHandler.
func (d *daemon) Prepare(ctx context.Context, q *connect.Request[iodpb.PrepareRequest]) (*connect.Response[iodpb.PrepareResponse], error) {
	ready := make(chan error, 1)
	if err := d.in(func() error {
		asker, _ := ctx.Value(askerKey{}).(int)
		err := d.Path.Prepare(q.Msg, asker, func(err error) { ready <- err })
		if err == nil {
			d.outlives(asker)
		}
		return err
	}); err != nil {
		return nil, err
	}
	if err := <-ready; err != nil {
		refusal := connect.NewError(connect.CodeFailedPrecondition, err)
		if plex := datapath.Spoiler(err); plex != nil {
			detail, _ := connect.NewErrorDetail(plex) // a message of our own can be encoded
			refusal.AddDetail(detail)
		}
		return nil, refusal
	}
	return connect.NewResponse(&iodpb.PrepareResponse{}), nil
}

// Resume implements iodpb.IodServiceHandler.
func (d *daemon) Resume(ctx context.Context, q *connect.Request[iodpb.ResumeRequest]) (*connect.Response[iodpb.ResumeResponse], error) {
	resized, left := map[*attach.Device]*volume{}, map[*volume]keeper.Item{}
	err := d.in(func() error {
		all, err := d.Path.Resume(q.Msg)
		for _, r := range all {
			v := d.volumes[r.Volume]
			for _, e := range v.exports {
				if e.device != nil && v.Info().Size != r.Was {
					resized[e.device] = v
				}
			}
			if i := d.leftOf(v.ID[:]); i >= 0 {
				left[v] = d.left[i]
				d.left = slices.Delete(d.left, i, i+1)
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for v, item := range left {
		d.inherit(ctx, v, item)
	}
	// NBD clients learn a new size when they connect; the kernel is told.
	for device, v := range resized {
		if err := device.Resize(ctx, v.Volume); err != nil {
			d.log.Error("a block device has its former size", "device", device.Path(), "volume", v.Name(), "error", err)
		}
	}
	return connect.NewResponse(&iodpb.ResumeResponse{}), nil
}

// inherit the block device that a former iod has left. The volume's disks are locked,
// so that nothing of it is on its way any more: what the kernel repeats comes last.
func (d *daemon) inherit(ctx context.Context, v *volume, item keeper.Item) {
	if !v.presenting.take(ctx) {
		_ = d.in(func() error { d.left = append(d.left, item); return nil }) // who resumes next does it
		return
	}
	defer v.presenting.give()
	kept := attach.Attached(item)
	device, err := d.devices.Resume(ctx, item, v.Volume)
	if err != nil {
		d.log.Error("a block device can't go on", "device", kept.GetDevice(), "volume", v.Name(), "error", err)
	}
	if device != nil {
		_ = d.in(func() error { v.attached(device, kept.GetReadOnly()); return nil })
	}
}
