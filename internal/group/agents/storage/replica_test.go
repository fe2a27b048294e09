//go:build linux

package storage

import (
	"context"
	"errors"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

// reluctantPrimary refuses its role some times.
type reluctantPrimary struct {
	v1.ReplicaServiceClient
	refusals int
	why      string
}

func (p *reluctantPrimary) Migrate(
	context.Context, *connect.Request[v1.MigrateReplicaRequest],
) (*connect.Response[v1.MigrateReplicaResponse], error) {
	if p.refusals--; p.refusals >= 0 {
		return nil, errors.New("west can't take the role: " + p.why)
	}
	return connect.NewResponse(&v1.MigrateReplicaResponse{}), nil
}

func TestRoleIsAwaitedWhileTheCopyCatchesUp(t *testing.T) {
	for _, c := range []struct {
		why      string
		timeout  time.Duration
		getsRole bool
	}{
		{"it is too far behind; repeat this when it has caught up", time.Hour, true},
		{"it is being resynchronised; repeat this when it has caught up", time.Hour, true},
		{"it has not answered whether its disks work; repeat this", time.Hour, true},
		{"west did not receive the last writes within 900ms", time.Hour, true},
		{"west did not receive the last writes within 900ms", time.Second, false},
		{"its disks have failed", time.Hour, false},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
		r := replica{ReplicaServiceClient: &reluctantPrimary{refusals: 3, why: c.why}}
		if err := r.migrate(ctx); (err == nil) != c.getsRole {
			t.Errorf("%+v: %v", c, err)
		}
		cancel()
	}
}
