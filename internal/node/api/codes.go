package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// The codes with which calls are refused.
const (
	CodeUsage         = errcode.Usage
	CodeBadConfig     = errcode.BadConfig
	CodeBadRequest    = errcode.BadRequest
	CodeStale         = errcode.Stale
	CodeNotFound      = errcode.NotFound
	CodeInvalid       = errcode.Invalid
	CodeConflict      = errcode.Conflict
	CodeNoQuorum      = errcode.NoQuorum
	CodeUnknown       = errcode.Unknown
	CodeFailed        = errcode.Failed
	CodeWaitedTooLong = errcode.WaitedTooLong
	CodePoint         = errcode.Point
	CodeUnreachable   = errcode.Unreachable
	CodeNotAllowed    = errcode.NotAllowed
	CodeRole          = errcode.Role
	CodeInternal      = errcode.Internal
)

// connectCodes translates for gRPC clients. Every other code is a failed precondition.
var connectCodes = map[string]connect.Code{
	errcode.Usage:         connect.CodeInvalidArgument,
	errcode.BadConfig:     connect.CodeInvalidArgument,
	errcode.BadRequest:    connect.CodeInvalidArgument,
	errcode.Stale:         connect.CodeAborted,
	errcode.NotFound:      connect.CodeNotFound,
	errcode.Invalid:       connect.CodeInvalidArgument,
	errcode.NoQuorum:      connect.CodeUnavailable,
	errcode.Unknown:       connect.CodeDeadlineExceeded,
	errcode.Failed:        connect.CodeUnknown,
	errcode.WaitedTooLong: connect.CodeDeadlineExceeded,
	errcode.Unreachable:   connect.CodeUnavailable,
	errcode.NotAllowed:    connect.CodePermissionDenied,
	errcode.Role:          connect.CodePermissionDenied,
	errcode.Internal:      connect.CodeInternal,
}

// fail makes the error with which a call is answered.
func fail(code, next, format string, args ...any) error {
	return failWith(&v1.ErrorDetail{Code: code, NextStep: next}, fmt.Sprintf(format, args...))
}

func failWith(d *v1.ErrorDetail, message string) error {
	e := connect.NewError(cmp.Or(connectCodes[d.GetCode()], connect.CodeFailedPrecondition), errors.New(message))
	detail, err := connect.NewErrorDetail(d)
	if err != nil {
		panic(fmt.Sprintf("api: an error detail of our own: %v", err))
	}
	e.AddDetail(detail)
	return e
}

// Answered turns an error of the backend into that of a call.
func Answered(err error) error {
	var refusal *Refusal
	var done *connect.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &done):
		return err
	case errors.As(err, &refusal):
		return failWith(&v1.ErrorDetail{Code: refusal.Code}, refusal.Message)
	case errors.Is(err, context.Canceled):
		return connect.NewError(connect.CodeCanceled, err)
	case errors.Is(err, context.DeadlineExceeded):
		return fail(CodeUnknown, "it may still take effect; check with: holdfast status",
			"the change was proposed, but nobody confirmed in time that it was committed")
	default:
		return fail(CodeInternal, "", "%v", err)
	}
}
