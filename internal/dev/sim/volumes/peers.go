package volumes

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// peerPatience with a request to the disk of another node.
const peerPatience = 2 * time.Second

// peers implements [manager.Peers].
type peers struct{ *vold }

func (p peers) Admit(view *v1.ClusterView) error { p.admitted = view; return nil }

func (peers) DiskAddresses(node *v1.ClusterMember) []string { return []string{node.Node} }

// send something to another machine, again and again until it passes or ctx ends.
func (h *host) send(ctx context.Context, to *host, arrive func()) {
	switch m := h.w.m; {
	case ctx.Err() != nil:
	case m.Up(to.i) && m.Passes(h.i, to.i) && m.Passes(to.i, h.i):
		m.On(to.i, h.w.latency(), arrive)
	default:
		m.On(h.i, again, func() { h.send(ctx, to, arrive) })
	}
}

// call has another machine serve a request.
func call[T any](ctx context.Context, v *vold, to *host, serve func(answer func(T, error))) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return await(ctx, v, func(answer func(T, error)) {
		v.send(ctx, to, func() {
			serve(func(r T, err error) { to.send(ctx, v.host, func() { answer(r, err) }) })
		})
	})
}

func (p peers) Manager(node *v1.ClusterMember, caller string) manager.Service {
	return peer{p.vold, p.w.host(node.Node), caller}
}

// A peer is the manager of another node.
type peer struct {
	from   *vold
	to     *host
	caller string
}

func (p peer) Call(ctx context.Context, q proto.Message) (proto.Message, error) {
	boots := p.to.boots
	ctx, cancel := p.from.While(ctx, func() bool { return p.to.boots == boots }) // its new kernel resets the connection
	defer cancel()
	return call(ctx, p.from, p.to, func(answer func(proto.Message, error)) {
		v := p.to.vold
		asker := func(m *v1.ClusterMember) bool { return m.Node == p.from.name }
		if v == nil || !slices.ContainsFunc(v.admitted.GetMembers(), asker) {
			answer(nil, errNoAnswer)
			return
		}
		v.Go(func() {
			r, err := proto.Message(nil), errNoAnswer
			defer func() { answer(r, err) }() // also when the process is killed
			if r, err = v.manager.Do(ctx, manager.Caller{Name: p.caller, Peer: true}, q); err != nil {
				err = manager.KindOf(err).Errorf("%v", err) // no more crosses a wire
			}
		})
		v.turn()
	})
}

func (p peers) Disks(ctx context.Context, node *v1.ClusterMember) ([]remote.Listed, error) {
	to := p.w.host(node.Node)
	return call(ctx, p.vold, to, func(answer func([]remote.Listed, error)) {
		var list []remote.Listed
		if d := to.iod; d != nil && slices.Contains(d.nodes, p.name) {
			for _, s := range d.path.SharedDisks() {
				list = append(list, remote.Listed{ID: s.ID, Path: s.Path})
			}
		}
		answer(list, nil)
	})
}

func (p peers) Open(ctx context.Context, node *v1.ClusterMember, name string) (session.Medium, error) {
	to := p.w.host(node.Node)
	return call(ctx, p.vold, to, func(answer func(session.Medium, error)) {
		d := to.iod
		if d == nil {
			answer(nil, block.ErrGone)
			return
		}
		d.in(func() {
			export, err := d.serve(p.name, name)
			if export == nil {
				err = cmp.Or(err, block.ErrGone)
			}
			answer(peerMedium{p.vold, d, export}, err)
		})
	})
}

// peerMedium is the disk of another node, behind the gate of its iod.
type peerMedium struct {
	v      *vold
	at     *iod
	export *nbd.Export
}

func (p peerMedium) Size() int64  { return p.v.w.diskSize }
func (peerMedium) BlockSize() int { return blockSize }

func (p peerMedium) Close() {
	if p.export.Ended != nil {
		p.at.later(p.v.w.latency(), p.export.Ended)
	}
}

func (p peerMedium) ReadAt(b []byte, at int64) (int, error) {
	data, err := p.do(block.Read, b, at)
	return copy(b, data), err
}

func (p peerMedium) WriteAt(b []byte, at int64) (int, error) {
	_, err := p.do(block.Write, b, at)
	return len(b), err
}

func (p peerMedium) do(op block.Op, b []byte, at int64) ([]byte, error) {
	ctx, cancel := p.v.WithTimeout(context.Background(), peerPatience)
	defer cancel()
	r := block.Request{Op: op, Flags: block.FUA, Offset: at, Length: int64(len(b)), Data: slices.Clone(b)}
	return call(ctx, p.v, p.at.host, func(answer func([]byte, error)) {
		p.at.in(func() { submit(p.export.Device, r, func(err error) { answer(r.Data, err) }) })
	})
}
