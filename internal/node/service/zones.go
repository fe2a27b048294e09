package service

import (
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// holders are the nodes that get a copy of the data.
func (c *creation) holders() (nodes []string) {
	if c.placement != nil {
		return c.placement.holders
	}
	for _, d := range c.Disks {
		nodes = append(nodes, d.Node)
	}
	if len(nodes) == 0 { // each node keeps its own
		return c.Nodes
	}
	return nodes
}

func (c *creation) checkZones() {
	if c.Storage == recipe.None {
		return
	}
	if warning := state.ZonesOf(c.cfg.GetNodes()).CopiesWarning(c.holders()); warning != "" {
		c.warn("", "%s", warning)
	}
}
