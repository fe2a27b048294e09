package replicacmd

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview/secondreplica"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// clusterPatience is short, because a replica needs no cluster.
const clusterPatience = 3 * time.Second

// warnOfSecondReplica finds resources that mean "the only replica" of a disk group. They can't start beside a second.
func warnOfSecondReplica(ctx context.Context, a *kit.App, v *kit.VolumeClient, diskGroup string) {
	list, _ := kit.Call(ctx, v.Client, v.Replicas.List, &v1.ListReplicasRequest{Group: diskGroup}) // creation says why
	if len(list.GetReplicas()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, clusterPatience)
	defer cancel()
	c, err := a.Dial()
	if err != nil {
		return // a machine without a cluster has no resources
	}
	export, _ := kit.Call(ctx, c, c.Config.Export, &v1.ExportRequest{HideSecrets: true})
	if warning := secondreplica.Warning(export.GetConfiguration(), list.Replicas[0]); warning != "" {
		fmt.Fprintln(a.Err, warning)
	}
}
