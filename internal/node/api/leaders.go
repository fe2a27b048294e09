package api

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// leadership of a group, as the planner judges it; nil: no copy of it leads.
func (l *look) leadership(g *v1.Group) *v1.Leadership {
	if l.leaderships == nil {
		l.leaderships = planner.Leaderships(l.State, planner.Env{ClockMs: l.clockMs()})
	}
	return l.leaderships[g.GetName()]
}

// unknownReplication refuses promises that a member would not keep.
func (l *look) unknownReplication(cfg *v1.Configuration) (faults []config.Fault) {
	for _, g := range cfg.GetGroups() {
		e := state.ElectionOf(g)
		if e != nil && (e.Replication != 0 || e.HasLossLimit) && l.GetProtocol() < state.LeadProtocol {
			faults = append(faults, config.Fault{Path: "group " + g.GetName(),
				Problem: "a member runs an older release without Replication and LossLimit",
				Fix:     "upgrade all nodes; holdfast cluster security shows their versions"})
		}
	}
	return faults
}
