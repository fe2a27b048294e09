//go:build linux

package iod

import (
	"context"
	"errors"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// stop everything: I4. With a successor, block devices and NBD clients are left to it, and what they ask for meanwhile.
func (d *daemon) stop(successor bool) {
	ctx, cancel := context.WithTimeout(context.Background(), stopPatience)
	defer cancel()
	servers := d.diskServers.all() // other nodes ask again when they can connect again
	if !successor {
		for _, l := range d.listeners.all() {
			servers = append(servers, l.server)
		}
	}
	var all []*volume
	_ = d.inAll(func(s *shard) {
		for _, v := range s.all() {
			all = append(all, v)
			s.Part([]*datapath.Volume{v.Volume}, true)
		}
	})
	var stopped sync.WaitGroup
	if successor {
		for _, v := range all { // what takes long is done before anybody waits
			stopped.Go(func() { v.flush(ctx) })
		}
		stopped.Wait()
		ctx, cancel := context.WithTimeout(ctx, drainPatience)
		defer cancel()
		stopped.Go(func() { d.leave(ctx) })
		closeServers(ctx, servers)
		stopped.Wait()
	} else if err := errors.Join(d.devices.Close(ctx), d.abandonLeft(ctx)); err != nil {
		d.log.Error("some block devices can't be removed", "error", err)
	}
	for _, v := range all {
		stopped.Go(func() {
			if err := v.halt(); err != nil {
				d.log.Error("a volume did not stop in order: its copies are compared at the next start", "volume",
					v.Name(), "error", err)
			}
		})
	}
	stopped.Wait()
	_ = d.each(func(s *shard) error { s.links.Close(); return nil })
	if successor {
		return
	}
	// NBD clients get no error: those that can connect again ask again. The kernel can't.
	now, cancel := context.WithCancel(ctx)
	cancel()
	closeServers(now, servers)
	for _, v := range all {
		_ = v.shard.loop.Call(func() { v.shard.Forget(v.Volume) })
	}
}

func closeServers(ctx context.Context, servers []*serve.Server) {
	var closed sync.WaitGroup
	for _, s := range servers {
		closed.Go(func() { s.Close(ctx) })
	}
	closed.Wait()
}

// abandonLeft fails the devices of a former iod that would wait even when the keeper has ended.
func (d *daemon) abandonLeft(ctx context.Context) (err error) {
	for _, i := range d.left.all() {
		if attach.OutlivesKeeper(i) {
			err = errors.Join(err, d.devices.Abandon(ctx, i))
		}
	}
	return err
}

// flush a volume that goes on serving.
func (v *volume) flush(ctx context.Context) {
	f := &awaited{done: make(chan struct{})}
	f.Op, f.Owner = block.Flush, f
	if v.shard.loop.Call(func() { v.Submit(&f.Request) }) != nil {
		return
	}
	select {
	case <-f.done:
	case <-ctx.Done():
	}
}

// awaited is a request that somebody outside of the loop waits for.
type awaited struct {
	block.Request
	done chan struct{}
}

// Completed implements [block.Owner].
func (a *awaited) Completed(*block.Request) { close(a.done) }

// halt a volume: it is flushed, and held.
func (v *volume) halt() error {
	return v.shard.await(func(done func(error)) error {
		v.shard.Halt(v.Volume, done)
		return nil
	})
}
