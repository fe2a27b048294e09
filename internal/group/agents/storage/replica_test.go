//go:build linux

package storage

import (
	"context"
	"errors"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/errtag/calltag"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// reluctantPrimary refuses its role some times, without tags, as an older release does.
type reluctantPrimary struct {
	apiclient.ReplicaService
	refusals int
	why      string
}

func (p *reluctantPrimary) Migrate(
	context.Context, *v1.MigrateReplicaRequest,
) (*v1.MigrateReplicaResponse, error) {
	if p.refusals--; p.refusals >= 0 {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errors.New("west can't take the role: "+p.why))
	}
	return &v1.MigrateReplicaResponse{}, nil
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
		r := replica{ReplicaService: &reluctantPrimary{refusals: 3, why: c.why}}
		if err := r.migrate(ctx); (err == nil) != c.getsRole {
			t.Errorf("%+v: %v", c, err)
		}
		cancel()
	}
}

func TestRoleIsAwaitedWhileTheOtherSiteFailsOver(t *testing.T) {
	r := replica{ReplicaService: &reluctantPrimary{}}
	for tags, getsRole := range map[errtag.Set]bool{errtag.SiteAway: true, errtag.ReplicaDown: false} {
		refusal := calltag.With(connect.NewError(connect.CodeFailedPrecondition, errors.New("no")), tags)
		if err := r.outwaitSite(t.Context(), refusal); (err == nil) != getsRole {
			t.Errorf("%v: %v", tags, err)
		}
	}
}

// Show describes a Primary that waits for another site.
func (p *reluctantPrimary) Show(
	context.Context, *v1.ShowReplicaRequest,
) (*v1.ShowReplicaResponse, error) {
	info := &v1.ReplicaInfo{Role: "primary", State: "starting"}
	return &v1.ShowReplicaResponse{Replica: info}, nil
}

// orderOnN1 is a cluster with one order for the group g.
type orderOnN1 struct {
	host.Cluster
	on *statepb.GroupOnNode
}

func (c orderOnN1) Read(_ context.Context, read func(*statepb.State)) error {
	nodes := map[string]*statepb.GroupOnNode{"n1": c.on}
	read(&statepb.State{GroupStatus: map[string]*statepb.GroupStatus{"g": {Nodes: nodes}}})
	return nil
}

func TestOfflineEndsTheWaitForTheRole(t *testing.T) {
	const online, offline = v1.Want_WANT_ONLINE, v1.Want_WANT_OFFLINE
	for on, ends := range map[*statepb.GroupOnNode]bool{
		{Want: offline}: true,
		{Want: online}:  false,
		{Want: online, ResourceWants: map[string]v1.Want{"role": offline}}: true,
		{Want: offline, ResourceWants: map[string]v1.Want{"role": online}}: false,
	} {
		h := &host.Host{Options: host.Options{Node: "n1", Cluster: orderOnN1{on: on}}}
		r := replicaOf(&reluctantPrimary{refusals: 3, why: "it does not follow the log yet"}, nil)
		r.unwanted = func() bool { return isOrderedOffline(t.Context(), h, agent.Call{Group: "g", Resource: "role"}) }
		long, cancel := context.WithTimeout(t.Context(), time.Hour)
		if err := r.migrate(long); errors.Is(err, errUnwanted) != ends {
			t.Errorf("%v: the migration ends with %v", on, err)
		}
		cancel()
		if _, err := r.awaitRole(long, true); errors.Is(err, errUnwanted) != ends {
			t.Errorf("%v: the wait for the start ends with %v", on, err)
		}
	}
}
