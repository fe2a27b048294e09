package manager

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// soleNodes returns the nodes without which a volume or its log has no complete copy: it has no other, or those are out
// of service, take no writes or still catch up.
func (g *group) soleNodes(v *recordpb.Volume, state *iodpb.StateResponse) (nodes []string) {
	c := g.Config()
	if !g.Shared() || v.Stopped || v.Snapshot != nil {
		return nil
	}
	var parts []*recordpb.Volume
	for _, needed := range layout.WithLogs(c, v) {
		parts = append(parts, layout.Parts(needed)...)
	}
	for _, part := range parts {
		complete := slices.DeleteFunc(slices.Clone(part.Plexes), func(p *recordpb.Plex) bool {
			return !g.isCompleteCopy(c, p)
		})
		if len(complete) == 0 {
			continue
		}
		for _, node := range g.nodesOf(complete[0], state) {
			elsewhere := func(p *recordpb.Plex) bool { return !slices.Contains(g.nodesOf(p, state), node) }
			if !slices.ContainsFunc(complete, elsewhere) && !slices.Contains(nodes, node) {
				nodes = append(nodes, node)
			}
		}
	}
	return nodes
}

func (g *group) isCompleteCopy(c *recordpb.Group, p *recordpb.Plex) bool {
	return p.State == records.PlexActive && g.missingDiskOf(c, p) == "" && records.DiskOf(c, p, g.IsUnwritable) == nil
}

// nodesOf returns the nodes that serve the disks of a plex to the others. A disk in a SAN has none.
func (g *group) nodesOf(p *recordpb.Plex, state *iodpb.StateResponse) (nodes []string) {
	for _, d := range state.GetDisks() {
		switch {
		case !layout.PlexUses(p, d.GetId()):
		case nodeOf(d.GetPath()) != "":
			nodes = append(nodes, nodeOf(d.GetPath()))
		case g.m.cluster.shares(d.GetPath()):
			nodes = append(nodes, g.m.cluster.Node())
		}
	}
	return nodes
}
