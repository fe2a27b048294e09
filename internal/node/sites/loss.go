package sites

import (
	"fmt"
	"path"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Losses predicts what the loss of some sites at once means for each global group that lists one of them.
func Losses(s *statepb.State, lost ...string) (all []*v1.SiteLoss) {
	globals := globalsOf(s)
	for _, group := range state.SortedKeys(globals) {
		f := forecast{s: s, g: s.Groups[group], here: groupNews(s, group, globals[group]), lost: lost}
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
	here *statepb.GroupNews
	lost []string
}

func (f forecast) ifLost(site string) *v1.SiteLoss {
	group := f.g.GetName()
	loss := &v1.SiteLoss{Site: site, Group: group, Replicas: replicasOf(f.g)}
	holder := state.HolderOf(state.TicketValue(f.s, group))
	ready, unready, answering := f.survivors()
	switch {
	case holder == "":
		loss.Outcome = group + " is at no site, so nothing stops"
	case !slices.Contains(f.lost, holder) && answering >= state.Majority(len(f.g.GetClusterList())):
		loss.Outcome = fmt.Sprintf("%s stays at site %s", group, holder)
	case !slices.Contains(f.lost, holder):
		loss.Outcome = fmt.Sprintf("%s stays at site %s; after a power cut or a lost quorum there, "+
			"it starts only if a person takes it over", group, holder)
	case len(ready) > 0:
		loss.Stops, loss.ReadySites = true, ready
		loss.Outcome = fmt.Sprintf("%s stops until a person runs holdfast site takeover %[1]s at %s", group,
			strings.Join(ready, " or "))
	case len(unready) > 0:
		loss.Stops = true
		loss.Outcome = fmt.Sprintf("%s stops, and no other site is ready: %s", group, strings.Join(unready, "; "))
	default:
		loss.Stops = true
		loss.Outcome = group + " stops, and has no other site"
	}
	return loss
}

// survivors sorts the group's sites that are not lost. unready has a reason for each of its sites.
func (f forecast) survivors() (ready, unready []string, answering int) {
	for _, site := range f.g.GetClusterList() {
		if slices.Contains(f.lost, site) {
			continue
		}
		peer, news := f.s.GetSites().GetPeers()[site], f.here
		if site != f.s.GetCluster().GetName() {
			news = peer.GetNews().GetGroups()[f.g.GetName()]
			if !peer.GetConnected() {
				unready = append(unready, site+" does not answer")
				continue
			}
		}
		if news == nil {
			unready = append(unready, site+" has no such global group")
			continue
		}
		answering++
		if news.GetUnready() != "" {
			unready = append(unready, "at "+site+", "+news.GetUnready())
		} else {
			ready = append(ready, site)
		}
	}
	return ready, unready, answering
}

func replicasOf(g *v1.Group) (replicas []string) {
	for _, role := range g.GetResources() {
		if role.GetType() == "ReplicaPrimary" {
			replicas = append(replicas, path.Join(role.GetAttributes()["DiskGroup"], role.GetAttributes()["Replica"]))
		}
	}
	return replicas
}
