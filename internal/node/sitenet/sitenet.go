// Package sitenet connects a node with the nodes of other clusters (docs/formats/sites.md). It carries heartbeats,
// renewals, joins, and calls of the API. Both ends of a connection prove their cluster's key.
package sitenet

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/ports"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
)

// Port on which all nodes of a site listen.
const Port = ports.Clusters

const applicationProtocol = "http/1.1"

// quiet drops what net/http says of connections that break.
var quiet = log.New(io.Discard, "", 0)

// Handler is the node behind a Net. Its methods are called from many goroutines.
type Handler interface {
	// Heard takes a site's heartbeat, and says whether this node leads.
	Heard(ctx context.Context, voter string, h *sitespb.Heartbeat) (leads bool)
	// Acknowledge takes the renewals of one of a site's nodes, and returns those that this site backs.
	Acknowledge(ctx context.Context, voter string, r *sitespb.Renewals) (backed *sitespb.Renewals, leads bool)
	// Unreached tells why a heartbeat was not delivered.
	Unreached(voter, why string)
	// Admit a cluster that has proved this key, or say why not.
	Admit(ctx context.Context, key []byte, j *sitespb.Join) error
}

// A Net has one node's connections with other sites.
type Net struct {
	Handler Handler
	// API answers the calls that other sites pass on. It asks [Net.CallerOf] who has made them.
	API http.Handler
	// Address to listen on; empty: Port on all interfaces.
	Address string

	mu       sync.Mutex
	seed     []byte
	later    int // how many keys have replaced the first
	identity *sitelink.Identity
	peers    map[string]*peer
	server   *http.Server
}

// Follow the state: it listens while another site may call. The error says why it can't; call it again later.
func (n *Net) Follow(sites *statepb.Sites) (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !bytes.Equal(n.seed, sites.GetSeed()) || n.later != len(sites.GetLaterSeeds()) {
		n.stop()
		n.seed, n.later = bytes.Clone(sites.GetSeed()), len(sites.GetLaterSeeds())
	}
	if len(sites.GetPeers())+len(sites.GetInvitations()) == 0 {
		n.stop()
		return nil
	}
	if n.identity == nil {
		if n.identity, err = sitelink.NewIdentity(n.seed, sites.GetLaterSeeds()...); err != nil {
			return err
		}
	}
	n.followPeers(sites.GetPeers())
	if n.server == nil {
		return n.listen()
	}
	return nil
}

func (n *Net) followPeers(sites map[string]*statepb.Site) {
	for name, p := range n.peers {
		if !p.leadsTo(sites[name]) {
			p.close()
			delete(n.peers, name)
		}
	}
	if n.peers == nil {
		n.peers = map[string]*peer{}
	}
	for name, site := range sites {
		if n.peers[name] == nil {
			n.peers[name] = startPeer(n.identity, site, n.Handler)
		}
	}
}

func (n *Net) listen() error {
	address := n.Address
	if address == "" {
		address = ":" + strconv.Itoa(Port)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("other sites can't reach this node: %w", err)
	}
	identity := n.identity
	config := sitelink.ServerTLS(applicationProtocol, func(string) *sitelink.Identity { return identity })
	server := &http.Server{
		Handler: n.routes(), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: quiet,
	}
	n.server = server
	go func() { _ = server.Serve(tls.NewListener(l, config)) }() // it ends with Close
	return nil
}

// Close ends all connections.
func (n *Net) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stop()
}

func (n *Net) stop() {
	n.followPeers(nil)
	if n.server != nil {
		_ = n.server.Close()
	}
	n.server, n.identity = nil, nil
}

func (n *Net) peer(site string) *peer {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.peers[site]
}

// Send a heartbeat, or drop it. It does not wait.
func (n *Net) Send(site string, h *sitespb.Heartbeat) {
	if p := n.peer(site); p != nil {
		select {
		case p.queue <- h:
		default:
		}
	}
}
