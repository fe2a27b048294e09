package api

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestStateVolumeNeedsOneRelease(t *testing.T) {
	without := &v1.Configuration{Groups: []*v1.Group{lone("a", "VirtualMachine", "Firmware", "uefi")}}
	with := &v1.Configuration{Groups: []*v1.Group{lone("a", "VirtualMachine", "StateVolume", "data/a.nvram")}}
	for name, c := range map[string]struct {
		old, cfg *v1.Configuration
		other    string
		faults   int
	}{
		"during an upgrade":   {without, with, "1.0", 1},
		"after it":            {without, with, "1.1", 0},
		"as it was":           {with, with, "1.2", 0},
		"a guest without one": {nil, without, "1.0", 0},
	} {
		standings := map[string]*statepb.Standing{"n1": {Version: "1.1"}, "n2": {Version: c.other}}
		l := &look{State: &statepb.State{Protocol: 3, Standings: standings}}
		if faults := l.unknownGuestState(c.old, c.cfg); len(faults) != c.faults {
			t.Errorf("%s: %v", name, faults)
		}
	}
}
