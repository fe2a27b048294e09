package planner

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// bid has a node answer the open ballot of a leader group, or tell its bid outside of one.
func (b *bench) bid(t *testing.T, d *datadriven.TestData, node, group string) {
	gs := b.s.GroupStatus[group]
	bid := &v1.Bid{Ballot: state.Book(gs, "").GetBallot(), Generation: 1}
	if d.HasArg("old") {
		bid.Ballot--
	}
	setFields(t, d, bid, d.CmdArgs)
	if d.HasArg("confirms") {
		bid.ConfirmedStep = state.Book(gs, "").GetLead().GetStep()
	}
	for _, text := range vals(d, "sees") {
		f := strings.Split(text, ":")
		position, _ := strconv.ParseUint(f[2], 10, 64)
		bid.Followers = append(bid.Followers, &v1.Follower{Node: f[0], Position: position,
			State: v1.Follower_State(v1.Follower_State_value["STATE_"+f[1]])})
	}
	resource := state.LeaderOf(b.s.Groups[group])
	if gs.Nodes[node] == nil {
		var copies *v1.Group
		copies, resource = state.CopiesOf(b.s, b.s.Groups[group])
		group = copies.GetName()
	}
	on := b.s.GroupStatus[group].Nodes[node]
	status := proto.CloneOf(on.Resources[resource.GetName()])
	status.Bid = bid
	b.send(node, &statepb.GroupReport{Group: group, Intent: on.ReportedIntent,
		Resources: map[string]*v1.ResourceStatus{resource.GetName(): status}})
}

// record prints what the cluster remembers of a leader, and what status says of it.
func (b *bench) record(group string) {
	l := state.Book(b.s.GroupStatus[group], "").GetLead()
	fmt.Fprintf(&b.out, "%s at %d/%d, issued %d, acknowledgers %v, holders %v\n", l.GetNode(), l.GetGeneration(),
		l.GetPosition(), l.GetIssuedGeneration(), l.GetAcknowledgers(), l.GetHolders())
	if lead := Leaderships(b.s, b.env)[group]; lead != nil {
		fmt.Fprintf(&b.out, "%s; commits wait: %v\n", lead.GetFailover(), lead.GetCommitsWait())
	}
}
