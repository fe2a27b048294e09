//go:build linux && vm

package vold

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/fence"
	"github.com/holdfast-ha/holdfast/internal/dev/vmtest/scsi"
	"github.com/holdfast-ha/holdfast/internal/volume/multipath"
)

// TestVMPortals: a node reaches a reserved disk through two portals of one target, which prefers the first.
func TestVMPortals(t *testing.T) {
	store := scsi.Backstore(t, "rd_mcp", 1, "rd_pages=4096")
	target := scsi.Export(t, store, "portals")
	cable := scsi.NewCable(t)
	other := scsi.Login(t, target, 3)
	a, b := scsi.LoginAt(t, cable.Address, target, 4), scsi.LoginAt(t, scsi.SecondPortal(t, store, target), target, 4)
	m, all := nodes(t, "n1", "n2")
	n1, h := all["n1"], all["n2"]
	do(n1, n1.disks.Init, &v1.InitDiskRequest{Paths: []string{other}})
	n1.sees(other)
	h.sees(a, b)
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{other}})
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 2 << 20})
	n1.stopVold()
	m.members("n2")
	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	device := do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "data/web"}).Device
	writes := func(value byte) {
		_, failure := direct(device, true, value)
		if got, err := direct(device, false, 0); failure != nil || err != nil || got[0] != value {
			t.Errorf("write of %d: %v; read: %v, %.1x", value, failure, err, got)
		}
	}
	h.enables(a, multipath.Active)
	h.enables(b, multipath.Standby)
	disk, err := fence.OpenDisk(other)
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	h.until("both paths are registered", func() bool {
		k, err := disk.ReadKeys()
		return err == nil && len(k.Keys) == 2 && k.Keys[0] == k.Keys[1]
	})
	writes(1)

	cable.Lock() // the path hangs, and later delivers what it holds
	written := make(chan struct{})
	go func() { writes(2); close(written) }()
	h.pathBecomes(a, multipath.Failed)
	cable.Unlock()
	<-written
	h.enables(a, multipath.Active)

	scsi.State(t, a, "offline")
	writes(3)
	do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "data/web", Size: 3 << 20})
	if p := h.path(b); p.State != "active" || p.Writes == 0 || p.Access != "active/non-optimized" {
		t.Errorf("the second path: %v", p)
	}
	scsi.State(t, a, "running")
	h.enables(a, multipath.Active)
	writes(4)
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
}

// TestVMDeviceMapper: its multipath device is the disk, and the paths below are no copies of that.
func TestVMDeviceMapper(t *testing.T) {
	target := scsi.Export(t, scsi.Backstore(t, "rd_mcp", 2, "rd_pages=4096"), "mapped")
	a, b := scsi.Login(t, target, 5), scsi.Login(t, target, 6)
	mapped := scsi.Multipath(t, "lun", a, b)
	h := newHost(t)
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{mapped}})
	h.sees(a, b, mapped)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: []string{mapped}})
	if all := do(h, h.disks.List, &v1.ListDisksRequest{}).Disks; len(all) != 1 || all[0].Path != mapped {
		t.Errorf("disks: %v", all)
	}
	h.pathBecomes(b, multipath.Active)
	refuses(h, "use multipathd", h.paths().SetPath, &v1.SetPathRequest{Device: a, Disabled: true})
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "g"})
}
