package api

import (
	"context"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// requireLease refuses a change on a node without a lease. A node that has just joined is listed as running a few
// heartbeats before its peers' acknowledgements give it one, so it gets up to one peerinact for that.
func (s *server) requireLease(ctx context.Context) error {
	local, err := s.b.Local(ctx)
	if err != nil || local.Lease.Held {
		return Answered(err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changes, err := s.b.Watch(ctx)
	if err != nil {
		return Answered(err)
	}
	var timeout <-chan time.Time
	for {
		l, err := s.look(ctx)
		if err != nil || l.local.Lease.Held {
			return err
		}
		if !l.expectsLease() {
			return noQuorum(l.local)
		}
		if timeout == nil {
			timeout = time.After(l.leasePatience())
		}
		select {
		case <-changes:
		case <-timeout:
			return noQuorum(l.local)
		case <-ctx.Done():
			return noQuorum(l.local)
		}
	}
}

// soleStart outlasts a sole member's search for copies of itself (docs/design/copies.md).
const soleStart = 20 * time.Second

func (l *look) leasePatience() time.Duration {
	if state.Voters(l.State) == 1 {
		return soleStart
	}
	return min(state.Peerinact(l.State), submitFor)
}

// expectsLease says whether this node is a member that follows a leader, and whose guard is ready to take a lease.
func (l *look) expectsLease() bool {
	member := state.MemberOf(l.State, l.local.Node) != nil
	return member && l.local.Leader != "" && l.local.Peers != nil && !l.local.Lease.Stopping
}

func noQuorum(local *Local) error {
	why := ""
	if local.Lease.Reason != "" {
		why = ": " + local.Lease.Reason
	}
	return fail(CodeNoQuorum, "holdfast link list shows who is missing; or ask a node of the other side",
		"no quorum: %s can't change anything now%s", local.Node, why)
}
