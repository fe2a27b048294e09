package planner

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Rehearse says for each of some operations why the planner would refuse it; empty: it would not. Each names a group
// that exists, and a node. A group that an earlier one takes offline counts as offline for the later ones.
func Rehearse(s *statepb.State, env Env, ops []*v1.Operation) []string {
	groups := map[string]*group{}
	for _, gr := range lookAll(s, env).groups {
		groups[gr.g.GetName()] = gr
	}
	refusals := make([]string, len(ops))
	for i, op := range ops {
		refusals[i] = groups[op.GetGroup()].rehearse(op)
	}
	return refusals
}

func (gr *group) rehearse(op *v1.Operation) string {
	concerned := gr.concerned(op)
	if len(concerned) == 0 {
		return gr.notListed(op.GetNode())
	}
	w := concerned[0] // a node has one instance
	if why := gr.refuseWhileBusy(op, concerned); why != "" {
		return why
	}
	why := w.refuse(op)
	if why == "" && op.GetKind() == opOffline {
		w.order(w.spot(op.GetNode()), wantOffline, nil, nil)
	}
	return why
}
