//go:build linux

package iod

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// OpenDisks implements iodpb.IodServiceHandler.
func (d *daemon) OpenDisks(
	_ context.Context, q *connect.Request[iodpb.OpenDisksRequest],
) (*connect.Response[iodpb.OpenDisksResponse], error) {
	opened := make(chan []*iodpb.DiskState, 1)
	err := d.in(func() error { d.OpenAll(q.Msg.Disks, func(all []*iodpb.DiskState) { opened <- all }); return nil })
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&iodpb.OpenDisksResponse{Disks: <-opened}), nil
}

// openDisk implements [datapath.OpenDisk].
func (d *daemon) openDisk(asked *iodpb.Disk, done func(datapath.Disk, error)) {
	dir := d.stateDir
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), datapath.DiskPatience)
		defer cancel()
		disk, err := d.identify(ctx, asked, dir)
		_ = d.loop.Do(func() { done(disk, err) })
	}()
}

// identify the disk that is open by a path: I2. Names of devices change.
func (d *daemon) identify(ctx context.Context, asked *iodpb.Disk, stateDir string) (datapath.Disk, error) {
	disk, err := d.openDevice(ctx, asked, stateDir)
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
		_ = d.in(func() error { disk.Close(func() {}); return nil })
		return nil, fmt.Errorf("%s: %w", asked.Path, err)
	}
	if own, ok := disk.(*local); ok {
		l := header.GetLock()
		own.Own = datapath.NewOwn(d.loop, own.device,
			remote.Import{Epoch: l.GetEpoch(), Host: remote.Importer(l.GetHost(), l.GetBoot())})
	}
	return disk, nil
}

// CloseDisks implements iodpb.IodServiceHandler.
func (d *daemon) CloseDisks(
	_ context.Context, q *connect.Request[iodpb.CloseDisksRequest],
) (*connect.Response[iodpb.CloseDisksResponse], error) {
	closed := make(chan error, 1)
	if err := d.in(func() error {
		if q.Msg.Unshare {
			d.Path.Unshare(q.Msg.Ids)
		}
		d.Path.Close(q.Msg.Ids, func(err error) { closed <- err })
		return nil
	}); err != nil {
		return nil, err
	}
	if err := <-closed; err != nil {
		return nil, coded(err)
	}
	for _, id := range q.Msg.Ids {
		d.stamps.forget(ondisk.IDOf(id))
	}
	return connect.NewResponse(&iodpb.CloseDisksResponse{}), nil
}

// retireDisks before the process ends, so that the next iod need not wait for their connections: F10 of package remote.
func (d *daemon) retireDisks() {
	var all []*away
	_ = d.in(func() error {
		for _, disk := range d.Disks {
			if a, ok := disk.(*away); ok {
				all = append(all, a)
			}
		}
		return nil
	})
	for _, a := range all {
		a.Retire()
	}
}
