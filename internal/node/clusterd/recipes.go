//go:build linux

package clusterd

import (
	"context"
	"net/http"
	"path/filepath"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/linux/firewall"
	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/servicehost"
	"github.com/holdfast-ha/holdfast/internal/volume/pool"
)

var _ api.RecipeBackend = (*backend)(nil)

func (b *backend) serviceHost() servicehost.Host {
	hasGroup := func(ctx context.Context, name string) (bool, error) {
		s, err := b.State(ctx)
		return s.GetGroups()[name] != nil, err
	}
	return servicehost.Host{RunDir: b.n.o.RunDir, Vold: b.Vold(), HasGroup: hasGroup,
		LogDir: filepath.Join(b.n.o.StateDir, identity.DirServiceLogs), Firewall: firewall.Ledger{StateDir: b.n.id.Dir},
		Labels: selinux.Ledger{StateDir: b.n.id.Dir}, Pool: pool.Pool{StateDir: b.n.o.StateDir, Node: b.n.id.Node}}
}

func (b *backend) Survey(ctx context.Context, q *v1.SurveyRequest) *v1.SurveyResponse {
	return b.serviceHost().Survey(ctx, q)
}

func (b *backend) Work(ctx context.Context, q *v1.WorkRequest, report func(*v1.WorkResponse)) error {
	return b.serviceHost().Work(ctx, q, report)
}

func (b *backend) RecipeClient(ctx context.Context, node string) (*http.Client, string, error) {
	if node == b.n.id.Node {
		own := b.n.daemon(APISocket)
		return own.Client, own.URL, nil
	}
	s, err := b.State(ctx)
	if err != nil {
		return nil, "", err
	}
	client, err := b.n.apiOf(s, node)
	if err != nil {
		return nil, "", err
	}
	client.Transport.(*http.Transport).DisableKeepAlives = true // each is used for one call
	return client, "https://" + apiHost, nil
}
