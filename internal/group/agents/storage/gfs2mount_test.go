package storage

import (
	"errors"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// make test-vm-gfs2 runs the agent against kernels that have GFS2.
func TestGFS2MountRefusesWhatIsNotSafe(t *testing.T) {
	for _, c := range []struct{ device, options, refusal string }{
		{"/dev/holdfast/data/home", "noatime,acl,quota=on", ""},
		{"/dev/mapper/lun1", "nosuid", ""},
		{"/dev/mapper/lun1", "ro", "can't replay the journal"},
		{"/dev/holdfast/data", "", "neither a volume nor a disk"},
		{"/dev/holdfast/../sdb", "", "neither a volume nor a disk"},
		{"/srv/image", "", "neither a volume nor a disk"},
		{"/dev/sdb", "noatime,lockproto=lock_nolock", "lockproto=lock_nolock is not safe"},
		{"/dev/sdb", "localflocks", "localflocks is not safe"},
		{"/dev/sdb", "errors=withdraw", "errors=withdraw is not safe"},
	} {
		a := map[string]string{"MountPoint": "/srv/home", "BlockDevice": c.device, "MountOpt": c.options}
		err := errors.Join(checkGFS2Mount(a)...)
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s with %q: got %v, want %q", c.device, c.options, err, c.refusal)
		}
	}
}

func TestGFS2MountRefusesAnUnfitNode(t *testing.T) {
	r := agenttest.NewRig(t, "cgroups", Family)
	a := map[string]string{"MountPoint": t.TempDir(), "BlockDevice": "/dev/holdfast/data/home"}
	r.WantState(state.GFS2MountType, a, v1.ResourceState_RESOURCE_STATE_OFFLINE)
	r.Fails(state.GFS2MountType, agent.Online, a, "add --allow-restart")
	agenttest.WriteIn(t, a["MountPoint"], "letter", "")
	r.Fails(state.GFS2MountType, agent.Online, a, `would hide "letter"`)
	r.Do(state.GFS2MountType, agent.Clean, a)
	a["MountPoint"] += "/letter"
	r.Fails(state.GFS2MountType, agent.Online, a, "is no directory")
}
