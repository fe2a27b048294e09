//go:build linux

package iod

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/errtag/calltag"
	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// daemon is what is asked. Its fields belong to the loop, aside from those that say otherwise.
type daemon struct {
	*datapath.Path
	loop *ring.Loop
	log  *slog.Logger
	// devices of this machine. Not of the loop.
	devices *attach.Manager
	// keeping what the next iod needs. Not of the loop.
	keeping *keeper.Client
	// stamps of disks with several paths. Not of the loop.
	stamps *stamps
	// notes of the connections to NBD servers. Not of the loop.
	notes *remote.Notes
	// lease of this node. Not of the loop.
	lease guardclient.Lease
	// deadlines of the tickets of global groups. Only the loop reads them.
	deadlines guardclient.Deadlines
	// lapsed: something has ended with the lease, and there is no other one yet.
	lapsed bool
	// left by a former iod, and nobody serves them yet.
	left []keeper.Item

	sharing
	links *sitelink.Driver

	volumes map[*datapath.Volume]*volume
	// sums and clients are memory that all volumes share.
	sums    *target.SumCache
	clients *nbd.Budget
	// listening is the turn of who begins or ends to listen. Not of the loop.
	listening turn
	listeners map[string]*listener // by address
	watchers  map[*watcher]struct{}
	// askers are processes whose end is awaited.
	askers map[int]bool
}

// volume and what presents it.
type volume struct {
	*datapath.Volume
	exports []*export
	// presenting is the turn of who changes the exports, which takes several steps and may need I/O of this very volume: so
	// nothing that ends a hold waits for it. Not of the loop.
	presenting turn
}

// A turn is a lock that is waited for no longer than a context lasts: who has it may wait for a disk.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

func (t turn) take(ctx context.Context) bool {
	select {
	case t <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (t turn) give() { <-t }

// take the turn to present a volume.
func (v *volume) take(ctx context.Context) error {
	if !v.presenting.take(ctx) {
		return refuse(connect.CodeUnavailable,
			"volume %s is being attached or detached, and that takes long: try again", v.Name())
	}
	return nil
}

func newDaemon(loop *ring.Loop, devices *attach.Manager, memory budget, log *slog.Logger) *daemon {
	d := &daemon{loop: loop, devices: devices, log: log, sums: target.NewSumCache(memory.sums),
		clients: &nbd.Budget{Limit: int64(memory.clients)},
		volumes: map[*datapath.Volume]*volume{}, listening: newTurn(), listeners: map[string]*listener{},
		watchers: map[*watcher]struct{}{}, askers: map[int]bool{}}
	d.Path = datapath.New(datapath.Config{
		Loop: loop, Note: log.Warn, OpenDisk: d.openDisk, OpenWay: d.openWay, Node: func() string { return d.node },
		Returned: d.returned,
		Target: func(id target.ID) target.Config {
			return target.Config{Sums: d.sums, Epoch: time.Duration(time.Now().UnixNano()) - loop.Now(),
				Event: func(e target.Event) { d.tell(datapath.EventOf(id, e)) }}
		},
		Memory: memory.requests, Random: rand.Uint64, Date: time.Now, Expired: d.deadlines.Expired,
		Begun: func(v *datapath.Volume) { d.volumes[v] = &volume{Volume: v, presenting: newTurn()} },
		Ended: func(v *datapath.Volume) { delete(d.volumes, v) },
	})
	d.linkReplicas()
	return d
}

// in the loop; f's error is the answer.
func (d *daemon) in(f func() error) (err error) {
	if gone := d.loop.Call(func() { err = f() }); gone != nil {
		return connect.NewError(connect.CodeUnavailable, gone)
	}
	return coded(err)
}

var codes = map[datapath.Kind]connect.Code{datapath.Invalid: connect.CodeInvalidArgument,
	datapath.Missing:    connect.CodeNotFound,
	datapath.Impossible: connect.CodeFailedPrecondition, datapath.Busy: connect.CodeUnavailable,
	datapath.Lost: connect.CodeDataLoss}

// coded is an error as the API tells it.
func coded(err error) error {
	var r *datapath.Refusal
	if !errors.As(err, &r) {
		return err
	}
	return connect.NewError(codes[r.Kind], err)
}

// sendTags adds the tags of a handler's error to its answer.
func sendTags(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, q connect.AnyRequest) (connect.AnyResponse, error) {
		answer, err := next(ctx, q)
		return answer, calltag.With(err, errtag.Of(err))
	}
}

func refuse(code connect.Code, format string, args ...any) error {
	return connect.NewError(code, fmt.Errorf(format, args...))
}

// find a volume.
func (d *daemon) find(b []byte) (*volume, error) {
	v, err := d.Find(b)
	return d.volumes[v], err
}

// Remove implements iodpb.IodServiceHandler.
func (d *daemon) Remove(ctx context.Context, q *connect.Request[iodpb.RemoveRequest]) (*connect.Response[iodpb.RemoveResponse], error) {
	var left []keeper.Item
	removed := make(chan error, 1)
	used := func(v *datapath.Volume) error {
		for _, e := range d.volumes[v].exports {
			if n := e.clients(); n > 0 && !q.Msg.Force {
				if e.kind == lending {
					return refuse(connect.CodeFailedPrecondition, "volume %s is in use by nodes of the cluster: "+
						"holdfast volume cluster show says by which", v.Name())
				}
				return refuse(connect.CodeFailedPrecondition, "volume %s is in use: %d clients of %s", v.Name(), n,
					e.address)
			}
		}
		return nil
	}
	err := d.in(func() error {
		if q.Msg.Force && q.Msg.Untouched {
			d.Path.Silence(q.Msg.Volumes)
		}
		if err := d.Path.Remove(q.Msg.Volumes, used, d.withdrawing(ctx, q.Msg.Force),
			func(err error) { removed <- err }); err != nil {
			return err
		}
		for _, b := range q.Msg.Volumes {
			if i := d.leftOf(b); i >= 0 && q.Msg.Force { // it never came back
				left = append(left, d.left[i])
				d.left = slices.Delete(d.left, i, i+1)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, i := range left {
		if err := d.devices.Abandon(ctx, i); err != nil {
			d.log.Error("a block device without a volume can't be removed", "was", i.Name, "error", err)
		}
	}
	if err := <-removed; err != nil {
		return nil, coded(err)
	}
	return connect.NewResponse(&iodpb.RemoveResponse{}), nil
}

// withdrawing lets go of whoever uses a volume: with force, or if it is in use no more.
func (d *daemon) withdrawing(ctx context.Context, force bool) datapath.Withdraw {
	return func(v *datapath.Volume, done func(error)) {
		front := d.volumes[v]
		go func() {
			err := d.withdraw(ctx, front, force)
			_ = d.loop.Do(func() { done(err) })
		}()
	}
}

// leftOf is where d.left has the block device of a volume; -1: nowhere.
func (d *daemon) leftOf(volume []byte) int {
	return slices.IndexFunc(d.left, func(i keeper.Item) bool { return string(attach.Attached(i).GetVolume()) == string(volume) })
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

// stop everything: I4. With a successor, block devices and NBD clients are left to it, and what they ask for meanwhile.
func (d *daemon) stop(successor bool) {
	ctx, cancel := context.WithTimeout(context.Background(), stopPatience)
	defer cancel()
	var all []*volume
	var servers []*serve.Server
	_ = d.in(func() error {
		all = d.all()
		servers = slices.Collect(maps.Values(d.servers)) // other nodes ask again when they can connect again
		if !successor {
			for _, l := range d.listeners {
				servers = append(servers, l.server)
			}
		}
		for _, v := range all {
			d.Part([]*datapath.Volume{v.Volume}, true)
		}
		return nil
	})
	end := func(ctx context.Context) {
		var ended sync.WaitGroup
		for _, s := range servers {
			ended.Go(func() { s.Close(ctx) })
		}
		ended.Wait()
	}
	var stopped sync.WaitGroup
	if successor {
		for _, v := range all { // what takes long is done before anybody waits
			stopped.Go(func() { d.flush(ctx, v) })
		}
		stopped.Wait()
		ctx, cancel := context.WithTimeout(ctx, drainPatience)
		defer cancel()
		stopped.Go(func() { d.leave(ctx) })
		end(ctx)
		stopped.Wait()
	} else if err := errors.Join(d.devices.Close(ctx), d.abandonLeft(ctx)); err != nil {
		d.log.Error("some block devices can't be removed", "error", err)
	}
	for _, v := range all {
		stopped.Go(func() {
			if err := d.halt(v); err != nil {
				d.log.Error("a volume did not stop in order: its copies are compared at the next start", "volume",
					v.Name(), "error", err)
			}
		})
	}
	stopped.Wait()
	d.links.Close()
	if successor {
		return
	}
	// NBD clients get no error: those that can connect again ask again. The kernel can't.
	now, cancel := context.WithCancel(ctx)
	cancel()
	end(now)
	for _, v := range all {
		_ = d.in(func() error { d.Forget(v.Volume); return nil })
	}
}

// abandonLeft fails the devices of a former iod that would wait even when the keeper has ended.
func (d *daemon) abandonLeft(ctx context.Context) (err error) {
	var left []keeper.Item
	_ = d.in(func() error { left = slices.Clone(d.left); return nil })
	for _, i := range left {
		if attach.OutlivesKeeper(i) {
			err = errors.Join(err, d.devices.Abandon(ctx, i))
		}
	}
	return err
}

// flush a volume that goes on serving.
func (d *daemon) flush(ctx context.Context, v *volume) {
	f := &awaited{done: make(chan struct{})}
	f.Op, f.Owner = block.Flush, f
	if d.in(func() error { v.Submit(&f.Request); return nil }) != nil {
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
func (d *daemon) halt(v *volume) error {
	stopped := make(chan error, 1)
	if err := d.in(func() error { d.Halt(v.Volume, func(err error) { stopped <- err }); return nil }); err != nil {
		return err
	}
	return <-stopped
}

// all volumes.
func (d *daemon) all() (all []*volume) {
	for _, v := range d.All() {
		all = append(all, d.volumes[v])
	}
	return all
}
