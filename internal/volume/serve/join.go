package serve

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// port is what the servers of one address share.
type port struct {
	listener net.Listener
	address  string
	accepts  sync.WaitGroup
	stop     context.CancelFunc
	stopped  context.Context
	// negotiating counts the clients with TLS that no loop has yet.
	negotiating atomic.Int32

	mu sync.Mutex
	// servers are one for each loop. The first one accepts clients.
	servers []*Server
}

// Join returns a server with the exports of another loop, on this one's TCP address. TLS stays as it is. To close one
// of the servers closes all.
func (s *Server) Join(config Config) *Server {
	config.TLS, config.Watch, config.Log = s.TLS, s.Watch, s.Log
	return s.port.add(config)
}

func (p *port) add(config Config) *Server {
	s := &Server{Config: config, port: p, clients: map[*client]struct{}{}}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.servers = append(p.servers, s)
	return s
}

// In returns the server that a loop has on this one's address; nil: it has none.
func (s *Server) In(loop *ring.Loop) *Server {
	for _, server := range s.all() {
		if server.Loop == loop {
			return server
		}
	}
	return nil
}

func (p *port) all() []*Server {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.servers)
}
