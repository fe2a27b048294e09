package placement

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// ByFailOver ranks nodes as the failover policy has it, of where it names the list.
func ByFailOver(w *model.Instance, nodes []string, of string) model.Ranking {
	r := tiers(w, nodes, of)
	switch w.Attr.Policy {
	case v1.FailOverPolicy_FAIL_OVER_POLICY_ROUND_ROBIN:
		byCount(w, &r)
	case v1.FailOverPolicy_FAIL_OVER_POLICY_LOAD:
		byRoom(w, &r, false)
	case v1.FailOverPolicy_FAIL_OVER_POLICY_BIGGEST_AVAILABLE:
		byRoom(w, &r, true)
	}
	return preferring(w, r.Sorted())
}

// Search ranks the nodes on which the instance may start by itself: at first those of its autoStartList, later all.
func Search(w *model.Instance) model.Ranking {
	if w.Book.GetIntentOnline() {
		return Together(w, ByFailOver(w, w.SystemList(), "system list"))
	}
	return Together(w, byAutoStart(w))
}

// byAutoStart ranks the nodes of the AutoStartList.
func byAutoStart(w *model.Instance) model.Ranking {
	nodes := w.AutoStartList()
	r := InOrder(w, nodes, "autoStartList")
	switch w.Attr.StartPolicy {
	case v1.AutoStartPolicy_AUTO_START_POLICY_PRIORITY:
		order := w.SystemList()
		slices.SortStableFunc(r.Nodes, func(a, b model.Ranked) int {
			return slices.Index(order, a.Node) - slices.Index(order, b.Node)
		})
		r.Best, r.Policy = first(w, "system list")+", of those on its autoStartList", "autoStartPolicy priority"
	case v1.AutoStartPolicy_AUTO_START_POLICY_LOAD:
		byRoom(w, &r, false)
		r.Policy = "autoStartPolicy load"
	}
	return preferring(w, r.Sorted())
}

func InOrder(w *model.Instance, nodes []string, of string) model.Ranking {
	r := model.Ranking{Best: first(w, of), Policy: "the order of its " + of}
	for _, n := range nodes {
		r.Nodes = append(r.Nodes, model.Ranked{Node: n})
	}
	return r
}

// first says what the first of the nodes of a list is that can run the instance.
func first(w *model.Instance, of string) string {
	if w.Config.GetHybrid() {
		return fmt.Sprintf("the first node of %s on its %s that can run it", w.Title(), of)
	}
	return fmt.Sprintf("the first node of its %s that can run it", of)
}

// tiers puts nodes of the zone, or with SITE_PREFERRED of the site, where it ran before the others.
func tiers(w *model.Instance, nodes []string, of string) model.Ranking {
	r := InOrder(w, nodes, of)
	near, where := near(w)
	if near == nil {
		return r
	}
	some, all := false, true
	for i := range r.Nodes {
		if near(r.Nodes[i].Node) {
			some = true
		} else {
			r.Nodes[i].Tier, all = 1, false
		}
	}
	if some && !all {
		r.Near = where + ", where it ran"
		r.Policy += ", " + r.Near + " first"
	}
	return r
}

// near tells nodes of the zone, or of the site, where the instance was last
// online. Nil: it makes no difference.
func near(w *model.Instance) (func(node string) bool, string) {
	from := w.Book.GetLastOnline()
	zones := w.Config.GetSystemZones()
	switch {
	case w.Config.GetHybrid() || from == "":
		return nil, ""
	case len(zones) > 0:
		return func(n string) bool { return zones[n] == zones[from] }, fmt.Sprintf("zone %d", zones[from])
	case w.Book.GetSite() != "" && (w.Attr.Policy == v1.FailOverPolicy_FAIL_OVER_POLICY_SITE_PREFERRED || staysNear(w)):
		site := w.Book.GetSite()
		return func(n string) bool { return w.State.GetNodes()[n].GetSite() == site }, "site " + site
	}
	return nil, ""
}

// byCount: fewest active groups.
func byCount(w *model.Instance, r *model.Ranking) {
	r.Policy = "failOverPolicy roundRobin"
	r.Best = "the node with the fewest active groups of those that can run it"
	for i := range r.Nodes {
		n := 0
		if a := w.Ledger.Of(r.Nodes[i].Node); a != nil {
			n = a.Active()
		}
		r.Nodes[i].Score, r.Nodes[i].Measure = -int64(n), human.Count(n, "active group")
	}
}

// byRoom: most capacity left, by what groups declare or by what is measured.
func byRoom(w *model.Instance, r *model.Ranking, measured bool) {
	var nodes []string
	for _, n := range r.Nodes {
		nodes = append(nodes, n.Node)
	}
	scale := w.Ledger.Scale(w, nodes)
	r.Policy = "failOverPolicy load"
	r.Best = "the node with the most capacity left of those that can run it"
	if measured {
		scale.Measured, scale.Weights = true, w.State.GetCluster().GetMeterWeight()
		r.Policy = "failOverPolicy biggestAvailable"
		r.Best = "the node with the most capacity available of those that can run it"
	}
	for i := range r.Nodes {
		r.Nodes[i].Score, r.Nodes[i].Measure = scale.Score(r.Nodes[i].Node)
	}
}

// preferring puts the nodes first on which the group of prefersNodeOf is, or is on its way.
func preferring(w *model.Instance, r model.Ranking) model.Ranking {
	if w.Preferred == nil {
		return r
	}
	var with, others []model.Ranked
	for _, n := range r.Nodes {
		if p := w.Preferred.At(n.Node); p != nil && p.Stays(p.Home()) && p.Home().Node == n.Node {
			n.Best = fmt.Sprintf("the node of %s, which %s prefers", w.Preferred.Config.GetName(), w.Config.GetName())
			with = append(with, n)
		} else {
			others = append(others, n)
		}
	}
	r.Nodes = append(with, others...)
	return r
}
