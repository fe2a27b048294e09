package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// promotable checks that a type which says so has an agent that can promote.
func (c *checker) promotable(p protoyaml.Path, t *v1.ResourceType) {
	ops := t.GetOperations()
	stoppable := ops != v1.Operations_OPERATIONS_NONE && ops != v1.Operations_OPERATIONS_ON_ONLY
	if t.GetPromotable() && !t.GetBundled() && (!stoppable || t.GetScript() == nil && t.GetOcf() == nil) {
		c.fault(p.Field("promotable"),
			"has no effect: only what script or OCF agents bring online and offline can be promoted", "remove the line")
	}
	if t.GetPromotable() && t.GetOcf().GetPromoteAll() {
		c.fault(p.Field("promotable"), "is for one promoted copy, and ocf.promoteAll promotes each", "keep one of them")
	}
}

// leader checks what keeps a resource of type Leader from ever making two leaders, or none.
func (c *checker) leader(p protoyaml.Path, g *v1.Group, r *v1.Resource) {
	if r.GetType() != state.LeaderType {
		return
	}
	name, at := r.GetAttributes()["Resource"], p.Field("attributes").Field("Resource")
	switch {
	case g.GetParallel() || g.GetHybrid():
		c.fault(p.Field("type"),
			fmt.Sprintf("would lead on several nodes, as group %s does not fail over", g.GetName()),
			"move it to a failover group")
		return
	case name != "" && state.LeaderOf(g) != r:
		c.fault(p.Field("type"), "is the second Leader of its group", "give each Leader a group of its own")
		return
	case len(r.GetNodeAttributes()) > 0:
		c.fault(p.Field("nodeAttributes"), "must be empty: all nodes take part in one ballot", "write attributes")
		return
	}
	var copies *v1.Group
	for _, other := range c.cfg.GetGroups() {
		if byName(other.GetResources())[name] != nil {
			copies = other
		}
		if other != g && other.GetName() < g.GetName() && state.LeaderOf(other).GetAttributes()["Resource"] == name {
			c.fault(at, fmt.Sprintf("group %s promotes %s too", other.GetName(), name), "keep one Leader for it")
		}
	}
	led := byName(copies.GetResources())[name]
	if led != nil {
		c.election(p.Field("attributes"), r.GetAttributes(), copies, led)
	}
	switch {
	case led == nil:
		c.fault(at, fmt.Sprintf("there is no resource %q", name), "name a promotable resource of a parallel group")
	case c.types[led.GetType()].GetOcf().GetPromoteAll():
		c.fault(at, fmt.Sprintf("each copy of %s is promoted when it starts", name), "remove this Leader")
	case !c.types[led.GetType()].GetPromotable():
		c.fault(at, fmt.Sprintf("%s is of type %s, which is not promotable", name, led.GetType()),
			"write promotable: true in the type if its agent can promote and demote")
	case led.GetType() == "PostgreSQL" && c.given["PostgreSQL"] && !hasEverywhere(copies, led, "LeaderHosts"):
		c.fault(at, name+" would start as a primary on every node", "set its attribute LeaderHosts")
	case !copies.GetParallel():
		c.fault(at, fmt.Sprintf("%s has no followers, as group %s runs on one node", name, copies.GetName()),
			"write parallel: true in that group")
	case !slices.ContainsFunc(g.GetDependsOn(), func(d *v1.GroupDependency) bool { return firmlyOn(d, copies) }):
		c.fault(at, fmt.Sprintf("%s could be promoted where it does not run", name),
			fmt.Sprintf("write dependsOn: [{group: %s}] in group %s", copies.GetName(), g.GetName()))
	default:
		for _, node := range g.GetSystemList() {
			if !slices.Contains(copies.GetSystemList(), node) {
				c.fault(at, fmt.Sprintf("%s does not run on %s", name, node),
					fmt.Sprintf("add %s to the systemList of %s, or remove it from that of %s", node, copies.GetName(),
						g.GetName()))
			}
		}
	}
}

// hasEverywhere: a resource has an attribute on each node of its group.
func hasEverywhere(g *v1.Group, r *v1.Resource, attribute string) bool {
	return !slices.ContainsFunc(g.GetSystemList(), func(node string) bool {
		return state.Attributes(r, nil, node)[attribute] == ""
	})
}

// election checks the attributes of a Leader that say who may be promoted.
func (c *checker) election(p protoyaml.Path, a map[string]string, copies *v1.Group, led *v1.Resource) {
	nodes := len(copies.GetSystemList())
	if n, err := strconv.Atoi(a["MinCandidates"]); err == nil && (n < 1 || n > nodes) {
		c.fault(p.Field("MinCandidates"), fmt.Sprintf("is not between 1 and the %d nodes of systemList", nodes), "")
	}
	if _, err := human.ParseSize(a["LossLimit"]); err != nil && a["LossLimit"] != "" {
		c.fault(p.Field("LossLimit"), err.Error(), "")
	}
	t := c.types[led.GetType()]
	switch mode := state.Replications[strings.ToLower(a["Replication"])]; {
	case a["Replication"] == "":
	case mode == 0:
		c.fault(p.Field("Replication"), fmt.Sprintf("%q is not a replication mode", a["Replication"]),
			"write asynchronous, synchronous or strict")
	case t.GetScript() != nil || t.GetOcf() != nil:
		c.fault(p.Field("Replication"), fmt.Sprintf("has no effect: the agent of type %s decides who acknowledges "+
			"commits", t.GetName()), "remove the line")
	case mode == v1.Replication_REPLICATION_STRICT && nodes < 2:
		c.fault(p.Field("Replication"), fmt.Sprintf("would let all commits wait, as %s has no follower", led.GetName()),
			"add a node to the systemList of "+copies.GetName()+", or write synchronous")
	}
}

// firmlyOn: the dependency is online, local and firm, and on that group.
func firmlyOn(d *v1.GroupDependency, child *v1.Group) bool {
	return d.GetGroup() == child.GetName() && d.GetCategory() != v1.GroupDependency_OFFLINE &&
		d.GetLocation() <= v1.GroupDependency_LOCAL && d.GetRigidity() != v1.GroupDependency_SOFT
}
