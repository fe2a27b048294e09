package config

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// globalGroups checks the cluster lists. Whether those clusters have joined is for status to say.
func (c *checker) globalGroups() {
	own, count := c.cfg.GetCluster().GetName(), 0
	for i, g := range c.cfg.GetGroups() {
		list, at := g.GetClusterList(), groupPath(c.cfg.Groups, i).Field("clusterList")
		if len(list) == 0 {
			if state.FailsOverToSites(g) {
				c.fault(at, "is empty, so clusterFailOverPolicy has no cluster to move it to", "list the clusters")
			}
			continue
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
	}
}
