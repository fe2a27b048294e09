//go:build linux

package vold

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func newThinSite(t *testing.T, name, node string) (_ siteHost, disk string) {
	h := newHost(t)
	disk = filepath.Join(h.dir, "thin")
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{disk}, CreateSize: 2 << 40})
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: []string{disk}})
	return asSite(h, name, siteAddress(t, node)), disk
}

// strayBehind writes into a disk, at a distance from the first block that is filled with a byte.
func strayBehind(t *testing.T, disk string, filling byte, distance int64) {
	f, err := os.OpenFile(disk, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	marker, b := bytes.Repeat([]byte{filling}, 4096), make([]byte, 4096)
	at := int64(256 << 30) // behind the records and the log
	for ; err == nil && !bytes.Equal(b, marker); at += 4096 {
		if at, err = unix.Seek(int(f.Fd()), at, unix.SEEK_DATA); err == nil {
			_, err = f.ReadAt(b, at)
		}
	}
	if err == nil {
		_, err = f.WriteAt(marker, at+distance)
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestThinReplica would take hours if holes were read.
func TestThinReplica(t *testing.T) {
	east, _ := newThinSite(t, "east", "n8")
	west, westDisk := newThinSite(t, "west", "n9")
	token := do(west.host, west.sites.Invite, &v1.InviteSiteRequest{Group: "g", Site: west.identity}).Token
	do(east.host, east.sites.Pair, &v1.PairSiteRequest{Group: "g", Site: east.identity, Token: token})
	do(east.host, east.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 1 << 40})
	east.expect("v", "write -P 5 512G 64k", "write -P 6 900G 1M")
	do(east.host, east.replicas.Create, &v1.CreateReplicaRequest{
		Group: "g", Volumes: []string{"v"}, LogSize: 16 << 20,
		Secondaries: []*v1.NewSecondary{{Settings: &v1.ReplicaSettings{Synchronous: new("override")}}},
	})
	east.settles()
	east.expect("v", "discard 899G 2047M", "flush")
	east.settles()
	west.expect("v", "read -P 5 512G 64k", "read -P 0 900G 1M")
	west.until("the Secondary uses one piece", func() bool {
		q := &v1.ShowVolumeRequest{Volume: "g/v", Used: true}
		return do(west.host, west.volumes.Show, q).Volume.GetUsed() == 64<<10
	})

	strayBehind(t, westDisk, 5, 1<<30)
	do(east.host, east.replicas.Verify, &v1.VerifyReplicaRequest{Group: "g"})
	result := func() *v1.ReplicaVerification { return east.replica().Members[0].Verification }
	east.until("the verification has ended", func() bool { return result().GetState() != "running" })
	if v := result(); v.Different != 1<<20 || v.Done != 1<<40 {
		t.Errorf("with data in a hole of the Secondary: %v", v)
	}
}
