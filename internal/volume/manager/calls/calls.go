// Package calls is how the volume manager and its parts take commands, ask other services, refuse a request, and try
// again.
package calls

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// A Service answers a request of its protocol. Its errors are of type [*Error].
type Service interface {
	Call(ctx context.Context, q proto.Message) (proto.Message, error)
}

// Ask a service for an answer of type R.
func Ask[R proto.Message](ctx context.Context, s Service, q proto.Message) (none R, _ error) {
	r, err := s.Call(ctx, q)
	if err != nil {
		return none, err
	}
	return r.(R), nil
}

// Tell a service something whose answer is empty.
func Tell(ctx context.Context, s Service, q proto.Message) error {
	_, err := s.Call(ctx, q)
	return err
}

// An Error is the answer to a request that was not carried out, by the manager or by a service that it has asked.
type Error struct {
	Kind    Kind
	Message string
	Tags    errtag.Set
	// Plex has failed while iod prepared a table. The table may do without it.
	Plex *iodpb.PlexFailed
	// Unknown: the service is of an older release, which does not have the request.
	Unknown bool
	// Unanswered: the master has gone during a command, which it may have carried out.
	Unanswered bool
	// Cause is the driver's own form of the error.
	Cause error
}

func (e *Error) Error() string { return e.Message }

// ErrorTags is for [errtag.Of].
func (e *Error) ErrorTags() errtag.Set { return e.Tags }

// Kind of an error: what the caller can do about it.
type Kind uint8

const (
	// Other: something unexpected has happened.
	Other Kind = iota
	// Invalid in any state.
	Invalid
	// NotFound: it names something that is not here.
	NotFound
	// Refused: something else has to happen first.
	Refused
	// Stale: things have changed meanwhile, and a second try may succeed.
	Stale
	// Unavailable: the service does not answer, or is busy.
	Unavailable
	// Lost: it was done, and what was written last may be lost.
	Lost
)

// Errorf returns an [*Error] of this kind. It has the tags of the errors that it quotes.
func (k Kind) Errorf(format string, args ...any) error {
	e := &Error{Kind: k, Message: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		if quoted, ok := arg.(error); ok {
			e.Tags |= errtag.Of(quoted)
		}
	}
	return e
}

// KindOf an error.
func KindOf(err error) Kind {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	return Other
}
