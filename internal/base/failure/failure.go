// Package failure has the error that people are shown: with a code, and with what to do next.
package failure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// An Error is a refusal or a failure, of a command, a call or an operation.
type Error struct {
	// Code is one of package errcode.
	Code    string
	Message string
	// Next is what to do about it.
	Next string
	// Faults are the single causes, one line each.
	Faults []string
	Tags   errtag.Set
}

func (e *Error) Error() string { return e.Message }

// ErrorTags is for package errtag.
func (e *Error) ErrorTags() errtag.Set { return e.Tags }

// Then sets what to do next.
func (e *Error) Then(next string) *Error {
	e.Next = next
	return e
}

// Hint points to the help of a command.
func (e *Error) Hint(c interface{ CommandPath() string }) *Error {
	return e.Then(c.CommandPath() + " --help shows how it is used")
}

// Usage refuses what is wrong in itself.
func Usage(format string, args ...any) *Error {
	return &Error{Code: errcode.Usage, Message: fmt.Sprintf(format, args...)}
}

// Conflict refuses what does not fit the present state.
func Conflict(format string, args ...any) *Error {
	return &Error{Code: errcode.Conflict, Message: fmt.Sprintf(format, args...)}
}

// NotThere refuses a name that is none of these.
func NotThere(what, name string, names []string) *Error {
	return &Error{Code: errcode.NotFound, Message: fmt.Sprintf("there is no %s %q", what, name),
		Next: protoyaml.DidYouMean(name, names, what+"s")}
}

// Of returns the Error that err has, or a new one without a code.
func Of(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	if errors.Is(err, context.Canceled) {
		return &Error{Message: "interrupted"}
	}
	return &Error{Message: strings.TrimSpace(err.Error())}
}

// WithNext adds to what an error tells people to do.
func WithNext(err error, next string) error {
	e := *Of(err)
	e.Code = cmp.Or(e.Code, errcode.Failed)
	return e.Then(strings.TrimPrefix(e.Next+"; "+next, "; "))
}
