// Package keyops replaces the cluster's secrets.
package keyops

import (
	"context"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// A Waiter is an [operation.Env], or a command that waits.
type Waiter interface {
	Now() time.Time
	Until(ctx context.Context, ask func() (done bool, err error)) error
	Show(text string)
}

// A Rotation begins and watches the change of one kind of secret. The nodes carry that out by themselves.
type Rotation struct {
	Cluster operation.Daemon
	What    v1.Rotatable
	// Offline is the certificate of an authority whose key no node has; nil: the nodes sign.
	Offline []byte
	// before and Last are the cluster's answers.
	before, Last *v1.SecurityResponse
}

// Look sets Last.
func (r *Rotation) Look(ctx context.Context) (err error) {
	r.Last, err = operation.Ask[v1.SecurityResponse](ctx, r.Cluster, &v1.SecurityRequest{})
	return err
}

// Begin it.
func (r *Rotation) Begin(ctx context.Context) error {
	if err := r.Look(ctx); err != nil {
		return err
	}
	r.before = r.Last
	return operation.Tell(ctx, r.Cluster, &v1.RotateRequest{What: r.What, OfflineAuthority: r.Offline})
}

// Await its end.
func (r *Rotation) Await(ctx context.Context, w Waiter, timeout time.Duration) error {
	end := w.Now().Add(timeout)
	return w.Until(ctx, func() (bool, error) {
		if err := r.Look(ctx); err != nil {
			return false, err
		}
		open := r.open()
		w.Show(open)
		if open != "" && w.Now().After(end) {
			return false, &failure.Error{Code: errcode.WaitedTooLong, Message: "not done yet: " + open, Next: r.next()}
		}
		return open == "", nil
	})
}

func (r *Rotation) next() string {
	if r.Offline != nil {
		return "repeat the command when those nodes are up"
	}
	return "the rotation continues; holdfast status on a node that it waits for says why"
}

// open says what is still waited for, empty: nothing.
func (r *Rotation) open() string {
	switch r.What {
	case v1.Rotatable_ROTATABLE_HEARTBEAT_KEY:
		return r.Last.GetHeartbeatKey().GetProgress()
	case v1.Rotatable_ROTATABLE_AUTHORITY:
		return r.Last.GetAuthority().GetProgress()
	case v1.Rotatable_ROTATABLE_SITE_KEY:
		return r.Last.GetSiteKey().GetProgress()
	}
	was := map[string]int64{}
	for _, n := range r.before.GetNodes() {
		was[n.GetNode()] = n.GetCertificateEndsMs()
	}
	waits := func(n *v1.NodeSecurity) bool {
		return n.GetProtocolMax() != 0 && n.GetCertificateEndsMs() == was[n.GetNode()]
	}
	if down := nodesWhere(r.Last, func(n *v1.NodeSecurity) bool { return waits(n) && n.GetAbsent() }); down != "" {
		return "waiting for " + nodesWhere(r.Last, waits) + "; not in the cluster now: " + down
	}
	if nodes := nodesWhere(r.Last, waits); nodes != "" {
		return "waiting for " + nodes
	}
	return ""
}

// nodesWhere lists the nodes of which something is true.
func nodesWhere(m *v1.SecurityResponse, is func(*v1.NodeSecurity) bool) string {
	var names []string
	for _, n := range m.GetNodes() {
		if is(n) {
			names = append(names, n.GetNode())
		}
	}
	return strings.Join(names, ", ")
}
