package api

import (
	"fmt"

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

// lacksSuccessor: the state of the copies rules a failover out. Other causes have findings of their own.
func lacksSuccessor(g *v1.GroupInfo) bool {
	lead := g.GetLeadership()
	return lead != nil && lead.GetSuccessor() == "" && !lead.GetManual() && len(g.GetNodes()) > 1
}

// judgeLeaders finds databases that take no commits, or would not survive the loss of their leader.
func judgeLeaders(groups []*v1.GroupInfo) (found []finding) {
	for _, g := range groups {
		switch lead := g.GetLeadership(); {
		case lead == nil:
		case lead.GetCommitsWait():
			text := "commits of group " + g.GetName() + " wait for a follower"
			found = append(found, finding{failed: true, text: text})
		case lacksSuccessor(g):
			found = append(found, finding{text: "no copy can take group " + g.GetName() + " over"})
		}
	}
	return found
}

func leaderConditions(groups []*v1.GroupInfo) (out []*v1.Condition) {
	for _, g := range groups {
		lead := g.GetLeadership()
		warn := func(code, message string) {
			out = append(out, &v1.Condition{Code: code, Severity: v1.Severity_SEVERITY_WARNING, Node: g.GetNode(),
				Message: fmt.Sprintf("group %s: %s", g.GetName(), message)})
		}
		if lead.GetCommitsWait() {
			warn("commits-wait", "commits wait until a follower is back; to go on without one, set the attribute "+
				"Replication of its Leader to synchronous")
		}
		if lacksSuccessor(g) {
			warn("no-successor", lead.GetFailover())
		}
		if lead.GetHazard() != "" {
			warn("replication-hazard", lead.GetHazard())
		}
	}
	return out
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
