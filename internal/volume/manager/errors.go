package manager

import (
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
)

// The manager's callers need not know package calls.
type (
	Error   = calls.Error
	Kind    = calls.Kind
	Service = calls.Service
	Caller  = calls.Caller
)

// The kinds of errors.
const (
	Other       = calls.Other
	Invalid     = calls.Invalid
	NotFound    = calls.NotFound
	Refused     = calls.Refused
	Stale       = calls.Stale
	Unavailable = calls.Unavailable
	Lost        = calls.Lost
)

// KindOf an error.
func KindOf(err error) Kind { return calls.KindOf(err) }

func notFound(format string, args ...any) error { return NotFound.Errorf(format, args...) }
func refused(format string, args ...any) error  { return Refused.Errorf(format, args...) }
func stale(format string, args ...any) error    { return Stale.Errorf(format, args...) }
func invalid(format string, args ...any) error  { return Invalid.Errorf(format, args...) }

var (
	errStopping  = errors.New("this node's lease is over")
	errNoCluster = refused("this machine is not a node of a cluster, or its clusterd does not run: holdfast status")
	errNoLease   = calls.Transient(refused("this node has no lease from its cluster now: holdfast status"))
	errAwaited   = calls.Transient(refused("vold has restarted and has not heard of its cluster yet: its disk groups " +
		"are served meanwhile, and can't be changed before that: holdfast status"))
)
