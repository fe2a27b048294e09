package vxvm

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func vxdg() vxTool {
	plain := func(command string) func(*vxCall) error {
		return func(x *vxCall) error {
			if err := x.onlyExpand(); err != nil {
				return err
			}
			return x.native(command, x.flagIf("o", "--expand"), x.operands...)
		}
	}
	return vxTool{Name: "vxdg", short: "Manage disk groups", native: "dg", options: "sqCto:",
		Forms: []vxForm{
			{"[-qs] list", (*vxCall).listGroups},
			{"[-q] free", (*vxCall).listFree},
			{"[-s] init GROUP NAME=PATH...", func(x *vxCall) error {
				return x.native("dg create --init", x.flagIf("s", "--shared"), x.operands...)
			}},
			{"[-Cst] import GROUP", func(x *vxCall) error {
				_, err := kit.Call(x.ctx, x.v.Client, x.v.Groups.Import, &v1.ImportDiskGroupRequest{
					Group: x.operands[0], Shared: x.has("s"), ClearLock: x.has("C"), Temporary: x.has("t")})
				return err
			}},
			{"[-s] deport GROUP", plain("dg deport")},
			{"adddisk NAME=PATH...", vxInGroup(func(x *vxCall) error {
				return x.native("dg add-disk --init", nil, append([]string{x.group()}, x.operands...)...)
			})},
			{"rmdisk DISK...", vxInGroup(vxEach(func(x *vxCall, disk string) error {
				return x.native("dg remove-disk", nil, x.group(), disk)
			}))},
			{"[-o expand] listmove SOURCE TARGET OBJECT...", (*vxCall).listMove},
			{"[-o expand] move SOURCE TARGET OBJECT...", plain("dg move")},
			{"[-o expand] split SOURCE TARGET OBJECT...", plain("dg split")},
			{"join SOURCE TARGET", plain("dg join")},
			{"recover GROUP", plain("dg recover")},
			{"upgrade GROUP", plain("dg upgrade")},
		},
		instead: map[string]string{
			"destroy": "holdfast dg destroy destroys a disk group",
			"list":    "holdfast dg show describes one disk group",
		}}
}

func (x *vxCall) onlyExpand() error {
	if x.has("o") && x.options["o"] != "expand" {
		return kit.Usage("-o %s is not supported; holdfast dg move --help shows what is", x.options["o"])
	}
	return nil
}

func (x *vxCall) listGroups() error {
	shared, err := kit.Call(x.ctx, x.v.Client, x.v.Groups.ShowCluster, &v1.ShowVolumeClusterRequest{})
	if err != nil {
		return err
	}
	local, err := kit.Call(x.ctx, x.v.Client, x.v.Groups.List, &v1.ListDiskGroupsRequest{})
	if err != nil {
		return err
	}
	rows := [][]string{{"NAME", "STATE", "ID"}}
	for _, g := range shared.GetGroups() {
		if g.GetMaster() != "" {
			rows = append(rows, []string{g.GetName(), "enabled,shared", g.GetId()})
		}
	}
	for _, g := range local.GetGroups() {
		if !x.has("s") && g.GetImported() && !g.GetShared() {
			rows = append(rows, []string{g.GetName(), "enabled", g.GetId()})
		}
	}
	x.list(rows)
	return nil
}

func (x *vxCall) listFree() error {
	groups, err := x.showGroups()
	if err != nil {
		return err
	}
	rows := [][]string{{"GROUP", "DISK", "DEVICE", "TAG", "OFFSET", "LENGTH", "FLAGS"}}
	for _, g := range groups {
		for _, m := range g.GetMaps() {
			device := vxDevice(vxDisk(g, m.GetDisk()))
			for _, u := range m.GetUses() {
				if u.GetVolume() == "" && device != "" {
					rows = append(rows, []string{g.GetGroup().GetName(), m.GetDisk(), device, device,
						sectors(u.GetOffset() - m.Uses[0].GetOffset()), sectors(u.GetLength()), ""})
				}
			}
		}
	}
	if x.has("g") {
		for i := range rows {
			rows[i] = rows[i][1:]
		}
	}
	x.list(rows)
	return nil
}

func (x *vxCall) listMove() error {
	if err := x.onlyExpand(); err != nil {
		return err
	}
	delete(x.options, "g")
	imported, err := x.groupNames()
	if err != nil {
		return err
	}
	kind := v1.TransferKind_TRANSFER_KIND_SPLIT
	if slices.Contains(imported, x.operands[1]) {
		kind = v1.TransferKind_TRANSFER_KIND_MOVE
	}
	m, err := kit.Call(x.ctx, x.v.Client, x.v.Moves.Transfer, &v1.TransferRequest{Kind: kind,
		Group: x.operands[0], Target: x.operands[1], Objects: x.operands[2:], Expand: x.has("o"), DryRun: true})
	if err == nil {
		fmt.Fprintln(x.Out, strings.Join(slices.Concat(m.GetDisks(), m.GetVolumes(), m.GetVolumeSets()), " "))
	}
	return err
}
