//go:build linux

package clusterd

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
	"github.com/holdfast-ha/holdfast/internal/node/operation/serviceops"
)

// growthRetry is the pause before a service whose size has stayed the same is tried again.
const growthRetry = 10 * time.Minute

// A growth is an attempt for a file system of one size. Its monitor may still report that size afterwards.
type growth struct {
	service string
	size    int64
}

// growServices grows those that run here, fill up and have a limit. If that fails, the conditions about space remain.
func (n *node) growServices(ctx context.Context) {
	b, tried := &backend{n}, map[growth]time.Time{}
	for retry.Sleep(ctx, judgeEvery/2) == nil {
		var filling map[growth]*v1.Group
		if b.ask(ctx, func() { filling = n.fillingServices() }) != nil {
			return
		}
		maps.DeleteFunc(tried, func(_ growth, at time.Time) bool { return time.Since(at) > growthRetry })
		for g, main := range filling {
			if !tried[g].IsZero() {
				continue
			}
			err := b.grow(ctx, main)
			if err != nil {
				n.log.Warn("a service can't grow by itself", "service", g.service, "error", err)
			}
			if !operation.Unanswered(err) {
				tried[g] = time.Now()
			}
		}
	}
}

// fillingServices leaves out those on which a person or an operation is at work.
func (n *node) fillingServices() map[growth]*v1.Group {
	s, filling := n.engine.State(), map[growth]*v1.Group{}
	for name, g := range s.GetGroups() {
		if g.GetService().GetGrowLimit() == "" || g.GetFrozen() {
			continue
		}
		here := s.GetGroupStatus()[name].GetNodes()[n.id.Node]
		space := here.GetResources()[name+"-files"].GetSpace()
		if here.GetWant() == v1.Want_WANT_ONLINE && serviceops.IsFilling(space) && !isLocked(s.Runs, name) {
			filling[growth{name, space.GetSizeBytes()}] = proto.CloneOf(g)
		}
	}
	return filling
}

func isLocked(runs []*v1.RunRecord, service string) bool {
	return slices.ContainsFunc(runs, func(r *v1.RunRecord) bool {
		return state.IsOpen(r) && r.GetLock() == serviceops.Lock(service)
	})
}

// ownDaemons are clusterd and vold, for what the cluster does by itself.
func (b *backend) ownDaemons() (cluster, vold operation.Daemon) {
	as := &v1.RunCaller{Who: runhost.ByItself, Trusted: true}
	return b.Runs().Daemon(as, operation.Target{}), b.Runs().Daemon(as, operation.Target{Volumes: true})
}

func (b *backend) grow(ctx context.Context, main *v1.Group) error {
	cluster, vold := b.ownDaemons()
	q, err := serviceops.NextGrowth(ctx, vold, main)
	if q == nil {
		return err
	}
	return startChange(ctx, cluster, q)
}

func startChange(ctx context.Context, cluster operation.Daemon, q *v1.ChangeServiceRequest) error {
	request, err := anypb.New(q)
	if err != nil {
		return err
	}
	return operation.Tell(ctx, cluster, &v1.StartRunRequest{Id: apiclient.NewRunID(), Request: request})
}
