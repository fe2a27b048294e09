package storage

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

const shareAdvice = "if it is another node's own, run holdfast disk share there"

func drillVolumes(ctx context.Context, a map[string]string, d *host.Findings) {
	DrillDiskGroup(ctx, cmp.Or(a["DiskGroup"], a["CVMDiskGroup"]), d)
	if !canMakeDevices() {
		d.Fails("this node can't make block devices: it needs the module nbd, or /dev/fuse and /dev/loop-control")
	}
}

func canMakeDevices() bool {
	const miscMajor = 10
	isDriver := func(path string) bool {
		var st unix.Stat_t
		return unix.Stat(path, &st) == nil && unix.Major(st.Rdev) == miscMajor
	}
	if isDriver("/dev/fuse") && isDriver("/dev/loop-control") || !host.Missing("/sys/module/nbd") {
		return true
	}
	release, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	loadable, _ := filepath.Glob("/lib/modules/" + strings.TrimSpace(string(release)) + "/kernel/drivers/block/nbd.ko*")
	return len(loadable) > 0
}

// DrillDiskGroup asks whether the node could import a disk group. One that it can only use through its master would
// fail with that node.
func DrillDiskGroup(ctx context.Context, name string, d *host.Findings) {
	if d.Awaits("VolumeDaemon") {
		d.OK("its disks can be checked only when vold runs")
		return
	}
	if d.Host.Vold.Process == nil || d.Host.Vold.Process() == 0 {
		d.Missing("vold does not run here")
		return
	}
	v := VolumeManager(d.Host)
	r, err := v.groups.List(ctx, &v1.ListDiskGroupsRequest{})
	if err != nil {
		d.Missing("vold: %v", PlainError(err))
		return
	}
	shared, _ := v.Shared(ctx, name) // a group becomes the cluster's at its first import
	i := slices.IndexFunc(r.Groups, func(g *v1.DiskGroupInfo) bool {
		return g.Name == name && (shared == nil || g.Id == shared.Id) // a node may have its own of that name
	})
	unseen := ""
	if i >= 0 && shared.GetMaster() != "" && shared.GetMaster() != d.Host.Node {
		unseen = v.unseenDisk(ctx, name)
	}
	switch {
	case i >= 0 && unseen == "":
		seen := fmt.Sprintf("the disks of group %s can be seen", name)
		d.OK("%s", strings.Join(append([]string{seen}, r.Groups[i].Conditions...), "; "))
		v.drillKeys(ctx, r.Groups[i], "", d)
	case d.Awaits("ISCSISession"):
		d.OK("its disks appear when a session is open")
	case unseen != "":
		d.Missing("disk %s of group %s can't be seen from here: %s", unseen, name, shareAdvice)
	default:
		d.Missing("no disk of group %s can be seen from here: %s", name, shareAdvice)
	}
}

// unseenDisk returns a disk on which the master has a current copy, and that this node lacks; empty: none is known.
func (v volumes) unseenDisk(ctx context.Context, group string) string {
	ctx, cancel := context.WithTimeout(ctx, masterPatience)
	defer cancel()
	served, err := v.atMaster.List(ctx, &v1.ListVolumesRequest{Group: group})
	if err != nil {
		return ""
	}
	seen, err := v.disks.List(ctx, &v1.ListDisksRequest{})
	if err != nil {
		return ""
	}
	for _, volume := range served.GetVolumes() {
		for _, plex := range volume.GetPlexes() {
			if plex.GetState() != states.PlexActive || volume.GetState() == v1.VolumeState_VOLUME_STATE_FAILED {
				continue
			}
			for _, name := range plex.GetDisks() {
				is := func(d *v1.DiskInfo) bool { return d.GetGroup() == group && d.GetName() == name }
				if !slices.ContainsFunc(seen.GetDisks(), is) {
					return name
				}
			}
		}
	}
	return ""
}
