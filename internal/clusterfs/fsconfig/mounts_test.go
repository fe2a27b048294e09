package fsconfig

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A script may hand the disk to another cluster as soon as the unmount has succeeded.
func TestLostNodeMayStillMount(t *testing.T) {
	lost := &v1.ClusterFSMount{Node: "n2", State: "away", Session: 2}
	fs := &v1.ClusterFS{Volume: "/dev/sdb", Type: "gfs2"}
	fs.Mounts = []*v1.ClusterFSMount{{Node: "n1", State: "offline"}, lost}
	if err := RequireNoLostMount(fs, nil); err == nil || !strings.Contains(err.Error(), "n2 is away") {
		t.Errorf("n2 is not fenced: %v", err)
	}
	if err := RequireNoLostMount(fs, []string{"n1"}); err != nil {
		t.Errorf("only n1 is meant: %v", err)
	}
	lost.Session = 0
	if err := RequireNoLostMount(fs, nil); err != nil {
		t.Errorf("n2 is fenced: %v", err)
	}
}
