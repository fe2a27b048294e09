package replicacmd

import (
	"context"
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// warnOfSecondReplica finds resources that mean "the only replica" of a disk group. They can't start beside a second.
func warnOfSecondReplica(ctx context.Context, a *kit.App, v *kit.VolumeClient, diskGroup string) {
	list, _ := kit.Call(ctx, v.Client, v.Replicas.List, &v1.ListReplicasRequest{Group: diskGroup}) // creation says why
	if len(list.GetReplicas()) == 0 {
		return
	}
	if unnamed := resourcesWithoutReplica(ctx, a, diskGroup); len(unnamed) > 0 {
		fmt.Fprintf(a.Err, "warning: beside a second replica, %s can't start, so no failover works. Give these "+
			"resources the attribute Replica: %s, at each site.\n", human.List(unnamed),
			list.GetReplicas()[0].GetName())
	}
}

// resourcesWithoutReplica are those of a disk group that name none. A machine without a cluster has no resources.
func resourcesWithoutReplica(ctx context.Context, a *kit.App, diskGroup string) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, clusterPatience)
	defer cancel()
	c, err := a.Dial()
	if err != nil {
		return nil
	}
	export, _ := kit.Call(ctx, c, c.Config.Export, &v1.ExportRequest{HideSecrets: true})
	for _, g := range export.GetConfiguration().GetGroups() {
		for _, r := range g.GetResources() {
			usesOne := r.GetType() == "Replica" || r.GetType() == "ReplicaPrimary" || r.GetType() == "ReplicaSnapshot"
			if usesOne && r.GetAttributes()["DiskGroup"] == diskGroup && r.GetAttributes()["Replica"] == "" {
				names = append(names, r.GetName())
			}
		}
	}
	return names
}
