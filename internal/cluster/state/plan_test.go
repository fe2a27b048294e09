package state

import (
	"fmt"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Of many groups that a plan decides about at once every one keeps its reasons.
func TestDecisionsOfManyGroups(t *testing.T) {
	s := three(t)
	const many = 2 * keepDecisions
	plan := &pb.Plan{}
	for i := range many {
		name := fmt.Sprintf("g%d", i)
		s.Groups[name] = &v1.Group{Name: name}
		plan.Decisions = append(plan.Decisions, &v1.Decision{Group: name, Action: "online"})
	}
	for range 2 {
		plan.BasePlanRevision = s.PlanRevision
		must(t, s, &pb.Command{Change: &pb.Command_Plan{Plan: plan}})
		plan = &pb.Plan{Decisions: plan.Decisions[:1]}
	}
	if d := s.Decisions; len(d) != many+1 || d[0].GetGroup() != "g0" {
		t.Errorf("%d decisions are kept of %d", len(d), many+1)
	}
}
