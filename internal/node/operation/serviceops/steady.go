package serviceops

// A plan reads its facts in several calls. They contradict each other if the cluster moves the service meanwhile: the
// records name a master, and that has just let go of the disks.

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// A plan that fails during a move is repeated for so long, with such pauses.
const movePatience, movePause = 10 * time.Second, 200 * time.Millisecond

// define a kind whose plan counts as refused only if the service has stood still while it was made.
func define[Q proto.Message](
	kind string, plan func(context.Context, *operation.Env, Q) (*operation.Plan, error),
) operation.Kind {
	return operation.Define(kind, func(ctx context.Context, e *operation.Env, q Q) (*operation.Plan, error) {
		end := e.Now().Add(movePatience)
		for {
			before := locate(ctx, e, serviceOf(q))
			p, err := e.Attempt(func() (*operation.Plan, error) { return plan(ctx, e, q) })
			if err == nil || e.Now().After(end) {
				return p, err
			}
			if !before.isMoving() && locate(ctx, e, serviceOf(q)) == before {
				return p, err
			}
			if e.Sleep(ctx, movePause) != nil {
				return p, err
			}
		}
	})
}

func serviceOf(q proto.Message) string {
	if apply, is := q.(*v1.ApplyServiceRequest); is {
		return apply.GetService().GetName()
	}
	return q.(interface{ GetName() string }).GetName()
}

// A location is where a service is, and in which state. The zero value: that is not known.
type location struct {
	state v1.GroupState
	node  string
}

func (l location) isMoving() bool {
	return l.state == v1.GroupState_GROUP_STATE_STARTING || l.state == v1.GroupState_GROUP_STATE_STOPPING
}

// locate leaves errors to the plan, which asks the same.
func locate(ctx context.Context, e *operation.Env, service string) location {
	shown, _ := operation.Ask[v1.ShowGroupResponse](ctx, e.Cluster, &v1.ShowGroupRequest{Group: service})
	return location{shown.GetGroup().GetState(), shown.GetGroup().GetNode()}
}
