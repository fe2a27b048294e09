package upgrade

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// mostSteps is what a simulation of each release takes. Turns beyond it are left out.
const mostSteps = 100

// Rehearsal asks the planner what would become of the groups if these nodes left and came back, one after the other.
// It has no steps if there is nothing to simulate.
func (c Cluster) Rehearsal(nodes ...string) *v1.SimulateRequest {
	q := &v1.SimulateRequest{}
	for _, node := range nodes {
		turn := c.turn(node)
		if len(q.Steps)+len(turn) > mostSteps {
			break
		}
		q.Steps = append(q.Steps, turn...)
	}
	return q
}

func (c Cluster) turn(node string) []*v1.SimulateStep {
	steps := []*v1.SimulateStep{
		{Step: &v1.SimulateStep_StopNode{StopNode: &v1.StopNodeName{Node: node, Evacuate: true}}},
		{Step: &v1.SimulateStep_JoinNode{JoinNode: node}},
	}
	// An upgrade starts the node's instances of parallel groups again; see Missing.
	online := c.Note().Online
	for _, group := range slices.Sorted(maps.Keys(online)) {
		if len(online[group]) > 1 && slices.Contains(online[group], node) {
			start := &v1.GroupOnNodeName{Group: group, Node: node, Propagate: true}
			steps = append(steps, &v1.SimulateStep{Step: &v1.SimulateStep_Online{Online: start}})
		}
	}
	return steps
}

// Outages lists the groups that a rehearsal has left without a node (U1), or in the end with fewer than before (U2).
func Outages(q *v1.SimulateRequest, rehearsal *v1.SimulateResponse) (why []string) {
	refusals := map[string]string{}
	for i, step := range rehearsal.GetSteps() {
		for _, g := range step.GetMoves() {
			if g.GetBefore() != "" && g.GetAfter() == "" {
				why = append(why, fmt.Sprintf("group %s would stop when %s: %s", g.GetGroup(), step.GetStep(),
					g.GetReason()))
			}
		}
		if i < len(q.GetSteps()) && step.GetNote() != "" {
			refusals[q.Steps[i].GetOnline().GetGroup()] = step.GetNote()
		}
	}
	for _, g := range rehearsal.GetGroups() {
		// Older releases give the nodes only as one text.
		if strings.Count(g.GetAfter(), ",") < strings.Count(g.GetBefore(), ",") {
			why = append(why, fmt.Sprintf("group %s would not start again everywhere: %s", g.GetGroup(),
				cmp.Or(refusals[g.GetGroup()], "it would run only on "+g.GetAfter())))
		}
	}
	return why
}
