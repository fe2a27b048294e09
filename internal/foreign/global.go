package foreign

import "slices"

// GlobalGroup is the topic of a group that gets a clusterList.
var GlobalGroup = Warning.Topic("This global group is frozen until you have chosen its site",
	"It ran in one of several clusters at a time",
	"Join the clusters, and import it at each (docs/tasks/sites.md). At the site with the newest data, run "+
		"holdfast group unfreeze and holdfast group online. Then unfreeze it at the others")

// AwaitsSite is why such a group is frozen.
const AwaitsSite = "start this global group first at the site with the newest data"

// renameInClusterLists follows the cluster's new name.
func (d *Draft) renameInClusterLists(old string) {
	for _, g := range d.Config.Groups {
		if i := slices.Index(g.ClusterList, old); i >= 0 && !slices.Contains(g.ClusterList, d.Config.Cluster.Name) {
			g.ClusterList[i] = d.Config.Cluster.Name
		}
	}
}
