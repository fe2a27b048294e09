package planner

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// explainDecisions is how many of a group's decisions an explanation has.
const explainDecisions = 10

// explainWhatIfs is of how many nodes an explanation says what their loss would mean.
const explainWhatIfs = 3

// Explain says why a group is where it is, why not elsewhere, and what would
// happen if its node failed. It returns nil when there is no such group.
// Source is left to the caller.
func Explain(s *statepb.State, env Env, group string) *v1.ExplainGroupResponse {
	gr := look(s, env, group)
	if gr == nil {
		return nil
	}
	resp := &v1.ExplainGroupResponse{Group: group, Summary: groupSummary(gr)}
	all := s.GetDecisions()
	for i := len(all) - 1; i >= 0 && len(resp.Decisions) < explainDecisions; i-- {
		if all[i].GetGroup() == group {
			resp.Decisions = append(resp.Decisions, all[i])
		}
	}
	var homes []string
	for _, w := range gr.Instances {
		h := w.Home()
		for _, r := range reasons(w, resp.Decisions) {
			if !slices.Contains(resp.Reasons, r) {
				resp.Reasons = append(resp.Reasons, r)
			}
		}
		for _, sp := range w.Spots {
			if sp == h {
				continue
			}
			if why := whyNotThere(w, sp, h); why != "" {
				resp.NotThere = append(resp.NotThere, &v1.Rejection{Node: sp.Node, Reason: why})
			}
		}
		if h != nil && h.Member {
			homes = append(homes, h.Node)
		}
	}
	if why := takeover(gr); why != "" && len(homes) > 0 {
		resp.WhatIf = append(resp.WhatIf, why)
	}
	if len(homes) > 0 && !gr.Config.GetParallel() { // a parallel instance goes nowhere else
		for _, node := range homes[:min(len(homes), explainWhatIfs)] {
			resp.WhatIf = append(resp.WhatIf, whatIf(s, env, group, node))
		}
	}
	return resp
}

// takeover says what the group waits for when its node is lost, beyond time; empty: nothing.
func takeover(gr *model.Group) string {
	need := state.Requirement(gr.State.GetTypes(), gr.Config)
	if state.Suffices(need, statepb.Proof_PROOF_TIME) {
		return ""
	}
	why := "as its configuration says"
	if r := state.SharesData(gr.State.GetTypes(), gr.Config); r != nil &&
		gr.Config.GetTakeover() == v1.Takeover_TAKEOVER_UNSPECIFIED {
		why = fmt.Sprintf("since %s writes data that other nodes can reach, and a machine that was merely paused "+
			"could do so later", r.GetName())
	}
	return fmt.Sprintf("if its node is lost: %s starts elsewhere once that node is proven to be off (takeover: %s), %s",
		gr.Config.GetName(), model.TakeoverWord(need), why)
}

// whyNotThere is what keeps the instance from a node; empty: only what keeps it offline altogether.
func whyNotThere(w *model.Instance, sp, h *model.Spot) string {
	if no := placement.Reject(w, sp, false); no != nil {
		return no.Text()
	}
	if h == nil {
		return ""
	}
	if sp == goesHome(w, h) {
		if why := placement.KeptAway(w, h, sp); why != "" {
			return fmt.Sprintf("%s goes home to %s by itself once it can: %s", w.Config.GetName(), sp.Node, why)
		}
	}
	return fmt.Sprintf("%s could run %s: it is wanted online on %s", sp.Node, w.Config.GetName(), h.Node)
}

// look gathers what is known of a group, to be read only.
func look(s *statepb.State, env Env, name string) *model.Group {
	for _, gr := range model.LookAll(s, env).Groups {
		if gr.Config.GetName() == name {
			return gr
		}
	}
	return nil
}

// groupSummary is one sentence on where the group is.
func groupSummary(gr *model.Group) string {
	frozen := ""
	if gr.Frozen() != "" {
		frozen = "; it is frozen, so nothing is done with it"
	}
	if len(gr.Instances) == 1 {
		return summary(gr.Instances[0]) + frozen
	}
	var online, other []string
	for _, w := range gr.Instances {
		if h := w.Home(); h != nil && h.Member && w.Complete(h) {
			online = append(online, h.Node)
		} else if w.Home() != nil || orders.HasMember(w) {
			other = append(other, w.Title()+": "+summary(w))
		}
	}
	said := gr.Config.GetName() + " is online nowhere"
	if len(online) > 0 {
		said = gr.Config.GetName() + " is online on " + model.List(online)
	}
	if len(other) > 0 {
		said += "; " + atMost(other)
	}
	return said + frozen
}

// summary is one sentence on where the instance is.
func summary(w *model.Instance) string {
	g, h := w.Config.GetName(), w.Home()
	switch {
	case h != nil && (!h.Member || h.Fence != nil):
		return w.NotClear(h) + ", and " + g + " ran there"
	case h != nil && h.Takes(model.Send):
		return fmt.Sprintf("%s is migrating from %s to %s", g, h.Node, h.Migration().GetPeer())
	case h != nil && w.Complete(h):
		return g + " is online on " + h.Node
	case h != nil && leftAlone(w, h):
		return fmt.Sprintf("%s is not whole on %s%s", g, h.Node, missing(w, h))
	case h != nil:
		return g + " is being brought online on " + h.Node + missing(w, h)
	}
	for _, sp := range w.Spots {
		if sp.Member && len(sp.Online) > 0 {
			return fmt.Sprintf("%s running on %s, where %s is not wanted online", w.AreNames(sp.Online), sp.Node, g)
		}
	}
	for _, sp := range w.Spots {
		if w.Untold(sp) != "" {
			return fmt.Sprintf("nobody can tell whether %s runs on %s", g, sp.Node)
		}
	}
	if w.Book.IntentOnline {
		return g + " should be online, and is offline everywhere"
	}
	return g + " is offline"
}

// leftAlone: nothing is going to start what is missing there.
func leftAlone(w *model.Instance, h *model.Spot) bool {
	return w.Frozen() != "" || len(h.Waiting) > 0 || inMaintenance(w, h)
}

func missing(w *model.Instance, h *model.Spot) string {
	var at []int
	for i := range w.Resources {
		if w.Expected(h, i) && w.Status(h, i).GetState() != v1.ResourceState_RESOURCE_STATE_ONLINE {
			at = append(at, i)
		}
	}
	if len(at) == 0 {
		return ""
	}
	if leftAlone(w, h) {
		return ": " + w.AreNames(at) + " not online"
	}
	return ": " + w.AreNames(at) + " not online yet"
}

// reasons of the place that the instance has, or of its having none.
func reasons(w *model.Instance, latest []*v1.Decision) []string {
	h := w.Home()
	if h == nil {
		why := whyOffline(w.Config, w.Book)
		if !w.Env.Seeded && !w.Book.GetHeldOffline() { // no plan is made meanwhile, so the notebook is out of date
			why = notSeeded
		}
		if t := w.Title(); t != "" {
			why = t + ": " + why
		}
		return []string{why}
	}
	var out []string
	for _, why := range []string{hold(w), w.Book.Waiting} {
		if why != "" && !slices.Contains(out, why) {
			out = append(out, why)
		}
	}
	i := slices.IndexFunc(latest, func(d *v1.Decision) bool {
		return d.GetNode() == h.Node && strings.HasPrefix(d.GetAction(), "online "+w.Config.GetName()+" ")
	})
	if i >= 0 {
		out = append(out, latest[i].GetReasons()...)
	}
	return out
}

// whyOffline says why an instance of a group is online nowhere.
func whyOffline(g *v1.Group, b *statepb.Instance) string {
	group := g.GetName()
	switch {
	case b.GetWaiting() != "":
		return b.GetWaiting()
	case b.GetHeldOffline():
		return "an administrator took " + group + " offline"
	case len(g.GetAutoStartList()) == 0 && !b.GetIntentOnline():
		return group + " has no autoStartList: it waits for holdfast group online " + group
	case g.AutoStart != nil && !g.GetAutoStart() && !b.GetIntentOnline():
		return "autoStart of " + group + " is off: it waits for holdfast group online " + group
	case g.GetFrozen():
		return group + " is frozen"
	}
	return group + " waits for the planner's next decision"
}

func whatIf(s *statepb.State, env Env, group, node string) string {
	r := Simulate(s, env, &v1.SimulateRequest{Steps: []*v1.SimulateStep{
		{Step: &v1.SimulateStep_FailNodes{FailNodes: &v1.NodeNames{Nodes: []string{node}}}},
	}})
	for _, g := range r.GetGroups() {
		if g.GetGroup() != group {
			continue
		}
		if g.GetLoss() != "" {
			return fmt.Sprintf("if %s fails: %s goes to %s%s, and may lack %s",
				node, group, g.GetAfter(), orders.UnlessVetoed(s.GetGroups()[group]), g.GetLoss())
		}
		if g.GetAfter() != "" {
			text := fmt.Sprintf("if %s fails: %s goes to %s", node, group, g.GetAfter())
			text += orders.UnlessVetoed(s.GetGroups()[group])
			if lost := failsWith(s, node); lost != "" {
				text += "; but " + lost
			}
			return text
		}
		return fmt.Sprintf("if %s fails: %s stays offline: %s", node, group, g.GetReason())
	}
	return ""
}
