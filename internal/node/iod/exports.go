//go:build linux

package iod

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// export is one way to a volume.
type export struct {
	kind     string
	address  string
	readOnly bool
	// NBD: where it is offered, perhaps among others.
	offer *offer
	nbd   *nbd.Export
	// A block device instead.
	device *attach.Device
	// Or nodes of the cluster.
	lent *remote.Gate
}

// clients that are connected. Who has a block device open is seen when it is to go.
func (e *export) clients() int {
	if e.device != nil {
		return 0
	}
	if e.lent != nil {
		return e.lent.Users()
	}
	return e.offer.server.Clients(e.nbd)
}

// lost: somebody has taken the block device away. The export is not reported any more, and the next one replaces it.
func (e *export) lost() bool { return e.device != nil && e.device.Gone() }

func (e *export) state() *iodpb.ExportState {
	state := &iodpb.ExportState{
		Name: e.address, Kind: e.kind, Address: e.address, Clients: int32(e.clients()), ReadOnly: e.readOnly,
	}
	if e.device != nil {
		state.Fault = e.device.Fault()
	}
	return state
}

// Export implements iodpb.IodServiceHandler.
func (d *daemon) Export(ctx context.Context, q *connect.Request[iodpb.ExportRequest]) (*connect.Response[iodpb.ExportResponse], error) {
	e := &export{readOnly: q.Msg.ReadOnly}
	var listen listenFunc
	how := ""
	switch h := q.Msg.How.(type) {
	case *iodpb.ExportRequest_NbdSocket:
		e.kind, e.address = "nbd", h.NbdSocket.GetPath()
		if !filepath.IsAbs(e.address) {
			return nil, refuse(connect.CodeInvalidArgument, "the path of a socket must be absolute: %q", e.address)
		}
		listen = func(c serve.Config) (*serve.Server, error) { return serve.Unix(e.address, c) }
	case *iodpb.ExportRequest_NbdListener:
		l := h.NbdListener
		e.kind, e.address, how = "nbd+tls", l.GetAddress(), l.String()
		listen = func(c serve.Config) (s *serve.Server, err error) {
			if c.TLS, err = tlsOf(l); err != nil {
				return nil, err
			}
			return serve.TLS(e.address, c)
		}
	case *iodpb.ExportRequest_BlockDevice:
		e.kind, e.address = "block device", h.BlockDevice.GetLink()
		if !filepath.IsAbs(e.address) {
			return nil, refuse(connect.CodeInvalidArgument, "the path of a link must be absolute: %q", e.address)
		}
	case *iodpb.ExportRequest_Lending:
		return d.lend(ctx, q.Msg.Volume, h.Lending)
	default:
		return nil, refuse(connect.CodeInvalidArgument, "say how to present the volume: an NBD socket, an NBD listener, a block device or to nodes of the cluster")
	}

	v, err := d.present(ctx, q.Msg.Volume)
	if err != nil {
		return nil, err
	}
	defer v.presenting.give()
	if e.kind != "block device" {
		if err := d.listeners.take(ctx, e.address); err != nil {
			return nil, err
		}
		defer d.listeners.turn.give()
	}
	var state *iodpb.ExportState
	var attached *attach.Device
	err = v.shard.in(func() error {
		if err := v.Served(); err != nil {
			return err
		}
		v.exports = slices.DeleteFunc(v.exports, (*export).lost)
		for _, other := range v.exports {
			if other.address == e.address {
				if other.readOnly != e.readOnly {
					return refuse(connect.CodeAlreadyExists, "%s presents the volume already, read-only: %t", e.address, other.readOnly)
				}
				state, attached = other.state(), other.device
			}
		}
		if l := d.listeners.at(e.address); l != nil && state == nil {
			switch {
			case e.kind == "nbd":
				return refuse(connect.CodeAlreadyExists, "%s presents another volume", e.address)
			case l.how != how:
				return refuse(connect.CodeAlreadyExists, "%s has other certificates", e.address)
			}
		}
		front, err := v.Front()
		e.nbd = &nbd.Export{Name: v.Table.Name, Device: front, Bitmaps: v.Volume, ReadOnly: e.readOnly}
		return err
	})
	if err == nil && state.GetFault() != "" {
		err = refuse(connect.CodeFailedPrecondition, "%s does not work (%s): unmount it, and detach it with --force",
			e.address, state.Fault)
	}
	if err == nil && attached != nil {
		err = attached.Relink()
	}
	if err != nil {
		return nil, err
	}
	if state != nil {
		return connect.NewResponse(&iodpb.ExportResponse{Export: state}), nil
	}
	if listen == nil {
		return d.attach(ctx, v, e, q.Msg.GetBlockDevice().GetSnapshot())
	}
	if e.offer, err = d.offerAt(v.shard, e, how, listen); err != nil {
		return nil, err
	}
	d.listeners.at(e.address).exports++
	err = v.shard.in(func() error {
		if !slices.Contains(e.offer.exports, e.nbd) {
			e.offer.exports = append(e.offer.exports, e.nbd)
		}
		v.exports = append(v.exports, e)
		state = e.state()
		return nil
	})
	if err == nil {
		d.adopt(v, e)
	}
	return connect.NewResponse(&iodpb.ExportResponse{Export: state}), err
}

// present finds a volume and takes the turn to change its exports, which the caller gives back.
func (d *daemon) present(ctx context.Context, id []byte) (v *volume, err error) {
	s := d.withVolume(id)
	if err := s.in(func() (err error) { v, err = s.find(id); return err }); err != nil {
		return nil, err
	}
	return v, v.take(ctx)
}

// attach a volume as a block device.
func (d *daemon) attach(
	ctx context.Context, v *volume, e *export, snapshot bool,
) (*connect.Response[iodpb.ExportResponse], error) {
	group, name, ok := strings.Cut(v.Name(), "/")
	if !ok {
		return nil, refuse(connect.CodeFailedPrecondition, "volume %q is in no group", v.Name())
	}
	common := false
	if err := v.shard.in(func() error { common = v.shard.Common(v.Volume); return nil }); err != nil {
		return nil, err
	}
	device, err := d.devices.Attach(ctx, attach.Volume{ID: v.ID[:], Group: group, Name: name, Link: e.address,
		ReadOnly: e.readOnly, Shared: common, Snapshot: snapshot}, v.shard.loop, e.nbd.Device)
	if err != nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, err)
	}
	var state *iodpb.ExportState
	err = v.shard.in(func() error { state = v.attached(device, e.readOnly).state(); return nil })
	return connect.NewResponse(&iodpb.ExportResponse{Export: state}), err
}

func (v *volume) attached(device *attach.Device, readOnly bool) *export {
	e := &export{kind: device.Kind(), address: device.Link(), readOnly: readOnly, device: device}
	v.exports = append(v.exports, e)
	return e
}

// tlsOf reads the files of a listener.
func tlsOf(l *iodpb.NBDListener) (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(l.GetCertificate(), l.GetKey())
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(l.GetClientCa())
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s has no certificate", l.GetClientCa())
	}
	return serve.ForNBDPrograms(&tls.Config{Certificates: []tls.Certificate{pair},
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: pool, MinVersion: tls.VersionTLS13}), nil
}

// Unexport implements iodpb.IodServiceHandler.
func (d *daemon) Unexport(ctx context.Context, q *connect.Request[iodpb.UnexportRequest]) (*connect.Response[iodpb.UnexportResponse], error) {
	v, err := d.present(ctx, q.Msg.Volume)
	if err != nil {
		return nil, err
	}
	defer v.presenting.give()
	var e *export
	err = v.shard.in(func() error {
		i := slices.IndexFunc(v.exports, func(e *export) bool { return e.address == q.Msg.Name })
		if i < 0 {
			return nil // it has ended before
		}
		e = v.exports[i]
		if n := e.clients(); n > 0 && !q.Msg.Force {
			return refuse(connect.CodeFailedPrecondition, "%s is in use by %d clients: end them, or use force", e.address, n)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if e != nil {
		err = d.end(ctx, v, e, q.Msg.Force)
	}
	return connect.NewResponse(&iodpb.UnexportResponse{}), err
}

// end an export and its clients. A block device that somebody uses stays, unless forced.
func (d *daemon) end(ctx context.Context, v *volume, e *export, force bool) error {
	if e.device != nil {
		if err := e.device.Detach(ctx, force); err != nil {
			return connect.NewError(connect.CodeFailedPrecondition, err)
		}
	}
	if e.offer != nil {
		if err := d.listeners.take(ctx, e.address); err != nil {
			return err
		}
		defer d.listeners.turn.give()
	}
	err := v.shard.in(func() error {
		v.exports = slices.DeleteFunc(v.exports, func(x *export) bool { return x == e })
		if e.kind == lending {
			v.Recall()
		}
		if o := e.offer; o != nil {
			o.exports = slices.DeleteFunc(o.exports, func(x *nbd.Export) bool { return x == e.nbd })
			o.server.End(e.nbd)
		}
		return nil
	})
	if err != nil || e.offer == nil {
		return err
	}
	l := d.listeners.at(e.address)
	if l.exports--; l.exports == 0 {
		d.listeners.set(e.address, nil)
		ctx, cancel := context.WithTimeout(ctx, stopPatience)
		defer cancel()
		d.close(ctx, e.address, l.server)
	}
	return nil
}
