package volumeops

import (
	"context"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// MirrorsOf a volume. A snapshot without disks of its own has those of its cache, or one of its source's.
func MirrorsOf(ctx context.Context, vold operation.Daemon, volume *v1.VolumeInfo) (uint32, error) {
	if len(volume.Plexes) > 0 {
		return countPlexes(volume), nil
	}
	snapshot, err := SnapshotInfo(ctx, vold, volume.Group, volume.Name)
	if err != nil || snapshot.GetCache() == "" {
		return 1, err
	}
	cache := volume.Group + "/" + snapshot.Cache
	m, err := operation.Ask[v1.ShowVolumeResponse](ctx, vold, &v1.ShowVolumeRequest{Volume: cache})
	if err != nil {
		return 0, err
	}
	return countPlexes(m.Volume), nil
}

// SnapshotInfo of a volume; nil: it is no snapshot.
func SnapshotInfo(ctx context.Context, vold operation.Daemon, group, name string) (*v1.SnapshotInfo, error) {
	m, err := operation.Ask[v1.ListSnapshotsResponse](ctx, vold, &v1.ListSnapshotsRequest{Group: group})
	if i := slices.Index(named.Names(m.GetSnapshots()), name); i >= 0 {
		return m.Snapshots[i], nil
	}
	return nil, err
}

func countPlexes(v *v1.VolumeInfo) (mirrors uint32) {
	for _, p := range v.Plexes {
		if p.Volume == v.Plexes[0].Volume {
			mirrors++
		}
	}
	return mirrors
}
