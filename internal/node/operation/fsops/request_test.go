package fsops

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// make test-vm-gfs2 runs the commands themselves.
func TestFlagsOfGFS2(t *testing.T) {
	type request = v1.CreateFSRequest
	const disk = "/dev/disk/by-id/wwn-0x5000c500a1b2c3d4"
	for _, c := range []struct {
		q       *v1.CreateFSRequest
		refusal string
	}{
		{&request{Volume: "data/home", Type: "gfs2", Size: minSize}, ""},
		{&request{Volume: "/dev/holdfast/data/home", Type: "gfs2", Size: minSize}, ""},
		{&request{Volume: disk, Type: "gfs2", Journals: 4}, ""},
		{&request{Volume: disk, Type: "gfs2", Adopt: true}, ""},
		{&request{Volume: "data/home", Adopt: true}, ""},
		{&request{Volume: "data/home", Type: "ocfs2", Size: minSize}, "served or gfs2"},
		{&request{Volume: "data/home", Type: "gfs2"}, "--size must be"},
		{&request{Volume: "data/home", Type: "served", Size: minSize, Journals: 2}, "only for a new GFS2"},
		{&request{Volume: "data/home", Type: "gfs2", Adopt: true, Journals: 2}, "only for a new GFS2"},
		{&request{Volume: "data/home", Type: "gfs2", Size: minSize, Journals: 65}, "at most 64"},
		{&request{Volume: disk, Type: "served"}, "only --type gfs2"},
		{&request{Volume: disk, Type: "gfs2", Size: minSize}, "whole disk"},
		{&request{Volume: "/dev/../etc/passwd", Type: "gfs2"}, "no plain path"},
		{&request{Volume: "/srv/image", Type: "gfs2"}, "no plain path"},
	} {
		c.q.MountPoint = "/srv/home"
		err := (&creation{CreateFSRequest: c.q}).checkFlags()
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s as %s: got %v, want %q", c.q.Volume, c.q.Type, err, c.refusal)
		}
	}
}
