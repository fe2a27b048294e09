package pacemaker

import (
	"maps"
	"slices"
	"strconv"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
)

// The properties of the cluster and the attributes of nodes, which crm_mon, cibadmin and pcs show alike.

func clusterProperties(v *tool.View) map[string]string {
	unfenced := slices.ContainsFunc(v.Cfg.GetNodes(), func(n *v1.Node) bool { return len(n.GetFenceLevels()) == 0 })
	return map[string]string{
		"cluster-infrastructure": "holdfast",
		"cluster-name":           v.GetCluster(),
		"dc-version":             v.GetSource().GetVersion(),
		maintenanceMode:          strconv.FormatBool(inMaintenanceMode(v)),
		"no-quorum-policy":       "stop",
		"stonith-enabled":        strconv.FormatBool(!unfenced),
		"symmetric-cluster":      "false", // a group runs only on its system list
	}
}

// allProperties adds what agents have noted about the whole cluster.
func allProperties(v *tool.View, attributes []*v1.NodeAttribute) map[string]string {
	values := attributesOf(attributes, "", false)
	maps.Copy(values, clusterProperties(v))
	return values
}

// allAttributes has the site of each node too, unless an attribute has that name.
func allAttributes(x *tool.Call, v *tool.View) (all []*v1.NodeAttribute, _ error) {
	for _, n := range v.GetNodes() {
		if n.GetSite() != "" {
			all = append(all, &v1.NodeAttribute{Node: n.GetName(), Name: "site", Value: n.GetSite()})
		}
	}
	known, err := nodeAttributes(x, "")
	return append(all, known.GetAttributes()...), err
}

func attributesOf(all []*v1.NodeAttribute, node string, untilReboot bool) map[string]string {
	values := map[string]string{}
	for _, a := range all {
		if a.GetNode() == node && a.GetUntilReboot() == untilReboot {
			values[a.GetName()] = a.GetValue()
		}
	}
	return values
}

// lastingAttributes are those of a node that outlive a reboot, with Pacemaker's word for a freeze.
func lastingAttributes(all []*v1.NodeAttribute, n *v1.NodeInfo) map[string]string {
	values := attributesOf(all, n.GetName(), false)
	if n.GetFrozen() {
		values["standby"] = "on"
	}
	return values
}
