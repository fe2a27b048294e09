package servicecmd

import (
	"context"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Create does what holdfast service create does, as a step of another command.
func Create(ctx context.Context, a *kit.App, c *kit.Client, request *v1.CreateServiceRequest, agreed bool) error {
	r, q := runner{App: a, yes: agreed}, proto.CloneOf(request)
	return r.carryOut(ctx, c, q.Name, func(dryRun bool, agreed []string) (*v1.ServiceRunResponse, error) {
		q.DryRun, q.Agreed = dryRun, agreed
		return kit.CallUnlimited(ctx, c, c.Recipes.Create, q)
	})
}

// Change does what holdfast service set does, as a step of another command.
func Change(ctx context.Context, a *kit.App, c *kit.Client, q *v1.ChangeServiceRequest) error {
	return operate(ctx, a, c, q, Options{})
}
