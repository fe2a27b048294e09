package upgrade

import (
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// mostSteps is what a simulation of each release takes. In a larger cluster, later turns have only their own checks.
const mostSteps = 100

// Rehearsal simulates the turns of all nodes. Each node checks only its own, so it can't know that an earlier turn
// will bring it a group which can't leave again.
func (c Cluster) Rehearsal(turns []Machine) *v1.SimulateRequest {
	q, online := &v1.SimulateRequest{}, c.Note().Online
	for _, m := range turns {
		if m.IsArbiter() {
			continue
		}
		stop := &v1.SimulateStep_StopNode{StopNode: &v1.StopNodeName{Node: m.Name, Evacuate: true}}
		join := &v1.SimulateStep_JoinNode{JoinNode: m.Name}
		q.Steps = append(q.Steps, &v1.SimulateStep{Step: stop}, &v1.SimulateStep{Step: join})
		// An upgrade starts the node's instances of parallel groups again; see Missing.
		for _, group := range slices.Sorted(maps.Keys(online)) {
			if nodes := online[group]; len(nodes) > 1 && slices.Contains(nodes, m.Name) {
				start := &v1.SimulateStep_Online{Online: &v1.GroupOnNodeName{Group: group, Node: m.Name}}
				q.Steps = append(q.Steps, &v1.SimulateStep{Step: start})
			}
		}
	}
	q.Steps = q.Steps[:min(len(q.Steps), mostSteps)]
	return q
}

// Outages lists the groups that a rehearsal has left without a node (U1).
func Outages(rehearsal *v1.SimulateResponse) (why []string) {
	for _, step := range rehearsal.GetSteps() {
		for _, g := range step.GetMoves() {
			if g.GetBefore() != "" && g.GetAfter() == "" {
				why = append(why, fmt.Sprintf("group %s would stop when %s: %s", g.GetGroup(), step.GetStep(),
					g.GetReason()))
			}
		}
	}
	return why
}
