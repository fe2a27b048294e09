package arbiterd

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
)

func TestRevokedNode(t *testing.T) {
	w := newWorld(t)
	n := w.registered("shop")
	dial := func(node string, life time.Duration) *arbiter.Client {
		id, err := n.Cluster.Node(node, life)
		must(t, err)
		c := arbiter.Dial(n.point, id)
		t.Cleanup(func() { c.Close() })
		return c
	}
	leader, thief := dial("n1", time.Hour), dial("n2", time.Hour)
	_, err := thief.Ask(w.ctx(), n.Look("n2")) // now it has a connection, and a pass for datagrams
	must(t, err)
	must(t, leader.Revoke(w.ctx(), &arbiterpb.Revocations{
		Generations: map[string]uint64{"node/n2": 1},
		Newest:      map[string]int64{"n3": time.Now().Add(-time.Hour).UnixMilli()},
	}))
	_, err = thief.Ask(w.ctx(), n.Look("n2"))
	wantErr(t, "a look", err, arbiter.ErrCertificate, "revoked")
	wantErr(t, "a request", thief.Revoke(w.ctx(), &arbiterpb.Revocations{}), arbiter.ErrCertificate, "revoked")

	// The newest certificate of a node counts after its end.
	_, err = dial("n3", -time.Minute).Ask(w.ctx(), n.Look("n3"))
	must(t, err)
}
