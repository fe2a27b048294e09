//go:build linux

package iod

import (
	"context"
	"sync"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// Remove implements iodpb.IodServiceHandler.
func (d *daemon) Remove(
	ctx context.Context, q *connect.Request[iodpb.RemoveRequest],
) (*connect.Response[iodpb.RemoveResponse], error) {
	// Devices that never came back need not wait for the disks of the other volumes.
	abandonLeft := sync.OnceFunc(func() {
		for _, id := range q.Msg.Volumes {
			if item, found := d.left.takeDevice(id); found {
				d.abandon(ctx, item)
			}
		}
	})
	err := d.each(func(s *shard) error {
		removed := make(chan error, 1)
		if err := s.in(func() error { return s.remove(ctx, q.Msg, func(err error) { removed <- err }) }); err != nil {
			return err
		}
		if q.Msg.Force {
			abandonLeft()
		}
		return coded(<-removed)
	})
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&iodpb.RemoveResponse{}), nil
}

// remove those of the volumes that the shard has.
func (s *shard) remove(ctx context.Context, q *iodpb.RemoveRequest, done func(error)) error {
	if q.Force && q.Untouched {
		s.Silence(q.Volumes)
	}
	used := func(v *datapath.Volume) error {
		if q.Force {
			return nil
		}
		return s.volumes[v].checkUnused()
	}
	return s.Remove(q.Volumes, used, s.withdrawing(ctx, q.Force), done)
}

func (v *volume) checkUnused() error {
	for _, e := range v.exports {
		switch n := e.clients(); {
		case n == 0:
		case e.kind == lending:
			return refuse(connect.CodeFailedPrecondition, "volume %s is in use by nodes of the cluster: "+
				"holdfast volume cluster show says by which", v.Name())
		default:
			return refuse(connect.CodeFailedPrecondition, "volume %s is in use: %d clients of %s", v.Name(), n,
				e.address)
		}
	}
	return nil
}

// withdrawing lets go of whoever uses a volume: with force, or if it is in use no more.
func (s *shard) withdrawing(ctx context.Context, force bool) datapath.Withdraw {
	return func(v *datapath.Volume, done func(error)) {
		front := s.volumes[v]
		go func() {
			err := s.daemon.withdraw(ctx, front, force)
			_ = s.loop.Do(func() { done(err) })
		}()
	}
}

// withdraw all exports of a volume.
func (d *daemon) withdraw(ctx context.Context, v *volume, force bool) error {
	if err := v.take(ctx); err != nil {
		return err
	}
	defer v.presenting.give()
	for len(v.exports) > 0 {
		if err := d.end(ctx, v, v.exports[0], force); err != nil {
			return err
		}
	}
	return nil
}
