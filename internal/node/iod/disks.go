//go:build linux

package iod

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// OpenDisks implements iodpb.IodServiceHandler.
func (d *daemon) OpenDisks(
	_ context.Context, q *connect.Request[iodpb.OpenDisksRequest],
) (*connect.Response[iodpb.OpenDisksResponse], error) {
	var items []datapath.Item
	for _, asked := range q.Msg.Disks {
		items = append(items, datapath.DiskItem(asked))
	}
	states, err := d.openAll(q.Msg.Disks, items)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&iodpb.OpenDisksResponse{Disks: states}), nil
}

// openAll disks, each in the shard that its item gets.
func (d *daemon) openAll(asked []*iodpb.Disk, items []datapath.Item) (states []*iodpb.DiskState, err error) {
	states = make([]*iodpb.DiskState, len(asked))
	var opened sync.WaitGroup
	unlock := d.lockPlacement(items)
	for i := 0; i < len(asked) && err == nil; i++ {
		s := d.shards()[d.placement.Place(items[i])]
		err = s.in(func() error {
			opened.Add(1)
			s.OpenAll(asked[i:i+1], func(one []*iodpb.DiskState) {
				states[i] = one[0]
				opened.Done()
			})
			return nil
		})
	}
	unlock()
	opened.Wait()
	return states, err
}

// openDisk implements [datapath.OpenDisk].
func (s *shard) openDisk(asked *iodpb.Disk, done func(datapath.Disk, error)) {
	go func() {
		yielded, err := s.takeFromOthers(asked)
		var disk datapath.Disk
		if err == nil {
			ctx, cancel := context.WithTimeout(context.Background(), datapath.DiskPatience)
			defer cancel()
			disk, err = s.identify(ctx, asked)
		}
		_ = s.loop.Do(func() {
			s.Inherit(target.ID(asked.Id), disk, yielded)
			done(disk, err)
		})
	}()
}

// takeFromOthers has all other shards let go of a disk, and of its device.
func (s *shard) takeFromOthers(asked *iodpb.Disk) (yielded datapath.Yielded, _ error) {
	name := remote.Look([16]byte(asked.Id))
	for _, other := range s.daemon.shards() {
		if other == s {
			continue
		}
		closing := func() {
			other.endNodes("the disk moves to the loop of its group", func(e *nbd.Export) bool {
				return strings.HasPrefix(e.Name, name)
			})
		}
		ended := make(chan error, 1)
		gone := other.loop.Do(func() {
			other.Yield(asked, closing, func(y datapath.Yielded, err error) {
				yielded = cmp.Or(yielded, y)
				ended <- err
			})
		})
		if gone != nil {
			return yielded, gone
		}
		if err := <-ended; err != nil {
			return yielded, err
		}
	}
	return yielded, nil
}

// identify the disk that is open by a path: I2. Names of devices change.
func (s *shard) identify(ctx context.Context, asked *iodpb.Disk) (datapath.Disk, error) {
	disk, err := s.openDevice(ctx, asked)
	if err != nil {
		return nil, err
	}
	header, err := ondisk.ReadIdentity(disk, disk.Info().Size)
	if err == nil && string(header.Disk[:]) != string(asked.Id) {
		err = fmt.Errorf("this is disk %v", header.Disk)
	}
	if own := owned(disk); own != nil && err == nil {
		own.group, err = header.GroupID(), own.taken(header)
	}
	if err != nil {
		_ = s.loop.Call(func() { disk.Close(func() {}) })
		return nil, fmt.Errorf("%s: %w", asked.Path, err)
	}
	if own, ok := disk.(*local); ok {
		l := header.GetLock()
		own.Own = datapath.NewOwn(s.loop, own.device,
			remote.Import{Epoch: l.GetEpoch(), Host: remote.Importer(l.GetHost(), l.GetBoot())})
	}
	return disk, nil
}

// CloseDisks implements iodpb.IodServiceHandler.
func (d *daemon) CloseDisks(
	_ context.Context, q *connect.Request[iodpb.CloseDisksRequest],
) (*connect.Response[iodpb.CloseDisksResponse], error) {
	err := d.each(func(s *shard) error {
		return s.await(func(done func(error)) error {
			if q.Msg.Unshare {
				s.Unshare(q.Msg.Ids)
			}
			s.Close(q.Msg.Ids, done)
			return nil
		})
	})
	if err != nil {
		return nil, err
	}
	for _, id := range q.Msg.Ids {
		d.stamps.forget(ondisk.IDOf(id))
	}
	return connect.NewResponse(&iodpb.CloseDisksResponse{}), nil
}

// retireDisks before the process ends, so that the next iod need not wait for their connections: F10 of package remote.
func (d *daemon) retireDisks() {
	var all []*away
	_ = d.inAll(func(s *shard) {
		for _, disk := range s.Disks {
			if a, ok := disk.(*away); ok {
				all = append(all, a)
			}
		}
	})
	for _, a := range all {
		a.Retire()
	}
}
