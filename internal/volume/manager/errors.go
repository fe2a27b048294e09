package manager

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
)

// An Error is the answer to a request that was not carried out, by the manager or by a service that it has asked.
type Error struct {
	Kind    Kind
	Message string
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

// Errorf returns an [*Error] of this kind.
func (k Kind) Errorf(format string, args ...any) error {
	return &Error{Kind: k, Message: fmt.Sprintf(format, args...)}
}

// KindOf an error.
func KindOf(err error) Kind {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	return Other
}

// unknownThere says whether a request has failed because the service does not know it.
func unknownThere(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Unknown
}

func notFound(format string, args ...any) error { return NotFound.Errorf(format, args...) }
func refused(format string, args ...any) error  { return Refused.Errorf(format, args...) }
func stale(format string, args ...any) error    { return Stale.Errorf(format, args...) }
func invalid(format string, args ...any) error  { return Invalid.Errorf(format, args...) }

var (
	errStopping  = errors.New("this node's lease is over")
	errNoCluster = refused("this machine is not a node of a cluster, or its clusterd does not run: holdfast status")
	errNoLease   = transient{refused("this node has no lease from its cluster now: holdfast status")}
	errAwaited   = transient{refused("vold has restarted and has not heard of its cluster yet: its disk groups " +
		"are served meanwhile, and can't be changed before that: holdfast status")}
)

// transient marks an error whose cause may end by itself: V8.
type transient struct{ error }

func (p transient) Unwrap() error { return p.error }

func isTransient(err error) bool {
	causes := []error{
		diskgroup.ErrUndecided, diskgroup.ErrUnknown, diskgroup.ErrMissing, diskgroup.ErrTaken, session.ErrClosed,
	}
	return errors.As(err, new(transient)) || KindOf(err) == Stale || KindOf(err) == Unavailable ||
		slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// iodError is an answer of the data path. Its kind is meant for the manager, not for the manager's caller.
type iodError struct{ error }

func (e iodError) Error() string { return "data path: " + e.error.Error() }
func (e iodError) Unwrap() error { return e.error }

// forCaller gives an error the kind and the words that the caller of a command gets.
func forCaller(err error) error {
	inner, ofIod := errors.AsType[iodError](err)
	switch {
	case ofIod && KindOf(err) == Refused:
		return refused("%v", inner.error)
	case ofIod && KindOf(err) == Unavailable:
		return refused("the data path does not answer, so nothing can be changed now: %v; it is started again by "+
			"itself (systemctl status holdfast)", inner.error)
	case ofIod:
		return errors.New(err.Error())
	case errors.Is(err, layout.ErrInvalid):
		return invalid("%v", err)
	case errors.Is(err, session.ErrClosed), errors.Is(err, diskgroup.ErrTaken):
		return stale("%v", err)
	case errors.Is(err, layout.ErrNoSpace):
		return refused("%v", err)
	}
	return err
}
