package engine

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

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
