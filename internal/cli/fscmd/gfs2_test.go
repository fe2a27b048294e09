package fscmd

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A script may hand the disk to another cluster as soon as the unmount has succeeded.
func TestLostNodeMayStillMount(t *testing.T) {
	lost := &v1.ClusterFSMount{Node: "n2", State: "away", Session: 2}
	r := run{fs: &v1.ClusterFS{Volume: "/dev/sdb", Type: "gfs2"}}
	r.fs.Mounts = []*v1.ClusterFSMount{{Node: "n1", State: "offline"}, lost}
	if err := r.requireNoLostMount(nil); err == nil || !strings.Contains(err.Error(), "n2 is away") {
		t.Errorf("n2 is not fenced: %v", err)
	}
	if err := r.requireNoLostMount([]string{"n1"}); err != nil {
		t.Errorf("only n1 is meant: %v", err)
	}
	lost.Session = 0
	if err := r.requireNoLostMount(nil); err != nil {
		t.Errorf("n2 is fenced: %v", err)
	}
}

// make test-vm-gfs2 runs the commands themselves.
func TestFlagsOfGFS2(t *testing.T) {
	const disk = "/dev/disk/by-id/wwn-0x5000c500a1b2c3d4"
	for _, c := range []struct {
		creation
		refusal string
	}{
		{creation{volume: "data/home", fsType: "gfs2", size: minSize}, ""},
		{creation{volume: "/dev/holdfast/data/home", fsType: "gfs2", size: minSize}, ""},
		{creation{volume: disk, fsType: "gfs2", journals: 4}, ""},
		{creation{volume: disk, fsType: "gfs2", adopt: true}, ""},
		{creation{volume: "data/home", adopt: true}, ""},
		{creation{volume: "data/home", fsType: "ocfs2", size: minSize}, "served or gfs2"},
		{creation{volume: "data/home", fsType: "gfs2"}, "--size must be"},
		{creation{volume: "data/home", fsType: "served", size: minSize, journals: 2}, "only for a new GFS2"},
		{creation{volume: "data/home", fsType: "gfs2", adopt: true, journals: 2}, "only for a new GFS2"},
		{creation{volume: "data/home", fsType: "gfs2", size: minSize, journals: 65}, "at most 64"},
		{creation{volume: disk, fsType: "served"}, "only --type gfs2"},
		{creation{volume: disk, fsType: "gfs2", size: minSize}, "whole disk"},
		{creation{volume: "/dev/../etc/passwd", fsType: "gfs2"}, "no plain path"},
		{creation{volume: "/srv/image", fsType: "gfs2"}, "no plain path"},
	} {
		c.point = "/srv/home"
		err := c.checkFlags()
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s as %s: got %v, want %q", c.volume, c.fsType, err, c.refusal)
		}
	}
}
