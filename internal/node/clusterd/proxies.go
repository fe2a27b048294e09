//go:build linux

package clusterd

import (
	"context"
	"errors"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// look tells an agent the state of another resource as this node has applied it. Not to be called by the loop.
func (n *node) look(ctx context.Context, t host.Target) (v1.ResourceState, error) {
	var found v1.ResourceState
	if err := (&backend{n}).ask(ctx, func() { found = stateOf(n.engine.State(), t) }); err != nil {
		return v1.ResourceState_RESOURCE_STATE_UNSPECIFIED, err // the loop may be about to write found
	}
	return found, nil
}

// stateOf is UNSPECIFIED if nothing is known of it.
func stateOf(s *statepb.State, t host.Target) v1.ResourceState {
	return s.GetGroupStatus()[t.Group].GetNodes()[t.Node].GetResources()[t.Resource].GetState()
}

// proxiesOn tells agents that look at other resources what has changed.
func (n *node) proxiesOn() {
	s := n.engine.State()
	n.host.StatesChanged(func(t host.Target) v1.ResourceState { return stateOf(s, t) })
	n.host.ClonesChanged(s)
}

// forAgents is the replicated state as promotable agents use it. Not to be called by the loop.
type forAgents struct{ b *backend }

func (f forAgents) Read(ctx context.Context, read func(*statepb.State)) error {
	return f.b.ask(ctx, func() { read(f.b.n.engine.State()) })
}

func (f forAgents) Submit(ctx context.Context, c *statepb.Command) error {
	var local *api.Local
	if err := f.b.ask(ctx, func() { local = f.b.n.localView() }); err != nil {
		return err
	}
	if !local.Lease.Held {
		return errors.New("this node has no quorum")
	}
	c.TimeMs = time.Now().UnixMilli()
	_, err := f.b.Submit(ctx, c)
	return err
}
