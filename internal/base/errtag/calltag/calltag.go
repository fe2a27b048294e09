// Package calltag carries the tags of an error in the answer to a call. It is apart from package errtag, since cores
// know no connections.
package calltag

import (
	"errors"
	"strconv"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
)

const header = "Holdfast-Error-Tags"

// With returns a handler's error in a form that sends these tags. Any but a [*connect.Error] stays as it is.
func With(err error, tags errtag.Set) error {
	failure, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return err
	}
	// Connect sends no headers of an error that has come from another server, so this is a new one.
	answer := connect.NewError(failure.Code(), failure.Unwrap())
	for _, detail := range failure.Details() {
		answer.AddDetail(detail)
	}
	answer.Meta().Set(header, strconv.FormatUint(uint64(tags.Wire()), 10))
	return answer
}

// Of returns the tags with which a server has answered.
func Of(err error) errtag.Set {
	failure, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return 0
	}
	number, err := strconv.ParseUint(failure.Meta().Get(header), 10, 32)
	if err != nil {
		number = 0
	}
	return errtag.FromWire(uint32(number), failure.Message())
}
