// Package apiview reads and words the API's messages, the same way in daemons and commands.
package apiview

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
)

// KindTask is that of a run which is gone once it has ended.
const KindTask = "task"

// HasEnded says whether a run is done, has failed or is cancelled.
func HasEnded(run *v1.Run) bool {
	return slices.Contains([]v1.Run_State{v1.Run_STATE_DONE, v1.Run_STATE_FAILED, v1.Run_STATE_CANCELLED}, run.State)
}

// State of a run or a step.
func State(s v1.Run_State) string { return strings.ToLower(strings.TrimPrefix(s.String(), "STATE_")) }

// Risks of a run.
func Risks(run *v1.Run) (all []string) {
	for _, r := range run.GetRisks() {
		all = append(all, r.GetMessage())
	}
	return all
}

// Progress of a run of any kind: "step 2 of 3: copy the data: 1 GiB of 4 GiB".
func Progress(run *v1.Run) string {
	var parts []string
	for i, s := range run.GetSteps() {
		if s.GetState() == v1.Run_STATE_RUNNING || s.GetState() == v1.Run_STATE_WAITING {
			parts = []string{fmt.Sprintf("step %d of %d", i+1, len(run.Steps)), s.GetTitle()}
		}
	}
	p := run.GetProgress()
	if p.GetText() != "" {
		parts = append(parts, p.Text)
	}
	if p.GetTotal() > 0 {
		parts = append(parts, human.Size(p.Done)+" of "+human.Size(p.Total))
	}
	return strings.Join(parts, ": ")
}

// OrderName says in words what an operation is.
func OrderName(o *v1.Operation) string {
	at := func(word string) string {
		if o.GetNode() == "" {
			return ""
		}
		return " " + word + " " + o.GetNode()
	}
	switch o.GetKind() {
	case v1.OperationKind_OPERATION_KIND_GROUP_ONLINE:
		return "online group " + o.GetGroup() + at("on")
	case v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE:
		return "offline group " + o.GetGroup() + at("on")
	case v1.OperationKind_OPERATION_KIND_GROUP_SWITCH:
		return "switch group " + o.GetGroup() + at("to")
	case v1.OperationKind_OPERATION_KIND_SITE_SWITCH:
		return "switch group " + o.GetGroup() + " to site " + o.GetSite()
	case v1.OperationKind_OPERATION_KIND_GROUP_MIGRATE:
		return "migrate group " + o.GetGroup() + at("to")
	case v1.OperationKind_OPERATION_KIND_RESOURCE_ONLINE:
		return "online resource " + o.GetResource() + at("on")
	case v1.OperationKind_OPERATION_KIND_RESOURCE_OFFLINE:
		return "offline resource " + o.GetResource() + at("on")
	case v1.OperationKind_OPERATION_KIND_NODE_STOP:
		if o.GetDetach() {
			return "stop node " + o.GetNode() + ", detaching its groups"
		}
		return "stop node " + o.GetNode()
	case v1.OperationKind_OPERATION_KIND_NODE_EVACUATE:
		return "evacuate node " + o.GetNode()
	case v1.OperationKind_OPERATION_KIND_RESOURCE_ACTION:
		return "action " + o.GetAction() + " of resource " + o.GetResource() + at("on")
	}
	return "operation"
}
