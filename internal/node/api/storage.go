package api

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"slices"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/node/servicemap"
)

// StorageOf asks a vold for the facts of a map. It forwards questions about a shared disk group to its master. The wait
// is bounded, since people want a map most when disks hang.
func StorageOf(ctx context.Context, vold *http.Client) (s servicemap.Storage) {
	ctx, cancel := context.WithTimeout(ctx, voldPatience)
	defer cancel()
	const url = voldURL
	got := func(what string, err error) bool {
		// A node without vold has no volumes, and an older vold has neither snapshots nor paths.
		if err != nil && !errors.Is(err, fs.ErrNotExist) && connect.CodeOf(err) != connect.CodeUnimplemented {
			why := err.Error()
			if answer, ok := errors.AsType[*connect.Error](err); ok {
				why = answer.Message()
			}
			s.Gaps = append(s.Gaps, fmt.Sprintf("the map lacks %s: %s", what, why))
		}
		return err == nil
	}
	groups, names := apiclient.NewDiskGroupService(vold, url), map[string]bool{}
	local, err := groups.List(ctx, &v1.ListDiskGroupsRequest{Imported: true})
	if !got("all volumes", err) {
		return s
	}
	for _, g := range local.Groups {
		names[g.Name] = true
	}
	shared, err := groups.ShowCluster(ctx, &v1.ShowVolumeClusterRequest{})
	if got("the volumes of other nodes", err) {
		for _, g := range shared.Groups {
			if g.Master != "" {
				names[g.Name] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		g, err := groups.Show(ctx, &v1.ShowDiskGroupRequest{Name: name})
		if got("disk group "+name, err) {
			s.Groups = append(s.Groups, g)
		}
	}
	snapshots, err := apiclient.NewSnapshotService(vold, url).List(ctx, &v1.ListSnapshotsRequest{})
	if got("snapshots", err) {
		s.Snapshots = snapshots.Snapshots
	}
	paths, err := apiclient.NewPathService(vold, url).List(ctx, &v1.ListPathsRequest{})
	if got("the paths of disks", err) {
		s.Multipath = paths.Disks
	}
	return s
}
