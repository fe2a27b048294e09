package restart

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/upgrade"
)

// rehearse lists what would go wrong if these nodes had their turns, as far as the cluster's planner can tell.
func rehearse(ctx context.Context, cluster operation.Daemon, nodes ...string) (why []string) {
	status, err := operation.Ask[v1.StatusResponse](ctx, cluster, &v1.StatusRequest{})
	if err != nil {
		return []string{err.Error()}
	}
	q := upgrade.Cluster{Status: status}.Rehearsal(nodes...)
	if len(q.GetSteps()) == 0 {
		return nil
	}
	rehearsal, err := operation.Ask[v1.SimulateResponse](ctx, cluster, q)
	if err != nil {
		return []string{"can't simulate the upgrade: " + err.Error()}
	}
	return upgrade.Outages(q, rehearsal)
}
