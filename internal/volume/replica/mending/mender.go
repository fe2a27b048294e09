// Package mending gets the bad blocks of a replica's volumes from other members, and lends blocks to them. It writes
// one back only if a checksum or a position in the log proves it right: the rule L13 of package replica.
package mending

import (
	"errors"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/onloop"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/badblocks"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/journal"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const page = logformat.Page

// ErrStopped ends work whose log has closed.
var ErrStopped = errors.New("the replica has stopped here")

// A Volume is one of the replica, without what only the log has. Equal values are the same volume.
type Volume interface {
	Name() string
	Number() uint32
	Length() int64
	Submit(q *block.Request)
	// Prover takes a block as the Data of a Read, and writes it back if a checksum proves it. It may be nil.
	Prover() func(*block.Request)
}

// A Lender is another member. Equal values are the same member.
type Lender interface {
	Name() string
	// Lends reports whether it is connected, and knows the question.
	Lends() bool
	// Differs reports whether its volumes have failed a verification.
	Differs() bool
	Timeout() time.Duration
	// Borrow sends a question, whose answer goes to [Mender.TakeLoan]. isCut reports whether none will come.
	Borrow(id uint64, q *replicapb.Borrow) (isCut func() bool)
}

// An Applier writes the log to the volumes, in rounds.
type Applier interface {
	// Idle reports whether no round is under way.
	Idle() bool
	// Pause lets no round begin, Occupy takes the place of one, and Hurry has them begin at once.
	Pause() (end func())
	Occupy() (end func())
	Hurry() (end func())
}

// A Member is the replica at this site.
type Member interface {
	// Volume returns nil for one that can't be used.
	Volume(number uint32) Volume
	// Lenders are those that lend now, the best first.
	Lenders() []Lender
	// ReadOnce reads a volume with the log up to an offset, and mends nothing. Users see the log up to Visible.
	ReadOnce(v Volume, q *block.Request, visible int64) error
	Visible() int64

	// Usable reports whether the volumes with the log are a state that a Primary had.
	Usable() bool
	// Follows reports whether a Primary sends batches.
	Follows() bool
	Leaving() bool
	// Closing is true once the log closes. The waits return false then.
	Closing() bool
	Wait(holds func() bool) bool
	WaitFor(d time.Duration, holds func() bool) bool

	Announce(code, format string, args ...any)
	Random() uint64
}

// A Mender is the part of a replica that gets bad blocks from other members: L13.
type Mender struct {
	member  Member
	applier Applier
	log     *journal.Log
	fibers  *onloop.Fibers
	loop    block.Loop
	// chunk is how much of a suspected range is read at once.
	chunk int64

	Bad badblocks.Set
	// suspects are ranges that somebody wants to be read.
	suspects []*replicapb.Range
	// loans are the requests for blocks that wait for an answer, by their numbers.
	loans map[uint64]*loan
	// inWork counts the blocks in work, which are at most AtOnce.
	inWork int
	// haltAt is the offset beyond which nothing is applied now, or 0 if there is no such limit.
	haltAt int64
	// halting is held by the fiber that sets haltAt.
	halting fiber.Lock
	// toldUntil has, by event code, when it may be announced again.
	toldUntil map[string]time.Duration
}

// New returns a mender that knows no bad blocks. It lasts as long as the log stays open.
func New(m Member, a Applier, log *journal.Log, f *onloop.Fibers, loop block.Loop, chunk int64) Mender {
	return Mender{member: m, applier: a, log: log, fibers: f, loop: loop, chunk: chunk}
}

// HasSuspects reports whether ranges wait to be read.
func (m *Mender) HasSuspects() bool { return len(m.suspects) > 0 }

func (m *Mender) do(to func(*block.Request), q *block.Request) error {
	return transfer.Do(m.fibers, to, q)
}
