package backup

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/serviceops"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// standsByFor returns the site from which a schedule's service is replicated to this one; empty: there is none.
func (n Node) standsByFor(ctx context.Context, plan *schedule.Schedule) (site string, _ error) {
	if plan.Service() == "" {
		return "", nil
	}
	list, err := operation.Ask[v1.ListReplicasResponse](ctx, n.Volumes, &v1.ListReplicasRequest{Group: plan.Service()})
	replica := named.Find(list.GetReplicas(), recipe.VolumeName)
	if replica.GetRole() != states.RoleSecondary {
		return "", err
	}
	return cmp.Or(replica.GetPrimary(), "?"), nil
}

// requireServing refuses a turn at a standby. Its copy may be behind, and would still make the newest backup.
func (n Node) requireServing(ctx context.Context, plan *schedule.Schedule) error {
	site, err := n.standsByFor(ctx, plan)
	if site != "" {
		return failure.Conflict("site %s has %s, and this one stands by", site, plan.Service()).
			Then("give the command on a node of site " + site)
	}
	return err
}

// A SiteCall asks the volume manager of another site.
type SiteCall func(ctx context.Context, site string, request, answer proto.Message) error

// TellOtherSite passes a service's schedule on, or its end. It only warns, since clusterd goes on trying.
func (n Node) TellOtherSite(ctx context.Context, service string, call SiteCall) {
	exported, err := operation.Ask[v1.ExportResponse](ctx, n.Cluster, &v1.ExportRequest{HideSecrets: true})
	cfg := exported.GetConfiguration()
	site := serviceops.OtherSiteOf(named.Find(cfg.GetGroups(), service), cfg.GetCluster().GetName())
	if site != "" {
		there := func(ctx context.Context, q, answer proto.Message) error { return call(ctx, site, q, answer) }
		err = serviceops.ShareBackups(ctx, n.Volumes, there, service)
	}
	if err != nil {
		fmt.Fprintf(n.Err, "warning: the other site of %s gets this change only when it answers: %v\n", service, err)
	}
}
