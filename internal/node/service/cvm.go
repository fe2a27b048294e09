package service

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// volumeDaemons returns the group that runs them, as the service needs it: the cluster's own with the service's nodes,
// or a new one for all nodes.
func (c *creation) volumeDaemons(cfg *v1.Configuration) *v1.Group {
	g := &v1.Group{Name: "cvm", Parallel: true, Resources: []*v1.Resource{
		{Name: "cvm-vold", Type: "VolumeDaemon"},
		{Name: "cvm-cluster", Type: "CVMCluster", Requires: []string{"cvm-vold"}},
	}}
	nodes := c.Nodes
	if have := runsVolumes(cfg); have != nil {
		g = proto.CloneOf(have)
	} else {
		nodes = nil
		for _, n := range cfg.GetNodes() {
			nodes = append(nodes, n.GetName())
		}
	}
	for _, node := range nodes {
		if !slices.Contains(g.SystemList, node) {
			g.SystemList, g.AutoStartList = append(g.SystemList, node), append(g.AutoStartList, node)
		}
	}
	return g
}

// RunsVolumes says whether a group runs the volume daemons.
func RunsVolumes(g *v1.Group) bool { return g.GetParallel() && hasType(g, "CVMCluster") }

func runsVolumes(cfg *v1.Configuration) *v1.Group {
	for _, g := range cfg.GetGroups() {
		if RunsVolumes(g) {
			return g
		}
	}
	return nil
}

// putVolumeDaemons adds that group, or its nodes.
func (c *creation) putVolumeDaemons(cfg *v1.Configuration) error {
	if !recipe.OnMirror(c.Storage) {
		return nil
	}
	g := c.volumeDaemons(cfg)
	switch have := runsVolumes(cfg); {
	case have != nil:
		cfg.Groups[slices.Index(cfg.Groups, have)] = g
	case groupNamed(cfg, g.GetName()) != nil:
		return fmt.Errorf("group %s does not run the volume daemons: give it a resource of type CVMCluster", g.Name)
	default:
		cfg.Groups = append(cfg.Groups, g)
	}
	return nil
}
