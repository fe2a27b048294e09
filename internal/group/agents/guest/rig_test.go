package guest

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agents/external"
	"github.com/holdfast-ha/holdfast/internal/group/agents/process"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// families are the agents that these tests use.
var families = []host.Family{Family, process.Family, external.Family}

func newRig(t *testing.T, mode string) *agenttest.Rig {
	t.Helper()
	return agenttest.NewRig(t, mode, families...)
}
