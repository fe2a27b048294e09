package api_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// lateLease is a node that gets its lease just after a watcher has found that it has none.
type lateLease struct {
	*apifake.Node
	watched bool
}

func (b *lateLease) Watch(ctx context.Context) (<-chan struct{}, error) {
	b.watched = true
	return b.Node.Watch(ctx)
}

func (b *lateLease) Local(ctx context.Context) (*api.Local, error) {
	local, err := b.Node.Local(ctx)
	if b.watched {
		b.Change(func(_ *statepb.State, l *api.Local) { l.Lease.Held = true })
	}
	return local, err
}

func TestChangeWaitsForTheFirstLease(t *testing.T) {
	n, client, url := serve(t)
	n.Change(func(_ *statepb.State, l *api.Local) { l.Lease = api.Lease{Stopped: true} })
	offline := connect.NewRequest(&v1.OfflineGroupRequest{Group: "web"})
	_, err := v1.NewGroupServiceClient(client, url).Offline(t.Context(), offline)
	if code := codeOf(t, err); code != errcode.NoQuorum {
		t.Errorf("no lease comes: refused with %s", code)
	}

	srv := httptest.NewServer(api.NewHandler(&lateLease{Node: n}, api.Root))
	t.Cleanup(srv.Close)
	if _, err := v1.NewGroupServiceClient(srv.Client(), srv.URL).Offline(t.Context(), offline); err != nil {
		t.Errorf("the lease comes: %v", err)
	}
}

func TestNodeWithoutQuorumNamesWhoIsMissing(t *testing.T) {
	n, client, url := serve(t)
	n.Change(func(s *statepb.State, l *api.Local) {
		s.StartedBy = state.MemberOf(s, "n1")
		l.Lease, l.Leader = api.Lease{Stopped: true}, ""
		for _, p := range l.Peers.Peers {
			p.State = guardpb.LinkState_LINK_STATE_DOWN
		}
	})
	explained := answer(t, v1.NewExplainServiceClient(client, url).Group, &v1.ExplainGroupRequest{Group: "web"})
	if note := explained.GetSource().GetNote(); !strings.Contains(note, "start or reconnect n2") {
		t.Errorf("explain says %q", note)
	}
	_, err := v1.NewClusterServiceClient(client, url).Seed(t.Context(), connect.NewRequest(&v1.SeedClusterRequest{}))
	if code := codeOf(t, err); code != errcode.NoQuorum {
		t.Errorf("seed is refused with %s: %v", code, err)
	}
}
