package remote

import (
	"context"
	"crypto/tls"
	"encoding/hex"
	"net"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// Listed is a disk that a node shares.
type Listed struct {
	ID [16]byte
	// Path on that node.
	Path string
}

// List what a node shares. The first of its addresses that answers is used.
func List(ctx context.Context, addresses []string, papers *tls.Config) ([]Listed, error) {
	c, _, err := dialNode(ctx, addresses, 0, papers)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	exports, err := nbd.List(c)
	stop()
	_ = c.Close()
	if err != nil {
		return nil, err
	}
	var list []Listed
	for _, e := range exports {
		id, err := hex.DecodeString(strings.TrimPrefix(e.Name, "disk/"))
		_, path, ok := strings.Cut(e.Description, " ") // behind the boot identity
		if err == nil && ok && len(id) == 16 {
			list = append(list, Listed{[16]byte(id), path})
		}
	}
	return list, nil
}

// dial a server, up to where TLS runs.
func dial(ctx context.Context, address string, papers *tls.Config) (*tls.Conn, error) {
	c, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	err = nbd.StartTLS(c)
	t := tls.Client(serve.Wire(c), papers)
	if err == nil {
		err = t.HandshakeContext(ctx)
	}
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return t, nil
}
