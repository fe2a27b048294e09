package agents

import (
	"path/filepath"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// TestMountOfFormerDevice: a volume has got a new block device. The mount of the dead one is a fault, and is cleaned.
func TestMountOfFormerDevice(t *testing.T) {
	if !withMounts(t) {
		return
	}
	r, link := newRig(t, "sessions"), filepath.Join(t.TempDir(), "volume")
	a := map[string]string{"MountPoint": t.TempDir(), "BlockDevice": link, "FSType": "ext4"}
	runs(t, "ln", "-s", disk(t), link)
	r.do("Mount", agent.Online, a)
	runs(t, "ln", "-sf", disk(t), link)
	r.wantState("Mount", a, v1.ResourceState_RESOURCE_STATE_FAULTED)
	r.do("Mount", agent.Clean, a)
	r.do("Mount", agent.Online, a)
	r.wantState("Mount", a, isOnline)
	r.do("Mount", agent.Offline, a)
}
