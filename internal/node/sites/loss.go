package sites

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// Losses predicts what the loss of some sites at once means for each global group that lists one of them.
func Losses(s *statepb.State, lost ...string) (all []*v1.SiteLoss) {
	globals := globalsOf(s)
	for _, group := range state.SortedKeys(globals) {
		f := forecast{s: s, g: s.Groups[group], here: globals[group], lost: lost}
		for _, site := range lost {
			if slices.Contains(f.g.GetClusterList(), site) {
				all = append(all, f.ifLost(site))
			}
		}
	}
	return all
}

// forecast is about one group.
type forecast struct {
	s    *statepb.State
	g    *v1.Group
	here planner.Global
	lost []string
}

func (f forecast) ifLost(site string) *v1.SiteLoss {
	group := f.g.GetName()
	loss := &v1.SiteLoss{Site: site, Group: group, Replicas: state.ReplicasOf(f.g)}
	holder := state.HolderOf(state.TicketValue(f.s, group))
	ready, unready, answering := f.survivors()
	decides := state.HasTicketMajority(f.s, group, answering)
	heir, noHeir := f.heir()
	switch {
	case holder == "":
		loss.Outcome = group + " is at no site, so nothing stops"
	case state.IsProvisional(f.s, group) || state.ProvisionalSite(f.s, group) != "":
		loss.Replicas = nil
		loss.Outcome = fmt.Sprintf("%s loses all that it has written there since the provisional takeover%s", group,
			state.ElectHint(group))
	case !slices.Contains(f.lost, holder) && decides:
		loss.Outcome = fmt.Sprintf("%s stays at site %s", group, holder)
	case !slices.Contains(f.lost, holder) && state.TicketValue(f.s, group).GetState() == leased:
		loss.Stops = true
		loss.Outcome = fmt.Sprintf("%s stops at site %s, which can't renew its ticket without a majority, until a "+
			"person runs holdfast site takeover %[1]s there", group, holder)
	case !slices.Contains(f.lost, holder):
		loss.Outcome = fmt.Sprintf("%s stays at site %s; after a power cut or a lost quorum there, "+
			"it starts only if a person takes it over", group, holder)
	case heir != "" && decides:
		loss.TakenOverBy = heir
		loss.Outcome = fmt.Sprintf("site %s takes %s over by itself, and loses no flushed write", heir, group)
		loss.Outcome += f.caveatsAt(heir)
	case len(ready) > 0:
		loss.Stops, loss.ReadySites = true, ready
		loss.Outcome = fmt.Sprintf("%s stops until a person runs holdfast site takeover %[1]s at %s%s", group,
			strings.Join(ready, " or "), noHeir)
		loss.Outcome += f.caveatsAt(ready...)
	case len(unready) > 0:
		loss.Stops = true
		loss.Outcome = fmt.Sprintf("%s stops, and no other site is ready: %s", group, strings.Join(unready, "; "))
	default:
		loss.Stops = true
		loss.Outcome = group + " stops, and has no other site"
	}
	return loss
}

// caveatsAt continues an outcome with what a start at some sites depends on, and with the groups that it displaces.
func (f forecast) caveatsAt(sites ...string) (text string) {
	for _, site := range sites {
		news := newsAt(f.s, f.g.GetName(), site, f.here)
		if news.GetMayVeto() {
			text += fmt.Sprintf("; at site %s, its preonline may veto the start", site)
		}
		if groups := news.GetDisplaces(); len(groups) > 0 {
			text += fmt.Sprintf("; at site %s, %s must give way to it, and may stay offline", site,
				strings.Join(groups, ", "))
		}
	}
	return text
}

// heir is the site that would take the group over by itself. If there is none under the policy auto, why says so.
func (f forecast) heir() (site, why string) {
	for _, site := range f.g.GetClusterList() {
		switch takesOver, whyNot := judgeTakeover(f.s, takeoverBy(f.s, f.g.GetName(), site, f.here)); {
		case slices.Contains(f.lost, site):
		case takesOver:
			return site, ""
		case whyNot != "":
			why += fmt.Sprintf("; site %s would not take it over by itself: %s", site, whyNot)
		}
	}
	return "", why
}

// survivors sorts the group's sites that are not lost. unready has a reason for each of its sites.
func (f forecast) survivors() (ready, unready []string, answering int) {
	for _, site := range f.g.GetClusterList() {
		if slices.Contains(f.lost, site) {
			continue
		}
		if site != f.s.GetCluster().GetName() && !f.s.GetSites().GetPeers()[site].GetConnected() {
			unready = append(unready, site+" does not answer")
			continue
		}
		t := takeoverBy(f.s, f.g.GetName(), site, f.here)
		news := t.AtSite
		if news == nil {
			unready = append(unready, site+" has no such global group")
			continue
		}
		answering++
		if why := cmp.Or(news.GetUnready(), news.GetCrowded()); why != "" {
			unready = append(unready, "at "+site+", "+why)
		} else if why := t.OldData(); why != "" {
			unready = append(unready, why)
		} else {
			ready = append(ready, site)
		}
	}
	return ready, unready, answering
}
