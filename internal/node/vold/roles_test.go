//go:build linux

package vold

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// replicate g/v of one site to another.
func replicate(from, to siteHost) {
	if os.Geteuid() != 0 {
		from.t.Skip("block devices need root")
	}
	token := do(to.host, to.sites.Invite, &v1.InviteSiteRequest{Group: "g", Site: to.identity}).Token
	do(from.host, from.sites.Pair, &v1.PairSiteRequest{Group: "g", Site: from.identity, Token: token})
	do(from.host, from.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 16 << 20})
	do(from.host, from.replicas.Create, &v1.CreateReplicaRequest{
		Group: "g", Volumes: []string{"v"}, LogSize: 8 << 20,
		Secondaries: []*v1.NewSecondary{{Settings: &v1.ReplicaSettings{Synchronous: new("override")}}},
	})
	from.settles()
}

func (h *host) readOnly(device string) bool { return h.tool("blockdev", "--getro", device) == "1" }

// TestDevicesFollowTheRole: nothing in the kernel's cache is lost or outdated when the role moves.
func TestDevicesFollowTheRole(t *testing.T) {
	east, west := newSiteHost(t, "east", "n8"), newSiteHost(t, "west", "n9")
	replicate(east, west)
	attach, migrate := &v1.AttachVolumeRequest{Volume: "g/v"}, &v1.MigrateReplicaRequest{Group: "g", Site: "west"}
	there := do(west.host, west.volumes.Attach, attach).Device
	if !west.readOnly(there) {
		t.Error("a Secondary's device is writable")
	}
	reader, err := os.Open(there) // it keeps the cache
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	read := func() []byte {
		b := make([]byte, 8192)
		_, _ = reader.ReadAt(b, 0)
		return b
	}
	read()

	f := east.format("ext4", false)
	refuses(west.host, "mounted on "+f.dir, west.replicas.Migrate, migrate)
	f.unmount()
	writer, err := os.OpenFile(f.device, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	keeper, err := os.Open(f.device) // the last close would write the cache
	if err != nil {
		t.Fatal(err)
	}
	defer keeper.Close()
	_, _ = writer.WriteAt(keptFile[:8192], 0)
	refuses(west.host, "through the page cache", west.replicas.Migrate, migrate)
	writer.Close()
	do(east.host, east.replicas.Migrate, migrate)
	if !bytes.Equal(read(), keptFile[:8192]) {
		t.Error("UNSAFE: the new Primary does not show the last write")
	}
	if !east.readOnly(f.device) || west.readOnly(there) {
		t.Errorf("read-only: the old Primary %t, the new one %t", east.readOnly(f.device), west.readOnly(there))
	}
	keeper.Close()
	do(east.host, east.volumes.Detach, &v1.DetachVolumeRequest{Volume: "g/v"})
	do(east.host, east.volumes.Attach, attach)
	do(west.host, west.replicas.Delete, &v1.DeleteReplicaRequest{Group: "g"})
	east.until("a volume without a replica is writable", func() bool { return !east.readOnly(f.device) })
}

// TestMigrateUnderAnotherNode: the mount is not on the master.
func TestMigrateUnderAnotherNode(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	east, west := asSite(all["n1"], "east", siteAddress(t, "n8")), newSiteHost(t, "west", "n9")
	disks := []string{filepath.Join(east.dir, "disk")}
	do(east.host, east.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Shared: true, Disks: disks})
	replicate(east, west)
	f, migrate := all["n2"].format("ext4", true), &v1.MigrateReplicaRequest{Group: "g"}
	refuses(west.host, "on node n2: volume g/v is mounted on "+f.dir, west.replicas.Migrate, migrate)
	f.unmount()
	do(west.host, west.replicas.Migrate, migrate)
	if !f.readOnly(f.device) {
		t.Error("a Secondary's device is writable")
	}
	west.settles()
	do(east.host, east.replicas.Migrate, migrate)
	f.mount()
	f.tool("touch", f.dir+"/file")
	f.unmount()
}

// TestRoleStaysUnderMounts: no command moves the role while either site has a file system in memory.
func TestRoleStaysUnderMounts(t *testing.T) {
	east, west := newSiteHost(t, "east", "n8"), newSiteHost(t, "west", "n9")
	replicate(east, west)
	f, migrate := east.format("ext4", false), &v1.MigrateReplicaRequest{Group: "g", Site: "west"}
	warns := func(of string) {
		t.Helper()
		q := &v1.TakeoverReplicaRequest{Group: "g", Force: true, DryRun: true}
		if notes := do(west.host, west.replicas.Takeover, q).Notes; !strings.Contains(fmt.Sprint(notes), of) {
			t.Errorf("a takeover does not name %s: %q", of, notes)
		}
	}
	warns(f.dir)
	for _, dry := range []bool{true, false} {
		repair := &v1.RepairReplicaRequest{Group: "g", Volumes: []string{"v"}, Force: true, DryRun: dry}
		refuses(east.host, "mounted on "+f.dir, east.replicas.Repair, repair)
	}
	f.unmount()
	east.settles()

	there := do(west.host, west.volumes.Attach, &v1.AttachVolumeRequest{Volume: "g/v"}).Device
	reader := formatted{west.host, there, filepath.Join(west.dir, "reader")}
	west.tool("mount", "--mkdir", "-o", "ro,noload", there, reader.dir)
	t.Cleanup(func() { _ = unix.Unmount(reader.dir, 0) })
	refuses(east.host, "mounted on "+reader.dir, east.replicas.Migrate, migrate)
	warns(reader.dir)
	reader.unmount()
	do(east.host, east.replicas.Migrate, migrate)
}
