package api

import (
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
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

// An upgrade waits for "healthy", which such a guest has been under earlier releases.
func TestWhatAGuestLeavesBehindIsOnlyAWarning(t *testing.T) {
	for name, c := range map[string]struct {
		monitor   string
		undrilled bool
		warnings  int
	}{
		"the drill knows":       {"", false, 1},
		"the monitor knows too": {state.WouldLose + "its TPM", false, 0},
		"the drill is outdated": {"", true, 0},
	} {
		s := clusterOf(2)
		s.Groups = map[string]*v1.Group{
			"box": {Name: "box", SystemList: []string{"n1", "n2"}, Resources: []*v1.Resource{{Name: "vm"}}},
		}
		standby := &v1.ResourceStatus{Undrilled: c.undrilled, Disks: map[string]string{state.LeftBehindKey: "its TPM"}}
		s.GroupStatus = map[string]*statepb.GroupStatus{"box": {Nodes: map[string]*statepb.GroupOnNode{
			"n1": {Want: v1.Want_WANT_ONLINE, Resources: map[string]*v1.ResourceStatus{"vm": {Warning: c.monitor}}},
			"n2": {Resources: map[string]*v1.ResourceStatus{"vm": standby}},
		}}}
		l := &look{State: s, local: &Local{}}
		found := l.found("standby-unready")
		ofMonitor := func(text string) bool { return strings.HasPrefix(text, "vm on n1") }
		warnings := slices.DeleteFunc(l.found("resource-warning"), ofMonitor)
		if len(found) > 0 || len(warnings) != c.warnings {
			t.Errorf("%s: findings %v, warnings %v", name, found, warnings)
		}
	}
}
