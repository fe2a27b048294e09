package storage

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// TestExcuse: the first monitor of a new engine finds a resource gone while vold is dead. That passes only if the
// resource's group has a disk group here.
func TestExcuse(t *testing.T) {
	r := newRig(t, "sessions")
	r.Options.Vold = host.VolumeDaemon{Process: func() int { return 0 }, Keeper: func() int { return 0 }}
	r.Reopen()
	a := map[string]string{"PathName": t.TempDir() + "/missing"}
	call := agent.Call{Type: "FileOnOff", Attributes: a, Entry: agent.Monitor}
	if res := r.Call(call); res.State != agenttest.Offline || res.Verdict != v1.Verdict_VERDICT_UNSPECIFIED {
		t.Errorf("without a disk group: %+v", res)
	}
	call.DiskGroups = []string{"data"}
	if res := r.Call(call); res.State != agenttest.Offline || res.Verdict != v1.Verdict_VERDICT_PASSING {
		t.Errorf("with a disk group: %+v", res)
	}
}
