package catalog

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
)

func newRig(t *testing.T, mode string) *agenttest.Rig {
	t.Helper()
	return agenttest.NewRig(t, mode, Families...)
}

func inBothModes(t *testing.T, test func(*testing.T, *agenttest.Rig)) {
	agenttest.InBothModes(t, test, Families...)
}
