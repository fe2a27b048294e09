package clusterd

import (
	"context"
	"net"
	"net/http"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/servicemap"
)

var _ api.StorageBackend = (*backend)(nil)

const voldURL = "http://vold"

func (n *node) voldClient() *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(n.o.RunDir, "vold.sock"))
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial}}
}

func (b *backend) Storage(ctx context.Context) servicemap.Storage {
	vold := b.n.voldClient()
	defer vold.CloseIdleConnections()
	return api.StorageOf(ctx, vold)
}
