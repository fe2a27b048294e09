package apiview

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
)

// CheckText words a check of a service.
func CheckText(c *v1.ServiceCheck) string {
	return human.Either(c.GetNode() == "", "", c.GetNode()+": ") + c.GetText()
}

// JudgeChecks returns the warnings of a service's plan, and an error with the checks that have failed.
func JudgeChecks(plan *v1.ServiceRun) (warnings []string, _ error) {
	var failed []string
	for _, c := range plan.GetChecks() {
		switch c.GetResult() {
		case v1.ServiceCheck_RESULT_FAILED:
			failed = append(failed, CheckText(c))
		case v1.ServiceCheck_RESULT_WARNING:
			warnings = append(warnings, "warning: "+CheckText(c))
		}
	}
	if failed == nil {
		return warnings, nil
	}
	refusal := failure.Conflict("%s failed", human.Count(len(failed), "check"))
	refusal.Faults = failed
	return warnings, refusal
}
