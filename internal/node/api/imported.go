package api

import (
	"context"
	"net/http"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// ImportedStorage asks a volume manager for what it has imported. That reads no disk, and asks no other node.
func ImportedStorage(ctx context.Context, vold *http.Client, url string) (s health.Storage, _ error) {
	groups, err := apiclient.NewDiskGroupService(vold, url).List(ctx, &v1.ListDiskGroupsRequest{Imported: true})
	if err != nil {
		return s, err
	}
	s.DiskGroups, s.Absent = groups.GetGroups(), groups.GetAbsent()
	volumes := apiclient.NewVolumeService(vold, url)
	for _, g := range s.DiskGroups {
		list, err := volumes.List(ctx, &v1.ListVolumesRequest{Group: g.GetName()})
		if err != nil {
			return s, err
		}
		s.Volumes = append(s.Volumes, list.GetVolumes()...)
	}
	if !slices.ContainsFunc(s.DiskGroups, func(g *v1.DiskGroupInfo) bool { return g.GetLevel() > 1 }) {
		return s, nil // its release may know no replicas
	}
	replicas, err := apiclient.NewReplicaService(vold, url).List(ctx, &v1.ListReplicasRequest{Imported: true})
	s.Replicas = replicas.GetReplicas()
	return s, err
}
