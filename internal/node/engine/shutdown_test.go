package engine

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// n2 runs nothing. If it gave up, n1 could lose its lease in the middle of a stop.
func TestShutdownWaitsForOthersThatLeave(t *testing.T) {
	s := settledSolo(t).e.State()
	s.GroupStatus["web"].Nodes["n1"].Resources["r"].Activity = v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE
	if work := shutdownWork(s, "n2"); work != "" {
		t.Errorf("n1 stays, but n2 waits for it: %s", work)
	}
	s.NodeStatus["n1"].Phase = statepb.NodePhase_NODE_PHASE_LEAVING
	if work := shutdownWork(s, "n2"); work != "r stops on n1" {
		t.Errorf("n1 leaves too, and n2 waits for %q", work)
	}
}

func TestLeaveWaitsForEachWorkOfAnAgent(t *testing.T) {
	s := settledSolo(t).e.State()
	for number, name := range v1.ResourceActivity_name {
		activity := v1.ResourceActivity(number)
		works := activity > v1.ResourceActivity_RESOURCE_ACTIVITY_NONE && !strings.Contains(name, "WAITING")
		s.GroupStatus["web"].Nodes["n1"].Resources["r"].Activity = activity
		if work := leaveWork(s, "n1"); (work != "") != works {
			t.Errorf("%s counts as %q", name, work)
		}
	}
}
