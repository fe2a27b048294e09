package clusterd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/servicemap"
)

// storagePatience is how long a map waits for vold. People want one most when disks hang.
const storagePatience = 10 * time.Second

var _ api.StorageBackend = (*backend)(nil)

const voldURL = "http://vold"

func (n *node) voldClient() *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(n.o.RunDir, "vold.sock"))
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial}}
}

// Storage asks this node's vold, which forwards questions about a shared disk group to its master.
func (b *backend) Storage(ctx context.Context) (s servicemap.Storage) {
	ctx, cancel := context.WithTimeout(ctx, storagePatience)
	defer cancel()
	const url = voldURL
	vold := b.n.voldClient()
	defer vold.CloseIdleConnections()
	got := func(what string, err error) bool {
		// A node without vold has no volumes, and an older vold has neither snapshots nor paths.
		if err != nil && !errors.Is(err, fs.ErrNotExist) && connect.CodeOf(err) != connect.CodeUnimplemented {
			s.Gaps = append(s.Gaps, fmt.Sprintf("the map lacks %s: %v", what, err))
		}
		return err == nil
	}
	groups, names := v1.NewDiskGroupServiceClient(vold, url), map[string]bool{}
	local, err := groups.List(ctx, connect.NewRequest(&v1.ListDiskGroupsRequest{Imported: true}))
	if !got("all volumes", err) {
		return s
	}
	for _, g := range local.Msg.Groups {
		names[g.Name] = true
	}
	shared, err := groups.ShowCluster(ctx, connect.NewRequest(&v1.ShowVolumeClusterRequest{}))
	if got("the volumes of other nodes", err) {
		for _, g := range shared.Msg.Groups {
			if g.Master != "" {
				names[g.Name] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		g, err := groups.Show(ctx, connect.NewRequest(&v1.ShowDiskGroupRequest{Name: name}))
		if got("disk group "+name, err) {
			s.Groups = append(s.Groups, g.Msg)
		}
	}
	snapshots, err := v1.NewSnapshotServiceClient(vold, url).List(ctx, connect.NewRequest(&v1.ListSnapshotsRequest{}))
	if got("snapshots", err) {
		s.Snapshots = snapshots.Msg.Snapshots
	}
	paths, err := v1.NewPathServiceClient(vold, url).List(ctx, connect.NewRequest(&v1.ListPathsRequest{}))
	if got("the paths of disks", err) {
		s.Multipath = paths.Msg.Disks
	}
	return s
}
