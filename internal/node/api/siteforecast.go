package api

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/health"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

// This file predicts the loss of a site. That word names a cluster, or a zone with some of this cluster's nodes.

func (l *look) isCluster(site string) bool {
	return site == l.GetCluster().GetName() || l.GetSites().GetPeers()[site] != nil
}

// siteNames are all that can fail.
func (l *look) siteNames() []string {
	names := append(state.SortedKeys(l.GetSites().GetPeers()), l.GetCluster().GetName())
	names = append(names, health.LayoutOf(l.State).Zones()...)
	slices.Sort(names)
	return slices.Compact(names)
}

func (l *look) checkSite(site string) error {
	if names := l.siteNames(); !slices.Contains(names, site) {
		return fail(CodeNotFound, "", "there is no site %q; the sites are %s", site, strings.Join(names, ", "))
	}
	return nil
}

// withNodesOfSites adds the failure of a zone's members and points to each step in which that zone fails.
func (l *look) withNodesOfSites(steps []*v1.SimulateStep) (all []*v1.SimulateStep) {
	layout := health.LayoutOf(l.State)
	for _, st := range steps {
		layout = rezoned(layout, st.GetApply().GetDocuments())
		site, lost := st.GetFailSite(), &v1.NodeNames{}
		if site != "" {
			gone := l.goneAfter(all)
			isAway := func(n string) bool { return state.MemberOf(l.State, n) == nil || slices.Contains(gone, n) }
			lost.Nodes, lost.Points = slices.DeleteFunc(layout.Nodes.In(site), isAway), layout.Points.In(site)
		}
		isEmpty := len(lost.Nodes)+len(lost.Points) == 0
		if isEmpty || l.isCluster(site) {
			all = append(all, st)
		}
		if !isEmpty {
			all = append(all, &v1.SimulateStep{Step: &v1.SimulateStep_FailNodes{FailNodes: lost}})
		}
	}
	return all
}

// forecastSites adds what the lost clusters of some steps mean for global groups.
func (l *look) forecastSites(resp *v1.SimulateResponse, steps []*v1.SimulateStep) {
	var lost, stopped []string
	for _, st := range steps {
		if site := st.GetFailSite(); l.isCluster(site) && !slices.Contains(lost, site) {
			lost = append(lost, site)
		}
	}
	if len(lost) == 0 {
		return
	}
	resp.SiteLosses = sites.Losses(l.State, lost...)
	globals := planner.Globals(l.State, planner.Env{Seeded: true})
	for _, loss := range resp.SiteLosses {
		if loss.GetStops() && !slices.Contains(stopped, loss.GetGroup()) {
			stopped = append(stopped, loss.GetGroup())
		}
		heir := loss.GetTakenOverBy()
		if heir != "" {
			noteTakeover(resp, loss.GetGroup(), heir)
		}
		if heir == l.GetCluster().GetName() {
			noteDisplaced(resp, loss.GetGroup(), globals[loss.GetGroup()].Displaces)
		}
	}
	if len(stopped) > 0 {
		planner.Remark(resp, "; ", "no other site starts "+human.ShortList(stopped, mostNamed)+" by itself")
	}
}

// noteTakeover corrects the planner, which knows no takeover between sites.
func noteTakeover(resp *v1.SimulateResponse, group, heir string) {
	planner.Remark(resp, "; ", fmt.Sprintf("site %s takes %s over", heir, group))
	for _, g := range resp.GetGroups() {
		if g.GetGroup() == group && g.GetAfter() == "" {
			g.Reason = "site " + heir + " takes it over by itself"
		}
	}
}

// noteDisplaced corrects it for the groups of this cluster that give way to one that it takes over.
func noteDisplaced(resp *v1.SimulateResponse, group string, displaced []string) {
	for _, name := range displaced {
		planner.Remark(resp, ", and ", name+" must give way to it")
		for _, g := range resp.GetGroups() {
			if g.GetGroup() == name {
				g.Reason = "it must give way to " + group + ", and goes offline unless another node can take it"
			}
		}
	}
}

// explainSitesOfGroup adds what the loss of each of its sites would mean.
func (l *look) explainSitesOfGroup(resp *v1.ExplainGroupResponse) {
	for _, site := range l.GetGroups()[resp.GetGroup()].GetClusterList() {
		for _, loss := range sites.Losses(l.State, site) {
			if loss.GetGroup() != resp.GetGroup() {
				continue
			}
			line := fmt.Sprintf("if site %s is lost: %s", site, loss.GetOutcome())
			if loss.GetStops() && len(loss.GetReplicas()) > 0 {
				line += "; holdfast simulate --fail-site " + site + " says what that loses"
			}
			resp.WhatIf = append(resp.WhatIf, line)
		}
	}
}
