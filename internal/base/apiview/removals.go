package apiview

import v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"

// The steps that take a service, or a copy of its data, off a node. Older releases name them so too.
const (
	StepRemoveCopies = "remove copies"
	StepRemoveNodes  = "remove nodes"
)

// Removals are the titles of such steps in the plan for a service.
func Removals(plan *v1.Run) (titles []string) {
	for _, step := range plan.GetSteps() {
		if step.GetName() == StepRemoveCopies || step.GetName() == StepRemoveNodes {
			titles = append(titles, step.GetTitle())
		}
	}
	return titles
}
