//go:build linux

package iod

import (
	"context"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// Unlock implements iodpb.IodServiceHandler. A block device that a former iod has left has waited for this.
func (d *daemon) Unlock(
	ctx context.Context, q *connect.Request[iodpb.UnlockRequest],
) (*connect.Response[iodpb.UnlockResponse], error) {
	defer clear(q.Msg.Key)
	if err := supervise.DumpNoMemory(); err != nil {
		d.log.Warn("a core dump of this process would have the keys of volumes", "error", err)
	}
	s := d.withVolume(q.Msg.Volume)
	var v *volume
	err := s.in(func() error {
		unlocked, err := s.Unlock(q.Msg)
		v = s.volumes[unlocked]
		return err
	})
	if err != nil {
		return nil, err
	}
	if item, found := d.left.takeDevice(v.ID[:]); found {
		d.inherit(ctx, v, item)
	}
	return connect.NewResponse(&iodpb.UnlockResponse{}), nil
}

// front is the device that the volume's users get, for callers outside of the loop.
func (v *volume) front() (front block.Device, err error) {
	err = v.shard.in(func() (err error) { front, err = v.Front(); return err })
	return front, err
}
