package apiview

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
)

// PresentStep of a run, and its number from 1; nil: the run has ended.
func PresentStep(run *v1.PlanRun) (*v1.PlanStep, int) {
	if run.GetState() == PlanCancelled {
		return nil, 0
	}
	for i, step := range run.GetSteps() {
		if step.GetState() != PlanDone && step.GetState() != PlanSkipped {
			return step, i + 1
		}
	}
	return nil, 0
}

// PlanStep a step for people.
func PlanStep(step *v1.PlanStep) string {
	switch step.GetKind() {
	case StepStop:
		return "stop " + step.GetGroup()
	case StepMove:
		return fmt.Sprintf("start %s at site %s", step.GetGroup(), step.GetSite())
	case StepVerify:
		return "check that the tiers are online"
	case StepTakeover:
		return fmt.Sprintf("a person takes %s over at site %s", step.GetGroup(), step.GetSite())
	}
	return step.GetKind() + ": " + step.GetText()
}

// GlobalGroup of a name; nil: there is none.
func GlobalGroup(global *v1.ListGlobalResponse, name string) *v1.GlobalGroup {
	for _, g := range global.GetGroups() {
		if g.GetName() == name {
			return g
		}
	}
	return nil
}

// Rivals of a Primary are the connected members that are Primary, too.
func Rivals(r *v1.ReplicaInfo) (rivals []*v1.ReplicaMember) {
	for _, m := range r.GetMembers() {
		if m.GetConflict() != nil {
			rivals = append(rivals, m)
		}
	}
	return rivals
}

// MayBeDeposed says whether a replica is a Primary that might not have heard of a takeover.
func MayBeDeposed(r *v1.ReplicaInfo) bool {
	isSilent := func(m *v1.ReplicaMember) bool { return !m.GetConnected() }
	return r.GetRole() == states.RolePrimary && !r.GetProvisional() && len(Rivals(r)) == 0 &&
		(len(r.GetMembers()) == 0 || slices.ContainsFunc(r.GetMembers(), isSilent))
}

// ConflictID names the conflict of a replica with its first rival; empty: it has none.
func ConflictID(r *v1.ReplicaInfo) string {
	if rivals := Rivals(r); len(rivals) > 0 {
		return rivals[0].GetConflict().GetId()
	}
	return ""
}
