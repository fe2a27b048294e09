package api

import (
	"context"
	"crypto"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// Backend is the node that a handler speaks for. Its methods may be called
// from many goroutines at once.
type Backend interface {
	PointBackend
	FenceBackend
	EventBackend
	// State returns what this node has applied. The caller only reads it, and
	// it never changes afterwards.
	State(ctx context.Context) (*statepb.State, error)
	// Local returns what this node knows by itself.
	Local(ctx context.Context) (*Local, error)
	// Submit has a command committed and returns once it is applied here, or
	// fails: with a *Refusal when the cluster said no, and with the context's
	// error when it is not known whether the command will be committed. It
	// sets the command's proposer and request number, and its format if 0.
	// operation is the number of the one that the command has started, else 0.
	Submit(ctx context.Context, c *statepb.Command) (operation uint64, err error)
	// Sign the public key of a user with the cluster's authority, and return the
	// certificate and those of all authorities that are trusted, PEM.
	Sign(ctx context.Context, user string, generation uint64, public crypto.PublicKey) (certificate, authorities []byte, err error)
	// SealAuthority encrypts the cluster's authority for a backup.
	SealAuthority(ctx context.Context, how *identity.Sealing) (*statepb.SealedAuthority, error)
	// MakeSecret makes the next generation of what all nodes share and keeps it
	// here; others fetch it once a command has named it.
	MakeSecret(ctx context.Context, what statepb.Rotate_What, generation uint64) (*statepb.Secret, error)
	// Watch ticks at least once after each time that the applied state or what
	// Local returns has changed, until ctx ends; then the channel is closed.
	// Ticks of a slow reader are merged.
	Watch(ctx context.Context) (<-chan struct{}, error)
}

// What a backend knows by itself are facts for the judgement of health.
type (
	Local       = health.Local
	Lease       = health.Lease
	Condition   = health.Reported
	PointStatus = health.PointStatus
)

// Refusal is the answer no: nothing was changed.
type Refusal struct {
	// Code is "HFnnnn", from the table in docs/reference/codes.md.
	Code string
	// Message says what was refused, why, and what to do.
	Message string
}

func (r *Refusal) Error() string { return r.Message }
