package sim

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// noteGuardStop remembers that guard is about to kill what runs of a group.
func (h *host) noteGuardStop(group string) {
	if h.alive(group) {
		h.stoppedByGuard[group] = true
	}
}

// checkChildren is N14. A parent that started now would write where its child's file system is missing.
func (h *host) checkChildren(x agent.Call) {
	guard := h.n.guard
	if x.Entry != agent.Online || guard == nil || !guard.LeaseHeld(h.n.local()) {
		return
	}
	s := h.n.engine.State()
	for _, d := range s.GetGroups()[x.Group].GetDependsOn() {
		wanted := s.GetGroupStatus()[d.GetGroup()].GetNodes()[h.n.name].GetWant() == v1.Want_WANT_ONLINE
		if d.GetRigidity() == v1.GroupDependency_SOFT && !wanted {
			continue // a soft parent goes on without a child that has left
		}
		where := d.GetLocation()
		local := where == v1.GroupDependency_LOCAL || where == v1.GroupDependency_LOCATION_UNSPECIFIED
		if local && d.GetCategory() != v1.GroupDependency_OFFLINE && h.stoppedByGuard[d.GetGroup()] {
			h.n.c.fail("N14", "%s of %s starts on %s, where guard has stopped its child %s",
				x.Resource, x.Group, h.n.name, d.GetGroup())
		}
	}
}
