package systemd

import (
	"path/filepath"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
)

func TestDrillOfUnits(t *testing.T) {
	none := filepath.Join(t.TempDir(), "none")
	h := newSystemdRig(t, newFakeSystemd(t, map[string]*fakeUnit{
		"web.service": {program: agenttest.Script(t)}, "own.service": {restart: "always"},
		"bare.service": {program: none},
	})).Host
	type attributes = map[string]string
	agenttest.WantDrills(t, h, map[string]agenttest.DrillCase{
		"a unit": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "web"}, Bad: ""},
		"no unit": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "none"},
			Bad: "there is no unit none.service"},
		"a unit that restarts": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "own"}, Bad: "has Restart=always"},
		"no ExecStart": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "bare"},
			Bad: "ExecStart: there is no " + none},
	})
}
