package planner

import (
	"testing"

	"github.com/cockroachdb/datadriven"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// bid has a node answer the open ballot of a leader group, or tell its bid outside of one.
func (b *bench) bid(t *testing.T, d *datadriven.TestData, node, group string) {
	gs := b.s.GroupStatus[group]
	bid := &v1.Bid{Ballot: state.Book(gs, "").GetBallot(), Generation: 1}
	if d.HasArg("old") {
		bid.Ballot--
	}
	setFields(t, d, bid, d.CmdArgs)
	gs.Nodes[node].Resources[state.LeaderOf(b.s.Groups[group]).GetName()].Bid = bid
	b.s.PlanRevision++
}
