package config

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// A replicaRole is a ReplicaPrimary of a global group. With two tickets, each would end the other's pledges.
type replicaRole struct{ replica, group string }

// globalGroups checks the cluster lists. Whether those clusters have joined is for status to say.
func (c *checker) globalGroups() {
	own, count := c.cfg.GetCluster().GetName(), 0
	var roles []replicaRole
	for i, g := range c.cfg.GetGroups() {
		list, at := g.GetClusterList(), groupPath(c.cfg.Groups, i).Field("clusterList")
		if _, err := time.Parse(state.DrillTimeLayout, g.GetSiteDrillAt()); g.SiteDrillAt != nil && err != nil {
			c.fault(groupPath(c.cfg.Groups, i).Field("siteDrillAt"), "is no time of day",
				"write it like 02:30, with 24 hours")
		}
		if len(list) == 0 {
			if g.SiteDrillAt != nil {
				c.fault(at, "is empty, so siteDrillAt has no other cluster to stand by for", "list the clusters")
			}
			if state.FailsOverToSites(g) {
				c.fault(at, "is empty, so clusterFailOverPolicy has no cluster to move it to", "list the clusters")
			}
			continue
		}
		if state.IsAutomatic(g) && !state.StartsByItself(g) {
			c.fault(groupPath(c.cfg.Groups, i).Field("clusterFailOverPolicy"),
				"is auto, but the group would not start again after a short power cut of its site",
				"give it an autoStartList, and leave autoStart on")
		}
		if count++; count == state.MostTickets+1 {
			c.fault(at, fmt.Sprintf("makes more than %d groups global", state.MostTickets), "put groups together")
		}
		if !slices.Contains(list, own) {
			c.fault(at, "lacks this cluster, "+own, "add it: the list is the same in all clusters")
		}
		for j, name := range list {
			c.word(at.Index(j), name)
		}
		for _, replica := range state.ReplicasOf(g) {
			same := func(r replicaRole) bool { return state.SameReplica(r.replica, replica) }
			if j := slices.IndexFunc(roles, same); j >= 0 {
				c.fault(at, fmt.Sprintf("gives replica %s a second ticket, beside that of %s", replica, roles[j].group),
					"keep one ReplicaPrimary for each replica, with all that uses it in the same group")
			}
			roles = append(roles, replicaRole{replica, g.GetName()})
		}
	}
}
