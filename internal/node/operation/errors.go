package operation

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// An Error is a refusal or a failure, of a call or of an operation.
type Error = failure.Error

// ErrCancelled is the cause with which a driver ends the context of a run that a person has cancelled.
var ErrCancelled = errors.New("cancelled")

// Refuse makes an [Error].
func Refuse(code, next, format string, args ...any) error {
	return &Error{Code: code, Next: next, Message: fmt.Sprintf(format, args...)}
}

// ErrorOf returns a new Error with the text of err, and with the code of the one that err wraps.
func ErrorOf(err error) *Error {
	e := Error{Code: errcode.Failed}
	if inner, ok := errors.AsType[*Error](err); ok {
		e = *inner
	} else if refused, ok := errors.AsType[*state.Refused](err); ok {
		e.Code = refused.Code
	}
	e.Message = err.Error()
	return &e
}

// HasCode says whether err has one of the codes.
func HasCode(err error, codes ...string) bool {
	return err != nil && slices.Contains(codes, ErrorOf(err).Code)
}

// Unanswered says whether a daemon or a quorum was away. The call may have taken effect all the same.
func Unanswered(err error) bool {
	return HasCode(err, errcode.Unreachable, errcode.Unknown, errcode.NoQuorum)
}
