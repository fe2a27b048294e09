//go:build linux

package iod

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// diskServers serve disks and volumes to other nodes. Each has all shards.
type diskServers struct {
	// turn is held by who changes what is shared.
	turn turn
	// The lock keeps a new shard and a new server from missing each other.
	sync.Mutex
	byAddress map[string]*serve.Server
	// known has the name of the node for each certificate that has got through a handshake.
	known sync.Map
}

func (s *diskServers) all() []*serve.Server {
	s.Lock()
	defer s.Unlock()
	return slices.Collect(maps.Values(s.byAddress))
}

// cluster returns what vold has last said about it. Any goroutine may read it.
func (d *daemon) cluster() *iodpb.ShareRequest { return d.lastShare.Load() }

// locator finds the present addresses of the node that has a disk, given as NODE:PATH.
func (d *daemon) locator(path string) func() []string {
	node, _, _ := strings.Cut(path, ":")
	return func() []string {
		for _, other := range d.cluster().Servers {
			if other.Node == node {
				return other.Addresses
			}
		}
		return nil
	}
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
	return &tls.Config{
		MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(tls.ConnectionState) error { return err },
	}
}

// Share implements iodpb.IodServiceHandler.
func (d *daemon) Share(
	ctx context.Context, q *connect.Request[iodpb.ShareRequest],
) (*connect.Response[iodpb.ShareResponse], error) {
	if !d.diskServers.turn.take(ctx) {
		return nil, refuse(connect.CodeUnavailable, "disks are being shared already, and that takes long: try again")
	}
	defer d.diskServers.turn.give()
	d.lastShare.Store(q.Msg)
	var items []datapath.Item
	for _, asked := range q.Msg.Disks {
		item := datapath.DiskItem(asked)
		item.Stays = true
		items = append(items, item)
	}
	states, err := d.openAll(datapath.ForNoImport(q.Msg.Disks), items)
	if err == nil {
		err = d.inAll(func(s *shard) { s.ShareOpen(states) })
	}
	if err != nil {
		return nil, err
	}
	if err := errors.Join(datapath.Unopened(states), d.serveDisks(q.Msg.Addresses)); err != nil {
		return nil, connect.NewError(connect.CodeUnavailable, err)
	}
	return connect.NewResponse(&iodpb.ShareResponse{}), nil
}

// serveDisks on these addresses, and on no others.
func (d *daemon) serveDisks(addresses []string) (faults error) {
	servers := &d.diskServers
	var gone []*serve.Server
	servers.Lock()
	for address, s := range servers.byAddress {
		if !slices.Contains(addresses, address) {
			gone = append(gone, s)
			delete(servers.byAddress, address)
		}
	}
	servers.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), stopPatience)
	defer cancel()
	closeServers(ctx, gone)

	servers.Lock()
	defer servers.Unlock()
	for _, address := range addresses {
		if servers.byAddress[address] == nil {
			faults = errors.Join(faults, d.addDiskServer(address))
		}
	}
	return faults
}

// addDiskServer with all shards. The caller has the lock.
func (d *daemon) addDiskServer(address string) error {
	if d.boot == "" {
		return errors.New("disks can't be shared: " + remote.BootFile + " can't be read")
	}
	all, stateDir := d.shards(), d.cluster().StateDir
	config := all[0].diskServerConfig()
	config.TLS, config.Watch = d.serverTLS(stateDir), identity.NewGate(stateDir).Watch
	var others []serve.Config
	for _, s := range all[1:] {
		others = append(others, s.diskServerConfig())
	}
	server, err := serve.TLS(address, config, others...)
	if err == nil {
		d.diskServers.byAddress[address] = server
	}
	return err
}

// diskServerConfig is what the shard offers to other nodes.
func (s *shard) diskServerConfig() serve.Config {
	d := s.daemon
	return remote.ServerOptions{
		Loop: s.loop, Disks: s.SharedDisks, Volume: s.Lent, Boot: d.boot, Client: d.peer, Log: d.log,
	}.Config()
}

// serverTLS reads the node's papers anew for each connection: they are renewed while iod runs. Only nodes of the view
// get through the handshake: whoever does can read the disks, and users have certificates of the cluster, too.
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
			d.diskServers.known.Store(string(state.PeerCertificates[0].Raw), node)
			_, err = d.peer(state)
			return err
		}
		return own, nil
	}
	return c
}

// peer is a node of the view that has got through the handshake.
func (d *daemon) peer(state tls.ConnectionState) (string, error) {
	known, _ := d.diskServers.known.Load(string(state.PeerCertificates[0].Raw))
	node, _ := known.(string)
	if !slices.Contains(d.cluster().Nodes, node) {
		return "", fmt.Errorf("node %q is not in the cluster's view", node)
	}
	return node, nil
}

// returned: a shared disk is back as another device. Nodes that have the old one open it anew.
func (s *shard) returned(gate *remote.Gate) {
	s.endNodes("the disk is back as another device", func(e *nbd.Export) bool {
		u, ok := e.Device.(*remote.User)
		return ok && u.Behind(gate)
	})
}

// endNodes ends the connections of other nodes to some exports.
func (s *shard) endNodes(why string, meant func(*nbd.Export) bool) {
	for _, server := range s.daemon.diskServers.all() {
		server.In(s.loop).EndAll(why, meant)
	}
}

// Abandon implements iodpb.IodServiceHandler.
func (d *daemon) Abandon(
	_ context.Context, q *connect.Request[iodpb.AbandonRequest],
) (*connect.Response[iodpb.AbandonResponse], error) {
	ids, err := idsOf(q.Msg.Disks)
	if err != nil {
		return nil, err
	}
	err = d.inAll(func(s *shard) {
		for _, id := range ids {
			if a, ok := s.Disks[id].(*away); ok {
				a.Abandon(errors.New(q.Msg.Why))
			}
		}
	})
	return connect.NewResponse(&iodpb.AbandonResponse{}), err
}
