package calls

import (
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
)

// UnknownThere says whether a request has failed because the service does not know it.
func UnknownThere(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Unknown
}

// transient marks an error whose cause may end by itself: V8.
type transient struct{ error }

func (p transient) Unwrap() error { return p.error }

// Transient marks an error, so that a command waits for its cause to end.
func Transient(err error) error { return transient{err} }

// IsMarkedTransient reports whether an error comes from [Transient].
func IsMarkedTransient(err error) bool { return errors.As(err, new(transient)) }

// IsTransient reports whether an error is marked so, or is of a kind that ends by itself.
func IsTransient(err error) bool {
	causes := []error{
		diskgroup.ErrUndecided, diskgroup.ErrUnknown, diskgroup.ErrMissing, diskgroup.ErrTaken, session.ErrClosed,
	}
	return IsMarkedTransient(err) || KindOf(err) == Stale || KindOf(err) == Unavailable ||
		slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// IodError is an answer of the data path. Its kind is meant for the manager, not for the manager's caller.
type IodError struct{ Err error }

func (e IodError) Error() string { return "data path: " + e.Err.Error() }

func (e IodError) Unwrap() error { return e.Err }

// ForCaller gives an error the kind and the words that the caller of a command gets.
func ForCaller(err error) error {
	inner, ofIod := errors.AsType[IodError](err)
	switch {
	case ofIod && KindOf(err) == Refused:
		return Refused.Errorf("%v", inner.Err)
	case ofIod && KindOf(err) == Unavailable:
		return Refused.Errorf("the data path does not answer, so nothing can be changed now: %v; it is started again "+
			"by itself (systemctl status holdfast)", inner.Err)
	case ofIod:
		return errtag.Of(err).Errorf("%v", err)
	case errors.Is(err, layout.ErrInvalid):
		return Invalid.Errorf("%v", err)
	case errors.Is(err, session.ErrClosed), errors.Is(err, diskgroup.ErrTaken):
		return Stale.Errorf("%v", err)
	case errors.Is(err, layout.ErrNoSpace):
		return Refused.Errorf("%v", err)
	}
	return err
}

// TextOr returns the text of an error, or another one if it is nil.
func TextOr(err error, otherwise string) string {
	if err == nil {
		return otherwise
	}
	return err.Error()
}

// NoSpace reports whether an error of iod says that a disk is full.
func NoSpace(err error) bool { return errtag.Of(err).Has(errtag.NoSpace) }

// AwaitsZeroing marks the error of a command that has changed nothing, because some site zeroes space in the
// background. The command holds no lock meanwhile, so a takeover does not wait for it.
type AwaitsZeroing struct{ Err error }

func (a AwaitsZeroing) Error() string { return a.Err.Error() }
func (a AwaitsZeroing) Unwrap() error { return a.Err }
