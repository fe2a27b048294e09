package fscmd

import (
	"strings"
	"testing"
)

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
