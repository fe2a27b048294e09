package vold

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/ports"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

const (
	// callerHeader names the person for whom a node asks another one.
	callerHeader = "Holdfast-Caller"
	// peerPatience with another node's connection or disk.
	peerPatience = 2 * time.Second
)

// peers are the other nodes, over TLS. It implements [manager.Peers].
type peers struct {
	*vold
	// view has the nodes that are let in.
	view atomic.Pointer[v1.ClusterView]
	// servers by address.
	servers map[string]*http.Server
	// ring carries the records on other nodes' disks. It starts with the first.
	ring *ring.Loop
}

// above returns the addresses of a node's links, so many ports higher.
func above(node *v1.ClusterMember, distance uint16) (list []string) {
	for _, a := range node.GetAddresses() {
		if p, err := netip.ParseAddrPort(a); err == nil {
			list = append(list, netip.AddrPortFrom(p.Addr(), p.Port()+distance).String())
		}
	}
	return list
}

func (p *peers) DiskAddresses(node *v1.ClusterMember) []string {
	return above(node, ports.Disks-ports.Link)
}

func voldAddresses(node *v1.ClusterMember) []string { return above(node, ports.Volumes-ports.Link) }

func (p *peers) member(name string) *v1.ClusterMember {
	for _, node := range p.view.Load().GetMembers() {
		if node.Node == name {
			return node
		}
	}
	return nil
}

func (p *peers) Admit(view *v1.ClusterView) error {
	p.view.Store(view)
	var addresses []string
	if len(view.GetMembers()) > 1 {
		addresses = voldAddresses(p.member(view.Node))
	}
	for address, srv := range p.servers {
		if !slices.Contains(addresses, address) {
			_ = srv.Close()
			delete(p.servers, address)
		}
	}
	var faults []error
	for _, address := range addresses {
		if p.servers[address] != nil {
			continue
		}
		l, err := net.Listen("tcp", address)
		if faults = append(faults, err); err == nil {
			p.servers[address] = p.serve(tls.NewListener(sharePort(l, p.RunDir), p.serverTLS()), p.judged)
		}
	}
	return errors.Join(faults...)
}

// serverTLS lets in nodes of the view, and nobody else.
func (p *peers) serverTLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			id, err := identity.Papers(p.StateDir)
			if err != nil {
				return nil, err
			}
			own := id.PeerTLS()
			own.VerifyConnection = p.admit
			return own, nil
		}}
}

// admit a node of the view.
func (p *peers) admit(state tls.ConnectionState) error {
	id, err := identity.Papers(p.StateDir)
	if err != nil {
		return err
	}
	node, err := id.PeerName(state)
	if err == nil && p.member(node) == nil {
		err = fmt.Errorf("node %q is not in the cluster's view", node)
	}
	return err
}

// judged serves one request of another node. Its connection may be older than a revocation.
func (p *peers) judged(w http.ResponseWriter, r *http.Request) {
	if err := p.admit(*r.TLS); err != nil {
		w.Header().Set("Connection", "close")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	who := "node " + r.TLS.PeerCertificates[0].Subject.CommonName
	p.services.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, who)))
}

func (p *peers) clientTLS() *tls.Config {
	id, err := identity.Papers(p.StateDir)
	if err != nil {
		p.Log.Warn("this node can't prove who it is", "error", err)
		return &tls.Config{MinVersion: tls.VersionTLS13} // refused by everybody
	}
	return id.ClientTLS()
}

func (p *peers) Manager(node *v1.ClusterMember, caller string) manager.Service {
	connect := func(ctx context.Context, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, peerPatience)
		defer cancel()
		return (&tls.Dialer{Config: p.clientTLS()}).DialContext(ctx, "tcp", address)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, _, err := remote.FirstToAnswer(ctx, voldAddresses(node), 0, connect)
		return conn, err
	}
	client := &http.Client{Transport: &http.Transport{DialTLSContext: dial, DisableKeepAlives: true}}
	return service{loop: p.loop, client: client, url: "https://" + node.Node, caller: caller}
}

func (p *peers) Disks(ctx context.Context, node *v1.ClusterMember) (list []remote.Listed, err error) {
	p.loop.Outside(func() { list, err = remote.List(ctx, p.DiskAddresses(node), p.clientTLS()) })
	return list, err
}

func (p *peers) Open(ctx context.Context, node *v1.ClusterMember, name string) (_ session.Medium, err error) {
	if p.ring == nil {
		if p.ring, err = ring.Start(ring.Options{Memory: 8 << 20, Spin: -1}); err != nil {
			return nil, err
		}
	}
	o := remote.DiskOptions{
		Addresses: p.DiskAddresses(node), Name: name, TLS: p.clientTLS, Patience: peerPatience, Log: p.Log,
		Locate: func() []string { return p.DiskAddresses(p.member(node.Node)) },
	}
	var d *remote.Disk
	if p.loop.Outside(func() { d, err = remote.Open(ctx, p.ring, o) }); err != nil {
		return nil, err
	}
	return disks.ForFibers(p.loop, medium{d, d.Info()}), nil
}

func (p *peers) close() {
	if p.ring != nil {
		p.ring.Close()
	}
}

// medium is a disk of another node.
type medium struct {
	*remote.Disk
	info block.Info
}

func (m medium) Size() int64    { return m.info.Size }
func (m medium) BlockSize() int { return m.info.BlockSize }
func (m medium) Close()         { m.Shut() }
