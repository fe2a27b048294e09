//go:build linux

package vold

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

// keep takes the snapshot v.kept as a backup does. Stored volumes have that comment.
func (s snapshotHost) keep() {
	q := snapshotOf("", "kept", "v")
	q.ReadOnly, q.Comment = true, "kept for the next backup (0123)"
	do(s.host, s.Create, q)
}

func TestKeptSnapshotGivesWayToCommands(t *testing.T) {
	h, s := newSnapshotHost(t, 1)
	s.keep()
	s.expect("v", "write -P 2 0 1M")
	shrink := &v1.ResizeVolumeRequest{Volume: "g/v", Size: 4 << 20}
	remove := &v1.DeleteVolumeRequest{Volume: "g/v"}

	t.Log("it stays if the command is refused, or does not need its end")
	refusedAlike(h, h.volumes.Resize, shrink, "--force")
	shrink.Force = true
	for _, volume := range []string{"v", "v.kept"} {
		c := s.open(volume)
		refusedAlike(h, h.volumes.Delete, remove, volume+" is in use")
		c.Close()
		s.unused(volume)
	}
	do(h, s.Create, snapshotOf("", "monday", "v"))
	refusedAlike(h, h.volumes.Resize, shrink, "has snapshots")
	refusedAlike(h, h.volumes.Delete, remove, "v.monday needs its source")
	do(h, s.Delete, deletion("v.monday"))
	do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g/v", Size: 9 << 20})
	s.expect("v.kept", "read -P 1 0 8M")

	t.Log("it goes with the command")
	rehearsed(h, h.volumes.Resize, shrink, "would shrink|v.kept would be deleted")
	s.keep()
	s.expect("v", "read -P 2 0 1M", "write -P 3 1M 1M")
	rehearsed(h, h.volumes.Delete, remove, "v.kept would be deleted")
	s.leaves(0)
	do(h, h.volumes.Undelete, &v1.UndeleteVolumeRequest{Volume: "g/v"})
	s.expect("v", "read -P 3 1M 1M", "read -P 1 2M 2M")
}

func TestKeptSnapshotGivesWayToEncryption(t *testing.T) {
	k := newKeyHost(t)
	k.source("v", 1)
	k.keep()
	if _, err := k.encrypt(false, nil); err != nil {
		t.Fatal(err)
	}
	k.expect("v", "read -P 1 0 8M")
	k.leaves(2)
}
