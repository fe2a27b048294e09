package storage

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// What comes with the group's own disks is not missed on a standby. Everything else is.
func TestDrillKnowsWhatComesFirst(t *testing.T) {
	dir := t.TempDir()
	pending := []agent.Pending{
		{Name: "disks", Type: "DiskGroup"},
		{Name: "files", Type: "Mount", Attributes: map[string]string{"MountPoint": dir + "/db"}},
	}
	d := &host.Findings{Pending: pending}
	drillDevice(d, "/dev/holdfast/data/none")
	d.Executable("PathName", dir+"/db/bin/server")
	if len(d.Bad) > 0 {
		t.Errorf("it misses %q", d.Bad)
	}
	d.Executable("PathName", dir+"/db2/server")
	d.User("root")
	if len(d.Bad) != 1 || d.Account != "root has uid 0" {
		t.Errorf("it misses %q, and has the account %q", d.Bad, d.Account)
	}
}
