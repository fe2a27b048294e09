package groupcmd

import (
	"context"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/servicemap"
)

// mapOfMachine draws what this machine's volume manager knows. Without one, it returns why the cluster did not answer.
func mapOfMachine(ctx context.Context, a *kit.App, target string, noCluster error) (*v1.ShowMapResponse, error) {
	socket, err := a.Beside("vold.sock")
	if err == nil {
		_, err = os.Stat(socket)
	}
	if err != nil {
		return nil, noCluster
	}
	vold, _, err := a.Transport(socket)
	if err != nil {
		return nil, err
	}
	defer vold.CloseIdleConnections()
	f := servicemap.Facts{Storage: api.StorageOf(ctx, vold)}
	if len(f.Storage.Groups) == 0 && len(f.Storage.Gaps) > 0 {
		return nil, kit.FailureOf(noCluster).Then(f.Storage.Gaps[0])
	}
	f.Mounts = mountedVolumes(f.Storage)
	f.Storage.Gaps = append(f.Storage.Gaps, "no cluster answers here, so the map has no groups and no nodes")
	m, missing := servicemap.Build(f, target)
	if missing != nil {
		return nil, &kit.Failure{Code: errcode.NotFound, Message: missing.Error(), Next: missing.Hint}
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
