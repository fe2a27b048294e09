//go:build linux

package iod

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/multipath"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// routed is a block device, which has several paths or may get them.
type routed struct {
	*multipath.Disk
	io.ReaderAt
}

// routedDisk that is open; nil: there is none.
func (s *shard) routedDisk(id target.ID) *multipath.Disk {
	if l, ok := s.Disks[id].(*local); ok {
		r, _ := l.device.(routed)
		return r.Disk
	}
	return nil
}

func settingsOf(asked *iodpb.Paths) multipath.Settings {
	s := multipath.Settings{Policy: multipath.Policy(asked.GetPolicy()), Volatile: asked.GetVolatile()}
	for _, p := range asked.GetPaths()[:min(len(asked.GetPaths()), multipath.MaxPaths)] {
		s.Paths = append(s.Paths, multipath.Path{Device: p.Device, Rank: p.Rank, Disabled: p.Disabled})
	}
	return s
}

// openLocal opens a disk of this machine.
func (s *shard) openLocal(ctx context.Context, asked *iodpb.Disk) (device, error) {
	settings, stamps := settingsOf(asked.Paths), s.daemon.stamps
	if len(settings.Paths) == 0 {
		if !strings.HasPrefix(asked.Path, "/dev/") {
			return s.loop.Open(ctx, asked.Path, ring.DiskOptions{})
		}
		settings.Paths = []multipath.Path{{Device: asked.Path}}
	}
	open, err := s.lockPaths(ctx, settings.Paths)
	if err != nil {
		return nil, err
	}
	var disk *multipath.Disk
	ready := make(chan error, 1)
	err = s.in(func() error {
		c := multipath.Config{Loop: s.loop, ID: ondisk.IDOf(asked.Id), Name: asked.Path, Open: s.reopenPath}
		c.Stamp = stamps.of(c.ID).number
		c.CopySeen = func(uint64) { stamps.noteCopy(c.ID) }
		c.Stamped = func(stamp uint64) { stamps.raise(c.ID, stamp) }
		disk = multipath.New(c, settings, open, func(err error) { ready <- err })
		return nil
	})
	if err == nil {
		err = <-ready
	}
	return routed{disk, reader{s, disk}}, err
}

// lockPaths opens all that can be opened. A killed predecessor may still have a write on any of them, so one that is
// in use keeps the whole disk closed: I2.
func (s *shard) lockPaths(ctx context.Context, paths []multipath.Path) (map[string]multipath.Device, error) {
	disks, faults := make([]*ring.Disk, len(paths)), make([]error, len(paths))
	var wg sync.WaitGroup
	for i, p := range paths {
		wg.Go(func() { disks[i], faults[i] = s.loop.Open(ctx, p.Device, ring.DiskOptions{}) })
	}
	wg.Wait()
	open, err := map[string]multipath.Device{}, errors.Join(faults...)
	for i, p := range paths {
		if faults[i] == nil {
			open[p.Device] = disks[i]
		}
	}
	if len(open) > 0 && !errors.Is(err, ring.ErrInUse) {
		return open, nil
	}
	for _, disk := range open {
		_ = s.loop.Do(func() { disk.Close(func() {}) })
	}
	return nil, err
}

func (s *shard) reopenPath(device string, done func(multipath.Device, error)) {
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), guardEvery)
		defer cancel()
		disk, err := s.loop.Open(ctx, device, ring.DiskOptions{})
		_ = s.loop.Do(func() { done(disk, err) })
	}()
}

// SetPaths implements iodpb.IodServiceHandler.
func (d *daemon) SetPaths(
	_ context.Context, q *connect.Request[iodpb.SetPathsRequest],
) (*connect.Response[iodpb.SetPathsResponse], error) {
	answer := &iodpb.SetPathsResponse{}
	err := d.inAll(func(owner *shard) {
		for _, asked := range q.Msg.Disks {
			disk := owner.routedDisk(target.ID(ondisk.IDOf(asked.Id)))
			if disk == nil || len(asked.Paths.GetPaths()) == 0 {
				continue
			}
			disk.Set(settingsOf(asked.Paths))
			disk.Retry(q.Msg.Retry)
			for _, s := range disk.Status() {
				p := &iodpb.PathState{
					Disk: asked.Id, Device: s.Device, State: string(s.State), Failures: s.Failures,
					Counters: datapath.CountersOf(s.Counters), Latency: int64(s.Latency),
				}
				if s.Reason != nil {
					p.Reason = s.Reason.Error()
				}
				answer.Paths = append(answer.Paths, p)
			}
		}
	})
	return connect.NewResponse(answer), err
}
