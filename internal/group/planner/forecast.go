package planner

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// Forecast says how the nodes of a group's system list compare for it now, by
// the numbers that its failover policy goes by: best first, those that can't
// take it last. Of several instances each has a ranking of its own, one behind
// the other. It returns nil when there is no such group. Source is left to the caller.
func Forecast(s *statepb.State, env Env, group string) *v1.ForecastGroupResponse {
	if gr := look(s, env, group); gr != nil {
		return forecast(gr)
	}
	return nil
}

// Forecasts is Forecast of all groups, in the order of their names.
func Forecasts(s *statepb.State, env Env) (out []*v1.ForecastGroupResponse) {
	for _, gr := range model.LookAll(s, env).Groups {
		out = append(out, forecast(gr))
	}
	slices.SortFunc(out, func(a, b *v1.ForecastGroupResponse) int {
		return strings.Compare(a.GetGroup(), b.GetGroup())
	})
	return out
}

func forecast(gr *model.Group) *v1.ForecastGroupResponse {
	resp := &v1.ForecastGroupResponse{Group: gr.Config.GetName()}
	for _, w := range gr.Instances {
		r := placement.ByFailOver(w, w.SystemList(), "system list")
		resp.Policy = r.Policy
		resp.Nodes = append(resp.Nodes, ranked(w, r)...)
	}
	for _, n := range resp.Nodes {
		n.Load = gr.LoadInfo(n.GetNode())
		if a := gr.Ledger.Of(n.GetNode()); a != nil {
			n.ActiveGroups = uint32(a.Active())
		}
	}
	return resp
}

// ranked nodes of an instance.
func ranked(w *model.Instance, r model.Ranking) (out []*v1.RankedNode) {
	h := w.Home()
	var not []*v1.RankedNode
	for _, n := range r.Nodes {
		sp := w.Spot(n.Node)
		if sp == nil {
			continue
		}
		position := slices.Index(w.Config.GetSystemList(), n.Node) + 1
		one := &v1.RankedNode{Node: n.Node, Position: uint32(position), Current: sp == h, Score: float64(n.Score),
			Measure: n.Measure}
		if one.Measure == "" {
			one.Measure = fmt.Sprintf("place %d of its system list", position)
		}
		if no := placement.Reject(w, sp, false); no != nil {
			one.Rejected = no.Text()
			not = append(not, one)
			continue
		}
		one.Rank = uint32(len(out) + 1)
		out = append(out, one)
	}
	return slices.Concat(out, not)
}

// Loads says what each node has to give, and what of it is taken, as placement
// sees it: by node, dimensions sorted, limits last.
func Loads(s *statepb.State, env Env) map[string][]*v1.LoadInfo {
	p := model.LookAll(s, env)
	out := make(map[string][]*v1.LoadInfo, len(s.GetNodes()))
	for name := range s.GetNodes() {
		out[name] = p.LoadInfo(name)
	}
	return out
}
