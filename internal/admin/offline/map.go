package offline

import (
	"context"
	"net/http"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/servicemap"
)

// Map draws what this machine's volume manager knows. If that does not answer either, it returns noCluster.
func Map(ctx context.Context, vold *http.Client, target string, noCluster error) (*v1.ShowMapResponse, error) {
	f := servicemap.Facts{Storage: api.StorageOf(ctx, vold)}
	if len(f.Storage.Groups) == 0 && len(f.Storage.Gaps) > 0 {
		return nil, failure.Of(noCluster).Then(f.Storage.Gaps[0])
	}
	f.Mounts = mountedVolumes(f.Storage)
	f.Storage.Gaps = append(f.Storage.Gaps, "no cluster answers here, so the map has no groups and no nodes")
	m, missing := servicemap.Build(f, target)
	if missing != nil {
		return nil, &failure.Error{Code: errcode.NotFound, Message: missing.Error(), Next: missing.Hint}
	}
	return m, nil
}

// mountedVolumes finds file systems by the numbers of their devices, since a mount may name its device in many ways.
func mountedVolumes(s servicemap.Storage) (found []servicemap.Mount) {
	byDevice := map[uint64]string{}
	for _, g := range s.Groups {
		for _, v := range g.GetVolumes() {
			for _, e := range v.GetExports() {
				if device, ok := blockDevice(e.GetAddress()); ok {
					byDevice[device] = v.GetGroup() + "/" + v.GetName()
				}
			}
		}
	}
	all, _ := mounts.Read("/proc/self/mountinfo") // the volumes are worth a map without them
	for _, m := range all {
		device := m.Device()
		if m.FSType == "btrfs" { // it reports a number of its own
			device, _ = blockDevice(m.Source)
		}
		if volume := byDevice[device]; volume != "" {
			found = append(found, servicemap.Mount{Point: m.Point, Type: m.FSType, Volume: volume})
		}
	}
	return found
}

func blockDevice(path string) (number uint64, ok bool) {
	var st unix.Stat_t
	if !strings.HasPrefix(path, "/") || unix.Stat(path, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0, false
	}
	return uint64(st.Rdev), true
}
