package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A site drill is in the state before anything of it exists, and runs there until all of it is removed. So any node
// can tidy up after one whose own node is lost.

// States of a site drill.
const (
	DrillRunning   = apiview.DrillRunning
	DrillPassed    = apiview.DrillPassed
	DrillFailed    = apiview.DrillFailed
	DrillCancelled = apiview.DrillCancelled
)

// The state keeps so many drills of one group, and of all.
const (
	drillsPerGroup = 31
	mostDrills     = 500
)

// DrillTimeLayout is that of a group's siteDrillAt.
const DrillTimeLayout = "15:04"

// LastDrill of a group that is in one of some states; nil: there is none.
func LastDrill(s *pb.State, group string, states ...string) *v1.SiteDrill {
	for _, d := range slices.Backward(s.GetSites().GetDrills()) {
		if d.GetGroup() == group && slices.Contains(states, d.GetState()) {
			return d
		}
	}
	return nil
}

// FailedDrill says why a group's last drill with a result has failed; empty: it has not.
func FailedDrill(s *pb.State, group string) string {
	if d := LastDrill(s, group, DrillPassed, DrillFailed); d.GetState() == DrillFailed {
		return d.GetMessage()
	}
	return ""
}

// MayDrill says why this site can't drill a group on a node now; nil: it can.
func MayDrill(s *pb.State, group, node string) *Refused {
	g := s.GetGroups()[group]
	switch {
	case g == nil:
		return noGroup(group)
	case !IsGlobal(g):
		return refuse(CodeConflict, "group %s has no clusterList: holdfast group drill %[1]s checks its nodes", group)
	case HoldsTicket(s, group):
		return refuse(CodeConflict, "this site has the ticket of %s: drill it at another site", group)
	case !slices.Contains(g.GetSystemList(), node):
		return refuse(CodeInvalid, "%s is not on the systemList of %s", node, group)
	case MemberOf(s, node) == nil:
		return refuse(CodeConflict, "%s is not a member of the cluster now", node)
	}
	for _, d := range s.GetSites().GetDrills() {
		if d.GetState() == DrillRunning && (d.GetGroup() == group || d.GetNode() == node) {
			return refuse(CodeConflict, "drill %d of %s is running on %s: wait, or run holdfast site drill %[2]s "+
				"--cancel", d.GetNumber(), d.GetGroup(), d.GetNode())
		}
	}
	return nil
}

func (a *applier) beginDrill(c *v1.SiteDrill) *Refused {
	if refused := MayDrill(a.s, c.GetGroup(), c.GetNode()); refused != nil {
		return refused
	}
	sites, number := a.s.Sites, uint64(1)
	if n := len(sites.Drills); n > 0 {
		number = sites.Drills[n-1].GetNumber() + 1
	}
	sites.Drills = append(sites.Drills, &v1.SiteDrill{
		Number: number, Group: c.GetGroup(), Site: a.s.GetCluster().GetName(), Node: c.GetNode(),
		Scheduled: c.GetScheduled(), State: DrillRunning, StartedMs: a.c.GetTimeMs(),
	})
	if a.s.GetProtocol() >= HealthProtocol {
		sites.Drills[len(sites.Drills)-1].ConfigRevision = a.s.GetConfigRevision()
	}
	sites.Drills = newestDrills(sites.Drills)
	return nil
}

// newestDrills keeps the newest of each group beyond all limits: its schedule goes by that one.
func newestDrills(all []*v1.SiteDrill) (kept []*v1.SiteDrill) {
	count := map[string]int{}
	for _, d := range slices.Backward(all) {
		count[d.GetGroup()]++
		if n := count[d.GetGroup()]; n == 1 || n <= drillsPerGroup && len(kept) < mostDrills {
			kept = append(kept, d)
		}
	}
	slices.Reverse(kept)
	return kept
}

// cancelDrill leaves the drill running: its node has yet to remove it.
func (a *applier) cancelDrill(group string) *Refused {
	d := LastDrill(a.s, group, DrillRunning)
	if d == nil {
		return refuse(CodeConflict, "no drill of %s is running at site %s: see holdfast site drills", group,
			a.s.GetCluster().GetName())
	}
	d.CancelAsked = true
	return nil
}

func (a *applier) endDrill(c *v1.SiteDrill) *Refused {
	i := slices.IndexFunc(a.s.Sites.GetDrills(), func(d *v1.SiteDrill) bool {
		return d.GetNumber() == c.GetNumber() && d.GetState() == DrillRunning
	})
	if i < 0 {
		return refuse(CodeStale, "drill %d has ended already", c.GetNumber())
	}
	d, result := a.s.Sites.Drills[i], proto.CloneOf(c)
	d.State, d.Message, d.Replicas, d.Steps = result.State, result.Message, result.Replicas, result.Steps
	d.EndedMs = a.c.GetTimeMs()
	switch d.GetState() {
	case DrillPassed:
		a.siteEvent(v1.Severity_SEVERITY_INFORMATION, "site.drill-passed", d.GetGroup(), "drill %d has passed: %s",
			d.GetNumber(), d.GetMessage())
	case DrillFailed:
		a.siteEvent(v1.Severity_SEVERITY_WARNING, "site.drill-failed", d.GetGroup(), "drill %d of %s has failed: %s",
			d.GetNumber(), d.GetGroup(), d.GetMessage())
	}
	return nil
}
