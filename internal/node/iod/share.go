//go:build linux

package iod

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// local is a disk of this machine.
type local struct {
	*datapath.Own
	device device
	ownership
}

// ReadAt implements [io.ReaderAt].
func (l *local) ReadAt(b []byte, at int64) (int, error) { return l.device.ReadAt(b, at) }

// away is a disk of another node, or of an NBD server.
type away struct {
	*remote.Disk
	block.Meter
	loop block.Loop
	path string
	// common to the nodes of a cluster.
	common bool
	ownership
}

// Common says whether the disk is there for as long as this node has its lease.
func (a *away) Common() bool { return a.common }

// Submit implements [block.Device].
func (a *away) Submit(r *block.Request) { a.Meter.Submit(a.loop, a.Disk, r) }

func (a *away) Path() string { return a.path }

// sharing is what this node has to do with others. It belongs to the loop, but for stateDir and others.
type sharing struct {
	stateDir string
	node     string // this one
	nodes    []string
	// known certificates of nodes.
	known   map[string]string
	servers map[string]*serve.Server
	// others are the nodes that serve disks to this one. Any goroutine reads them.
	others atomic.Pointer[[]*iodpb.DiskServer]
}

// locator finds the present addresses of the node that has a disk, given as NODE:PATH.
func (s *sharing) locator(path string) func() []string {
	node, _, _ := strings.Cut(path, ":")
	return func() []string {
		others := s.others.Load()
		if others == nil {
			return nil
		}
		for _, other := range *others {
			if other.Node == node {
				return other.Addresses
			}
		}
		return nil
	}
}

// device is a disk whose header can be read.
type device interface {
	datapath.Disk
	io.ReaderAt
}

func (d *daemon) openDevice(ctx context.Context, asked *iodpb.Disk, stateDir string) (device, error) {
	if remote.IsURI(asked.Path) {
		disk, err := remote.OpenURI(ctx, d.loop, asked.Path, remote.DiskOptions{Log: d.log, Notes: d.notes})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", asked.Path, err)
		}
		return &away{Disk: disk, loop: d.loop, path: asked.Path, ownership: ownership{importer: asked.Importer}}, nil
	}
	if len(asked.Addresses) == 0 {
		disk, err := d.openLocal(ctx, asked)
		if err != nil {
			return nil, err
		}
		own := &local{Own: datapath.NewOwn(d.loop, disk, remote.Import{}), device: disk}
		if asked.Epoch == 0 {
			own.importer = asked.Importer
		}
		return own, nil
	}
	by, err := datapath.ImportOf(asked)
	if err != nil {
		return nil, err
	}
	disk, err := remote.Open(ctx, d.loop,
		remote.DiskOptions{Addresses: asked.Addresses, Name: remote.Name([16]byte(asked.Id), by, "data"),
			Locate: d.locator(asked.Path), TLS: func() *tls.Config { return clientTLS(stateDir) }, Log: d.log,
			MayGrow: true})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", asked.Path, err)
	}
	return &away{Disk: disk, loop: d.loop, path: asked.Path, common: true}, nil
}

// clientTLS shows this node's papers. Without them nobody lets it in.
func clientTLS(stateDir string) *tls.Config {
	id, err := identity.Papers(stateDir)
	if err != nil {
		return refusing(err)
	}
	return id.ClientTLS()
}

func refusing(err error) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, ClientAuth: tls.RequireAnyClientCert, VerifyConnection: func(tls.ConnectionState) error { return err }}
}

// Share implements iodpb.IodServiceHandler.
func (d *daemon) Share(ctx context.Context, q *connect.Request[iodpb.ShareRequest]) (*connect.Response[iodpb.ShareResponse], error) {
	if !d.listening.take(ctx) {
		return nil, refuse(connect.CodeUnavailable, "disks are being shared already, and that takes long: try again")
	}
	defer d.listening.give()
	shared := make(chan error, 1)
	var gone []*serve.Server
	var fresh []string
	err := d.in(func() error {
		d.stateDir, d.node, d.nodes = q.Msg.StateDir, q.Msg.Node, q.Msg.Nodes
		d.others.Store(&q.Msg.Servers)
		d.Path.Share(q.Msg.Disks, func(err error) { shared <- err })
		want := q.Msg.Addresses
		for address, s := range d.servers {
			if !slices.Contains(want, address) {
				gone = append(gone, s)
				delete(d.servers, address)
			}
		}
		for _, address := range want {
			if d.servers[address] == nil {
				fresh = append(fresh, address)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	faults := []error{<-shared}
	for _, s := range gone {
		closeServer(s)
	}
	for _, address := range fresh {
		s, err := remote.Serve(address, remote.ServerOptions{Loop: d.loop, Disks: d.SharedDisks, Volume: d.Lent,
			TLS: d.serverTLS(q.Msg.StateDir), Watch: identity.NewGate(q.Msg.StateDir).Watch, Client: d.peer, Log: d.log})
		if err != nil {
			faults = append(faults, err)
			continue
		}
		if err := d.in(func() error {
			if d.servers == nil {
				d.servers = map[string]*serve.Server{}
			}
			d.servers[address] = s
			return nil
		}); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(faults...); err != nil {
		return nil, connect.NewError(connect.CodeUnavailable, err)
	}
	return connect.NewResponse(&iodpb.ShareResponse{}), nil
}

func closeServer(s *serve.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), stopPatience)
	defer cancel()
	s.Close(ctx)
}

// serverTLS reads the node's papers anew for each connection: they are renewed while iod runs. Only nodes of the view get through the
// handshake: whoever does can read the disks, and users have certificates of the cluster, too.
func (d *daemon) serverTLS(stateDir string) *tls.Config {
	c := refusing(errors.New("this node has no certificate"))
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		id, err := identity.Papers(stateDir)
		if err != nil {
			return nil, err
		}
		own := id.PeerTLS()
		own.VerifyConnection = func(state tls.ConnectionState) error {
			node, err := id.PeerName(state)
			if err != nil {
				return err
			}
			return d.in(func() error {
				if d.known == nil {
					d.known = map[string]string{}
				}
				d.known[string(state.PeerCertificates[0].Raw)] = node
				_, err := d.peer(state)
				return err
			})
		}
		return own, nil
	}
	return c
}

// peer is a node of the view that has got through the handshake.
func (d *daemon) peer(state tls.ConnectionState) (string, error) {
	node := d.known[string(state.PeerCertificates[0].Raw)]
	if !slices.Contains(d.nodes, node) {
		return "", fmt.Errorf("node %q is not in the cluster's view", node)
	}
	return node, nil
}

// returned: a shared disk is back as another device. Nodes that have the old one open it anew.
func (d *daemon) returned(gate *remote.Gate) {
	for _, s := range d.servers {
		s.EndAll("the disk is back as another device", func(e *nbd.Export) bool {
			u, ok := e.Device.(*remote.User)
			return ok && u.Behind(gate)
		})
	}
}

// Abandon implements iodpb.IodServiceHandler.
func (d *daemon) Abandon(_ context.Context, q *connect.Request[iodpb.AbandonRequest]) (*connect.Response[iodpb.AbandonResponse], error) {
	err := d.in(func() error {
		for _, b := range q.Msg.Disks {
			id, err := datapath.IDOf(b)
			if err != nil {
				return err
			}
			if a, ok := d.Disks[id].(*away); ok {
				a.Abandon(errors.New(q.Msg.Why))
			}
		}
		return nil
	})
	return connect.NewResponse(&iodpb.AbandonResponse{}), err
}
