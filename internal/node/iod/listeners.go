//go:build linux

package iod

import (
	"context"
	"maps"
	"slices"
	"sync"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// listeners are the addresses for NBD clients.
type listeners struct {
	// turn is held by who begins or ends an export on any of them.
	turn turn
	// mu lets others read byAddress.
	mu        sync.Mutex
	byAddress map[string]*listener
}

// listener is an address with its exports. It belongs to who has the turn.
type listener struct {
	server *serve.Server
	how    string // what it was asked for with
	// offers are those of the shards that have had an export here; exports counts what they have now.
	offers  map[*shard]*offer
	exports int
}

// offer is what one shard has on an address. It belongs to that shard's loop.
type offer struct {
	server  *serve.Server
	exports []*nbd.Export
}

func (l *listeners) take(ctx context.Context, address string) error {
	if !l.turn.take(ctx) {
		return refuse(connect.CodeUnavailable, "%s: another listener is still ending: try again", address)
	}
	return nil
}

func (l *listeners) at(address string) *listener {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byAddress[address]
}

// set the listener of an address; nil: it has none any more.
func (l *listeners) set(address string, to *listener) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byAddress[address] = to; to == nil {
		delete(l.byAddress, address)
	}
}

func (l *listeners) all() []*listener {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Values(l.byAddress))
}

// listenFunc begins to listen on an address.
type listenFunc func(serve.Config) (*serve.Server, error)

// offerAt returns a shard's offer on the address of an export, and listens there if nobody does yet. The caller has the
// listeners' turn, and adds the export.
func (d *daemon) offerAt(s *shard, e *export, how string, listen listenFunc) (*offer, error) {
	l := d.listeners.at(e.address)
	if l != nil && l.offers[s] != nil {
		return l.offers[s], nil
	}
	o := new(offer)
	config := serve.Config{
		Loop: s.loop, Log: d.log, Budget: s.clients, Exports: func() []*nbd.Export { return o.exports },
	}
	if l != nil {
		o.server = l.server.Join(config)
		l.offers[s] = o
		return o, nil
	}
	o.exports = []*nbd.Export{e.nbd} // clients may be waiting
	server, err := d.listen(e.address, config, listen)
	if err != nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, err)
	}
	o.server = server
	d.listeners.set(e.address, &listener{server: server, how: how, offers: map[*shard]*offer{s: o}})
	return o, nil
}
