package health

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

func (j *judge) sites() {
	for _, site := range j.Sites {
		if !site.GetConnected() {
			j.add(siteSilent, args{"name": site.GetName()})
		}
	}
	for _, g := range j.GlobalGroups {
		j.global(g)
	}
	for _, run := range j.GetSites().GetPlans() { // one that waits may have stopped a whole service
		if run.GetState() == apiview.PlanWaiting || run.GetState() == apiview.PlanFailed {
			j.add(planWaits, args{"name": run.GetName(), "number": int(run.GetNumber())})
		}
	}
}

func (j *judge) global(g *v1.GlobalGroup) {
	group := g.GetName()
	var active, silent []string
	for _, at := range g.GetSites() {
		switch {
		case !at.GetCurrent():
			silent = append(silent, at.GetSite())
		case at.GetRemnant():
			j.add(remnant, args{"group": group, "name": at.GetSite()})
		case at.GetActive():
			active = append(active, at.GetSite())
		}
	}
	taker := state.ProvisionalSite(j.State, group)
	if state.IsProvisional(j.State, group) {
		taker = j.GetCluster().GetName()
	}
	permit := state.PermitOf(j.State, j.GetGroups()[group])
	switch lacksTicket := permit.Lacks != "" && !permit.Gone; {
	case taker != "" && lacksTicket && len(active) < 2:
		j.add(noTicket, args{"group": group, "why": permit.Lacks})
	case taker != "":
		a := args{"group": group, "name": taker, "holder": g.GetHolder(), "hint": state.ElectHint(group)}
		if c := j.add(provisional, a); len(active) > 1 {
			c.level = fails
		}
	case len(active) > 1:
		j.add(atTwoSites, args{"group": group, "sites": active})
	case state.MoveOf(j.State, group) != nil:
		j.add(changesSite, args{"group": group, "name": state.MoveOf(j.State, group).GetSite()})
	case state.WhyNoRole(j.State, group) != "":
		j.add(noRole, args{"group": group, "why": state.WhyNoRole(j.State, group)})
	case permit.Awaited && g.GetHolder() == "":
		j.add(atNoSite, args{"group": group})
	case lacksTicket:
		j.add(noTicket, args{"group": group, "why": permit.Lacks})
	default:
		if len(active) == 0 && state.AwaitsStart(j.State, group) {
			j.add(ticketUnused, args{"group": group, "silent": silent})
		} else if len(silent) == 0 && g.GetHolder() != "" && !state.HoldsTicket(j.State, group) {
			j.atHolder(g, len(active) > 0)
		}
		j.otherSites(g, len(active) > 0)
	}
}

// atHolder judges a group whose ticket another site has.
func (j *judge) atHolder(g *v1.GlobalGroup, isActive bool) {
	a := args{"group": g.GetName(), "name": g.GetHolder()}
	switch news := j.GetSites().GetPeers()[g.GetHolder()].GetNews().GetGroups()[g.GetName()]; {
	case !isActive && news.GetShouldRun():
		j.add(runsNowhere, a)
	case !isActive:
		j.add(downElsewhere, a)
	case news.GetShouldRun() && len(news.GetNodes()) == 0:
		j.add(partlyElsewhere, a)
	}
}

func (j *judge) otherSites(g *v1.GlobalGroup, runs bool) {
	for _, at := range g.GetSites() {
		add := func(k *kind, why string) { j.add(k, args{"group": g.GetName(), "name": at.GetSite(), "why": why}) }
		switch {
		case !at.GetCurrent() && !j.GetSites().GetPeers()[at.GetSite()].GetConnected(): // which is told once
		case at.GetUnready() != "":
			add(siteUnready, at.GetUnready())
		case at.GetNoTakeover() != "" && runs:
			add(noTakeover, at.GetNoTakeover())
		}
		if at.GetFailedDrill() != "" && at.GetSite() != g.GetHolder() {
			add(siteDrillFailed, at.GetFailedDrill())
		}
	}
}
