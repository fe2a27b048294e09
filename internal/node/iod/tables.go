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
	if err := d.prepare(ctx, q.Msg, func(err error) { ready <- err }); err != nil {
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

// prepare begins, in the shard of the volumes' group.
func (d *daemon) prepare(ctx context.Context, q *iodpb.PrepareRequest, done func(error)) error {
	items := datapath.VolumeItems(q)
	defer d.lockPlacement(items)()
	number, err := d.placement.PlaceVolumes(items)
	if err != nil {
		return coded(err)
	}
	s := d.shards()[number]
	return s.in(func() error {
		asker, _ := ctx.Value(askerKey{}).(int)
		err := s.Prepare(q, asker, done)
		if err == nil {
			s.outlives(asker)
		}
		return err
	})
}

// Resume implements iodpb.IodServiceHandler. Its volumes are of one disk group, as those of a Prepare are.
func (d *daemon) Resume(ctx context.Context, q *connect.Request[iodpb.ResumeRequest]) (*connect.Response[iodpb.ResumeResponse], error) {
	s := d.search(func(s *shard) bool {
		return slices.ContainsFunc(q.Msg.Volumes, s.hasVolume)
	})
	resized, left := map[*attach.Device]*volume{}, map[*volume]keeper.Item{}
	err := s.in(func() error {
		all, err := s.Resume(q.Msg)
		for _, r := range all {
			v := s.volumes[r.Volume]
			for _, e := range v.exports {
				if e.device != nil && v.Info().Size != r.Was {
					resized[e.device] = v
				}
			}
			if v.Locked() {
				continue // see Unlock
			}
			if item, found := d.left.takeDevice(v.ID[:]); found {
				left[v] = item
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
		front, err := v.front()
		if err == nil {
			err = device.Resize(ctx, front)
		}
		if err != nil {
			d.log.Error("a block device has its former size", "device", device.Path(), "volume", v.Name(), "error", err)
		}
	}
	return connect.NewResponse(&iodpb.ResumeResponse{}), nil
}

// inherit the block device that a former iod has left. The volume's disks are locked,
// so that nothing of it is on its way any more: what the kernel repeats comes last.
func (d *daemon) inherit(ctx context.Context, v *volume, item keeper.Item) {
	if !v.presenting.take(ctx) {
		d.left.add(item) // who resumes next does it
		return
	}
	defer v.presenting.give()
	kept := attach.Attached(item)
	var device *attach.Device
	front, err := v.front()
	if err == nil {
		device, err = d.devices.Resume(ctx, item, v.shard.loop, front)
	}
	if err != nil {
		d.log.Error("a block device can't go on", "device", kept.GetDevice(), "volume", v.Name(), "error", err)
	}
	if device != nil {
		_ = v.shard.loop.Call(func() { v.attached(device, kept.GetReadOnly()) })
	}
}
