package vxvm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func vxdisk() vxTool {
	each := func(command string) func(*vxCall) error {
		return vxEach(func(x *vxCall, device string) error {
			return x.native(command, x.flagIf("f", "--force"), vxPath(device))
		})
	}
	return vxTool{Name: "vxdisk", short: "List and prepare disks", native: "disk", options: "fqo:",
		Forms: []vxForm{
			{"[-q] [-o alldgs] list [DISK...]", (*vxCall).listDisks},
			{"[-f] init DEVICE", each("disk init")},
			{"destroy DEVICE...", each("disk clear")},
			{"export DEVICE...", each("disk share")},
			{"unexport DEVICE...", each("disk share --stop")},
			{"scandisks", func(x *vxCall) error { return x.native("disk list", nil) }},
		},
		instead: map[string]string{
			"clearimport": "holdfast dg import --clear-lock takes a group from a machine that is down",
			"updateudid":  "holdfast dg import --adopt accepts copied disks",
			"set":         "holdfast dg set-disk changes a disk's flags",
			"path":        "holdfast path list shows the paths to each disk",
		}}
}

// vxPath of a device, which the original names without /dev.
func vxPath(device string) string {
	if strings.Contains(device, "/") {
		return device
	}
	return "/dev/" + device
}

func vxDevice(d *v1.DiskInfo) string {
	if name := strings.TrimPrefix(d.GetPath(), "/dev/"); !strings.Contains(name, "/") {
		return name
	}
	return d.GetPath()
}

func vxDiskStatus(d *v1.DiskInfo) string {
	status := cmp.Or(map[v1.DiskState]string{
		v1.DiskState_DISK_STATE_MISSING: "failed", v1.DiskState_DISK_STATE_ERROR: "error",
		v1.DiskState_DISK_STATE_REMOVED: "removed", v1.DiskState_DISK_STATE_CLONE: "online udid_mismatch",
	}[d.GetState()], "online")
	for i, set := range []bool{d.GetFailing(), d.GetSpare(), d.GetReserve(), d.GetShared()} {
		if set {
			status += []string{" failing", " spare", " reserved", " exported"}[i]
		}
	}
	return status
}

func (x *vxCall) listDisks() error {
	if x.has("o") && x.options["o"] != "alldgs" {
		return kit.Usage("-o %s is not supported; holdfast disk list -o json has all that is known", x.options["o"])
	}
	disks, err := x.disks()
	if err != nil {
		return err
	}
	if len(x.operands) > 0 {
		return vxEach(func(x *vxCall, name string) error { return x.describeDisk(disks, name) })(x)
	}
	rows := [][]string{{"DEVICE", "TYPE", "DISK", "GROUP", "STATUS"}}
	for _, d := range disks {
		name, group := d.GetName(), d.GetGroup()
		if d.GetState() == v1.DiskState_DISK_STATE_FOREIGN {
			// Unlike the original, also without -o alldgs: the disk must not look free.
			name, group = "", "("+group+")"
		}
		rows = append(rows, []string{vxDevice(d), "auto", name, group, vxDiskStatus(d)})
	}
	x.list(rows)
	return nil
}

func (x *vxCall) disks() ([]*v1.DiskInfo, error) {
	if x.has("g") {
		m, err := kit.Call(x.ctx, x.v.Client, x.v.Groups.Show, &v1.ShowDiskGroupRequest{Name: x.group()})
		return m.GetDisks(), err
	}
	m, err := kit.Call(x.ctx, x.v.Client, x.v.Disks.List, &v1.ListDisksRequest{})
	return m.GetDisks(), err
}

func (x *vxCall) describeDisk(all []*v1.DiskInfo, name string) error {
	i := slices.IndexFunc(all, func(d *v1.DiskInfo) bool { return d.GetName() == name || d.GetPath() == vxPath(name) })
	if i < 0 {
		return tool.NotListed("disk", name, "holdfast vxdisk list")
	}
	d := all[i]
	kit.Table(x.Out, []string{"Device:", vxDevice(d)}, []string{"type:", "auto"},
		[]string{"disk:", "name=" + d.GetName() + " id=" + d.GetId()}, []string{"group:", "name=" + d.GetGroup()},
		[]string{"flags:", vxDiskStatus(d)}, []string{"pubpaths:", "block=" + d.GetPath()},
		[]string{"iosize:", fmt.Sprintf("min=%d (bytes)", d.GetBlockSize())},
		[]string{"public:", "len=" + sectors(d.GetSize())})
	return nil
}

func vxevac() vxTool {
	return vxTool{Name: "vxevac", short: "Move all data off a disk", native: "disk evacuate",
		Forms: []vxForm{{"DISK [TARGET...]", vxInGroup(func(x *vxCall) error {
			to := "--to=" + strings.Join(x.operands[1:], ",")
			return x.native("disk evacuate --wait", []string{to}, x.qualified(x.operands[0]))
		})}}}
}
