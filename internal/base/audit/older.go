package audit

import (
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// Releases before cluster protocol 4 record a call as "WHO from WHERE: PROCEDURE OBJECT, FIELD, …".

// Listed is the part of that form after the procedure.
func (c *Call) Listed() string {
	parts := slices.Concat([]string{c.Object}, c.inAction, c.Details)
	return strings.TrimPrefix(strings.Join(parts, ", "), ", ")
}

var olderForm = regexp.MustCompile(`^(.*?) from .*?: (\w+/\w+) ?([^,]*)`)

// Parts of an event audit.done, in either form. They are empty for other events.
func Parts(e *v1.Event) (caller, procedure, object string) {
	if e.GetCode() != "audit.done" {
		return "", "", ""
	}
	if e.GetProcedure() != "" {
		return e.GetCaller(), e.GetProcedure(), e.GetObject()
	}
	if m := olderForm.FindStringSubmatch(e.GetMessage()); m != nil {
		return m[1], m[2], m[3]
	}
	return "", "", ""
}
