package vcs

import (
	"fmt"
	"slices"
	"strconv"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/source"
)

// A group's Priority is a rank, of which 1 is the highest. Holdfast's priority is a weight: the greater sum wins.

// weights of the ranks. Rank 0 and those after the last weigh nothing.
var weights = []uint32{0, 625, 125, 25, 5}

func (im *importer) priority(g *v1.Group, a cf.Attr) {
	rank, _ := im.number(a, a.Word())
	if g.Priority = new(uint32(0)); rank < int64(len(weights)) {
		g.Priority = new(weights[rank])
	}
	t := priorityWeight.With(g.GetPriority())
	if im.Config.Cluster.PreferredFencing != v1.PreferredFencing_PREFERRED_FENCING_GROUP_PRIORITY {
		t = idlePriority
	}
	im.Report.Add(a.At, "group "+g.Name, shown(a), t)
}

// defaultWeights writes down those that count. They are 0 in VCS, and 1 in Holdfast.
func (im *importer) defaultWeights() {
	rule := im.Config.Cluster.PreferredFencing
	for _, n := range im.Config.Nodes {
		if n.Weight == nil && rule == v1.PreferredFencing_PREFERRED_FENCING_NODE_WEIGHT {
			n.Weight = new(uint32(0))
		}
	}
	for _, g := range im.Config.Groups {
		if g.Priority == nil && rule == v1.PreferredFencing_PREFERRED_FENCING_GROUP_PRIORITY {
			g.Priority = new(uint32(0))
		}
	}
}

// rank is the way back of priority.
func (e *exporter) rank(g *v1.Group) []cf.Attr {
	weight := g.GetPriority()
	if g.Priority == nil {
		if e.cfg.GetCluster().GetPreferredFencing() != v1.PreferredFencing_PREFERRED_FENCING_GROUP_PRIORITY {
			return nil
		}
		weight = 1
	}
	rank := slices.Index(weights, weight)
	if rank < 0 {
		for rank = 1; rank < len(weights)-1 && weights[rank] > weight; {
			rank++
		}
		e.report.Add(source.Pos{}, "group "+g.GetName(), fmt.Sprint("priority ", weight), coarseRank)
	}
	return []cf.Attr{scalar("Priority", strconv.Itoa(rank))}
}
