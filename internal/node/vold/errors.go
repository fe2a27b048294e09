package vold

import (
	"errors"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/errtag/calltag"
	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
)

// codes of the manager's errors in the API.
var codes = map[manager.Kind]string{
	manager.Invalid: errcode.Invalid, manager.NotFound: errcode.NotFound,
	manager.Refused: errcode.Conflict, manager.Stale: errcode.Stale,
}

// errorKinds of other daemons' errors for the manager.
var errorKinds = map[connect.Code]manager.Kind{
	connect.CodeInvalidArgument: manager.Invalid, connect.CodeNotFound: manager.NotFound,
	connect.CodeFailedPrecondition: manager.Refused, connect.CodeAborted: manager.Stale,
	connect.CodeDataLoss: manager.Lost, connect.CodeUnavailable: manager.Unavailable,
	connect.CodeCanceled: manager.Unavailable, connect.CodeDeadlineExceeded: manager.Unavailable,
}

// answered turns an error of the manager into that of a call.
func answered(err error) error { return calltag.With(withCode(err), errtag.Of(err)) }

func withCode(err error) error {
	e, ok := errors.AsType[*manager.Error](err)
	switch {
	case errors.Is(err, live.ErrClosed):
		return connect.NewError(connect.CodeUnavailable, err)
	case ok && e.Unanswered:
		return unanswered(e)
	case ok && e.Cause != nil: // as another node has answered
		return e.Cause
	case ok && codes[e.Kind] != "":
		err = &api.Refusal{Code: codes[e.Kind], Message: e.Message}
	}
	return api.Answered(err)
}

// unanswered gives people the manager's words. A failed connection keeps its code, since agents repeat those calls.
func unanswered(e *manager.Error) error {
	code := connect.CodeDeadlineExceeded
	if connect.CodeOf(e.Cause) == connect.CodeUnavailable {
		code = connect.CodeUnavailable
	}
	failure := connect.NewError(code, e)
	const next = "wait until holdfast volume cluster show names a master that runs; then look, and repeat if need be"
	if detail, err := connect.NewErrorDetail(&v1.ErrorDetail{Code: errcode.Unknown, NextStep: next}); err == nil {
		failure.AddDetail(detail)
	}
	return failure
}

// forManager turns the error of a call into one of the manager.
func forManager(err error) error {
	failure, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return err
	}
	e := &manager.Error{Kind: errorKinds[failure.Code()], Message: failure.Message(), Cause: failure}
	e.Tags = calltag.Of(failure)
	e.Unknown = failure.Code() == connect.CodeUnimplemented
	if !connect.IsWireError(failure) { // the connection has failed, at whatever point
		e.Kind = manager.Unavailable
	}
	for _, detail := range failure.Details() {
		if value, err := detail.Value(); err == nil && e.Plex == nil {
			e.Plex, _ = value.(*iodpb.PlexFailed)
		}
	}
	return e
}
