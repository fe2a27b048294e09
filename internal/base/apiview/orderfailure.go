package apiview

import (
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
)

// OrderFailure tells a refusal, which has changed nothing, from a failure. An offline that has set its hold has
// changed something, even if it never showed progress.
func OrderFailure(op *v1.Operation, progressed bool) *failure.Error {
	f := &failure.Error{Code: errcode.Conflict, Message: OrderName(op) + " was refused: " + op.GetMessage()}
	moved := op.GetKind() == v1.OperationKind_OPERATION_KIND_SITE_SWITCH // its refusals come before it begins
	if progressed || moved || op.GetHeld() || olderHold(op) {
		f = &failure.Error{Code: errcode.Failed, Message: OrderName(op) + " failed: " + op.GetMessage()}
	}
	if op.GetGroup() != "" {
		f.Next = "holdfast explain group " + op.GetGroup() + " says more"
	}
	return f
}

// olderHold is how clusters before protocol 4 tell of the hold.
func olderHold(op *v1.Operation) bool {
	return strings.Contains(op.GetMessage(), op.GetGroup()+terms.HeldBut)
}
