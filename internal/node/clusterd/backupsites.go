//go:build linux

package clusterd

// The site that serves a protected service takes its backups. The other one only keeps the schedule.

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/health"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
	"github.com/holdfast-ha/holdfast/internal/node/operation/serviceops"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

// sharePatience lets a move or a failover at the other site end before anybody is warned.
const sharePatience = 2 * time.Minute

// servesHere also asks the ticket. A site that returns after a takeover still calls its stale copy the Primary.
func (n *node) servesHere(ctx context.Context, storage health.Storage, s *schedule.Schedule) bool {
	replica := storage.ReplicaOf(s.Service())
	if replica == nil {
		return true
	}
	var permit state.Permit
	err := (&backend{n}).ask(ctx, func() {
		if main := n.engine.State().GetGroups()[s.Service()]; state.IsGlobal(main) {
			permit = state.PermitOf(n.engine.State(), main)
		}
	})
	return err == nil && permit.Lacks == "" && replica.GetRole() == states.RolePrimary
}

// shareBackups keeps the schedules of both sites alike, also after one of them has been away.
func (n *node) shareBackups(ctx context.Context) {
	b := &backend{n}
	sound := time.Now()
	for retry.Sleep(ctx, judgeEvery/2) == nil {
		var others map[string]string
		if b.ask(ctx, func() { others = n.connectedOtherSites() }) != nil {
			return
		}
		trouble := ""
		for _, service := range state.SortedKeys(others) {
			site := others[service]
			if err := b.shareBackups(ctx, service, site); err != nil {
				trouble = fmt.Sprintf("it can't tell site %s about the backups of %s: %v", site, service, err)
			}
		}
		if trouble == "" {
			sound = time.Now()
		}
		if trouble == "" || time.Since(sound) > sharePatience {
			n.post(func() { n.setTrouble(health.BackupNotShared, trouble) })
		}
	}
}

// connectedOtherSites has those of the services whose disks this node serves, by service.
func (n *node) connectedOtherSites() map[string]string {
	s, others := n.engine.State(), map[string]string{}
	for _, main := range n.mirroredServices() {
		site := serviceops.OtherSiteOf(main, s.GetCluster().GetName())
		if site != "" && named.Find(sites.Sites(s, ""), site).GetConnected() {
			others[main.GetName()] = site
		}
	}
	return others
}

func (b *backend) shareBackups(ctx context.Context, service, site string) error {
	ctx, cancel := context.WithTimeout(ctx, proofLimit)
	defer cancel()
	_, vold := b.ownDaemons()
	if err := dropKeptAtStandby(ctx, vold, service); err != nil {
		b.n.log.Debug("the snapshot of the last backup stays", "service", service, "error", err)
	}
	as := &v1.RunCaller{Who: runhost.ByItself, Trusted: true}
	return serviceops.ShareBackups(ctx, vold, b.Runs().Daemon(as, operation.Target{Site: site, Volumes: true}), service)
}

// dropKeptAtStandby deletes the snapshot that a site has kept from when it served. No next backup would ever end it,
// and it would take room for all that the replica writes.
func dropKeptAtStandby(ctx context.Context, vold operation.Daemon, service string) error {
	volumes, err := operation.Ask[v1.ListVolumesResponse](ctx, vold, &v1.ListVolumesRequest{Group: service})
	data := named.Find(volumes.GetVolumes(), recipe.VolumeName)
	s := schedule.Of(data.GetTags())
	if s == nil {
		return err
	}
	q := &v1.DeleteSnapshotsRequest{Group: service}
	for _, v := range volumes.GetVolumes() {
		if v.GetComment() == schedule.KeptComment(s.Address, schedule.Series(data.GetId())) {
			q.Snapshots = append(q.Snapshots, v.GetName())
		}
	}
	if len(q.Snapshots) == 0 {
		return nil
	}
	replicas, err := operation.Ask[v1.ListReplicasResponse](ctx, vold, &v1.ListReplicasRequest{Group: service})
	if named.Find(replicas.GetReplicas(), recipe.VolumeName).GetRole() != states.RoleSecondary {
		return err
	}
	return operation.Tell(ctx, vold, q)
}
