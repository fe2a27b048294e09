package siteops

import (
	"context"
	"path"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// Repair and Resync are those commands of holdfast replica. Consent takes the place of their requests' field force.
var (
	Repair = operation.Define("replica-repair", planRepair).OnItsNode()
	Resync = operation.Define("replica-resync", planResync).OnItsNode()
)

func planRepair(ctx context.Context, e *operation.Env, q *v1.RepairReplicaRequest) (*operation.Plan, error) {
	return planRisky(ctx, e, "repair", path.Join(q.Group, q.Replica),
		func(ctx context.Context, dry, force bool) (risky, error) {
			call := proto.CloneOf(q)
			call.DryRun, call.Force = dry, force
			return operation.Ask[v1.RepairReplicaResponse](ctx, e.Volumes, call)
		})
}

func planResync(ctx context.Context, e *operation.Env, q *v1.ResyncReplicaRequest) (*operation.Plan, error) {
	return planRisky(ctx, e, "resynchronise", path.Join(q.Group, q.Replica),
		func(ctx context.Context, dry, force bool) (risky, error) {
			call := proto.CloneOf(q)
			call.DryRun, call.Force = dry, force
			return operation.Ask[v1.ResyncReplicaResponse](ctx, e.Volumes, call)
		})
}

// risky is an answer that names risks.
type risky interface {
	proto.Message
	GetRisks() []string
}

func planRisky(
	ctx context.Context, e *operation.Env, verb, replica string,
	call func(ctx context.Context, dry, force bool) (risky, error),
) (*operation.Plan, error) {
	preview, err := call(ctx, true, false)
	if err != nil {
		return nil, err
	}
	p := &operation.Plan{Title: verb + " replica " + replica, Preview: preview}
	for _, risk := range preview.GetRisks() {
		p.Risk(RiskRepair, replica, risk, "text", risk) // vold has no codes for them
	}
	p.Step(verb, p.Title, func(ctx context.Context) error {
		m, err := call(ctx, false, len(preview.GetRisks()) > 0)
		if err == nil {
			e.Conclude(m, "holdfast replica status %s shows how far the copy is", replica)
		}
		return err
	})
	return p, nil
}
