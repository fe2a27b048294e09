package clusterops

import (
	"context"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// planHeldGroup adds a group that stays offline for now. With its autoStartList it would start at once.
func planHeldGroup(ctx context.Context, e *operation.Env, g *v1.Group) (*operation.Plan, error) {
	config, err := configuration(ctx, e)
	if err != nil {
		return nil, err
	}
	if !e.Begun("add") && named.Find(config.GetGroups(), g.GetName()) != nil {
		return nil, failure.Conflict("group %s exists", g.GetName())
	}
	apply := func(ctx context.Context, g *v1.Group, dry bool) error {
		documents := &v1.Configuration{Groups: []*v1.Group{g}}
		return operation.Tell(ctx, e.Cluster, &v1.ApplyRequest{Documents: documents, DryRun: dry})
	}
	idle := proto.CloneOf(g)
	idle.AutoStartList = nil
	p := &operation.Plan{Title: "add the group " + g.GetName(), Lock: "group/" + g.GetName()}
	p.Step("add", "add it", func(ctx context.Context) error { return apply(ctx, idle, false) })
	p.Step("hold", "hold it offline", func(ctx context.Context) error {
		op, err := orderOffline(ctx, e, g.GetName())
		if err == nil {
			_, err = follow(ctx, e, op, false)
		}
		return err
	})
	p.Step("complete", "set its autoStartList", func(ctx context.Context) error { return apply(ctx, g, false) })
	return p, apply(ctx, g, true)
}
