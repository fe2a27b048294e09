package storage

import (
	"path/filepath"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// TestMountOfFormerDevice: a volume has got a new block device. The mount of the dead one is a fault, and is cleaned.
func TestMountOfFormerDevice(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r, link := newRig(t, "sessions"), filepath.Join(t.TempDir(), "volume")
	a := map[string]string{"MountPoint": t.TempDir(), "BlockDevice": link, "FSType": "ext4"}
	agenttest.Runs(t, "ln", "-s", agenttest.Disk(t), link)
	r.Do("Mount", agent.Online, a)
	agenttest.Runs(t, "ln", "-sf", agenttest.Disk(t), link)
	r.WantState("Mount", a, v1.ResourceState_RESOURCE_STATE_FAULTED)
	r.Do("Mount", agent.Clean, a)
	r.Do("Mount", agent.Online, a)
	r.WantState("Mount", a, agenttest.Online)
	r.Do("Mount", agent.Offline, a)
}
