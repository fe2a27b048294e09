package planner

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
	"github.com/holdfast-ha/holdfast/internal/group/planner/refusal"
)

// Rehearse says for each of some operations why the planner would refuse it; empty: it would not. Each names a group
// that exists, and a node. A group that an earlier one takes offline counts as offline for the later ones.
func Rehearse(s *statepb.State, env Env, ops []*v1.Operation) []string {
	groups := map[string]*model.Group{}
	for _, gr := range model.LookAll(s, env).Groups {
		gr.Rehearsing = true
		groups[gr.Config.GetName()] = gr
	}
	refusals := make([]string, len(ops))
	for i, op := range ops {
		refusals[i] = rehearse(groups[op.GetGroup()], op)
	}
	return refusals
}

func rehearse(gr *model.Group, op *v1.Operation) string {
	if why := gr.Frozen(); why != "" {
		return why
	}
	concerned := concerned(gr, op)
	if len(concerned) == 0 {
		return placement.NotListed(gr, op.GetNode())
	}
	w := concerned[0] // a node has one instance
	if why := refusal.WhileBusy(gr, op, concerned); why != "" {
		return why
	}
	why := refusal.Of(w, op)
	if why == "" && op.GetKind() == model.OpOffline {
		orders.Order(w, w.Spot(op.GetNode()), model.WantOffline, nil, nil)
	}
	return why
}
