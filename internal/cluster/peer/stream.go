package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
)

// StreamProtocol is the name in TLS (ALPN) of the connection that carries one guest to another node.
const StreamProtocol = "holdfast-migrate/1"

// OpenStream connects to a node's [Options.Stream], over the first link that is up and works.
func (t *Transport) OpenStream(ctx context.Context, node string) (net.Conn, error) {
	p := t.peer(node)
	if p == nil {
		return nil, fmt.Errorf("%s is not a node of the cluster", node)
	}
	p.mu.Lock()
	addresses := slices.Clone(p.addresses)
	for link := range addresses {
		if p.down[link] {
			addresses[link] = ""
		}
	}
	p.mu.Unlock()
	last := errors.New("no link is up")
	for link, address := range addresses {
		if address == "" {
			continue
		}
		c, err := t.openStream(ctx, node, link, address)
		if err == nil {
			return c, nil
		}
		last = err
	}
	return nil, fmt.Errorf("%s can't be reached: %w", node, last)
}

func (t *Transport) openStream(ctx context.Context, node string, link int, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*handshakeLimit)
	defer cancel()
	raw, err := dial(ctx, t.ownAddress(link), address)
	if err != nil {
		return nil, err
	}
	cfg := t.tls.Clone()
	cfg.NextProtos = []string{StreamProtocol}
	c := tls.Client(raw, cfg)
	name := ""
	if err = c.HandshakeContext(ctx); err == nil {
		name, err = t.o.Identity.PeerName(c.ConnectionState())
	}
	if err == nil && name != node {
		err = fmt.Errorf("the certificate at %s is of node %q", address, name)
	}
	if err != nil {
		_ = raw.Close()
		return nil, err
	}
	return c, nil
}
