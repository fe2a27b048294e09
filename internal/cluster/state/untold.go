package state

import (
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Untold says that a node can't tell whether a group runs there, since a monitor fails, and what ends the wait for
// that; empty: it can, or has yet to look.
func Untold(g *v1.Group, on *pb.GroupOnNode, node string) string {
	for _, r := range g.GetResources() {
		// The planner asks about every place of a cluster. Most are at rest, so their states are known (S9).
		if on.GetAtRest() && !r.GetMonitorOnly() {
			continue
		}
		st := on.GetResources()[r.GetName()]
		if !Enabled(r) || st.GetState() != v1.ResourceState_RESOURCE_STATE_UNKNOWN || !quiet(st) ||
			st.GetUnableToOffline() || st.GetMessage() == "" ||
			st.GetAdminWait() != v1.AdminWait_ADMIN_WAIT_UNSPECIFIED {
			continue
		}
		why := fmt.Sprintf("%s can't tell whether %s runs there (%s): correct that", node, r.GetName(), st.GetMessage())
		if !on.GetVouched() {
			why += fmt.Sprintf(", or if you are sure that nothing of %s runs there: "+
				"holdfast group autoenable %s --node %s", g.GetName(), g.GetName(), node)
		}
		return why
	}
	return ""
}
