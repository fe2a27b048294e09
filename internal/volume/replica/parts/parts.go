// Package parts has what all parts of a replica share: its open log, its fibers, and a view of the member that they
// can't change. What only one part needs, that part declares. Package replica lists the rules L1 to L15.
package parts

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/onloop"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/journal"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// Retry is the pause after work on a disk has failed.
	Retry = time.Second
	// Tick is how often conditions that depend on the clock are checked.
	Tick = 250 * time.Millisecond
)

// HoleUnits is the most that one patch zeroes.
const HoleUnits = 64

// A Base lasts as long as its replica. Its Log is empty while the log is closed.
type Base struct {
	Member
	Workers
	*journal.Log
	*onloop.Fibers
	Loop block.Loop
	// LogVolume holds the log.
	LogVolume Volume
	// Unit is the longest batch.
	Unit int64
	// NewID returns a random number that is not 0.
	NewID func() uint64
}

// A Member is this site's part in the replica.
type Member interface {
	// Table is what the volume manager has last ordered.
	Table() *replicapb.Table
	// Role is the one in which it acts. It differs from the header's during a change of roles.
	Role() replicapb.Role
	// Usable reports whether the volumes with the log are a state that a Primary had.
	Usable() bool
	// Volume returns one that the replica can use, or nil.
	Volume(number uint32) Volume
	// Announce an event. Package eventcode lists the codes.
	Announce(code, format string, args ...any)
}

// Workers are the fibers that use the open log. It is opened again only when all have returned.
type Workers interface {
	StartWorker(run func())
	// Recovered is true from the end of recovery until the log closes.
	Recovered() bool
	// Fail closes the log, and Failure returns the first such error. Closing is also true after a stop.
	Fail(err error)
	Failure() error
	Closing() bool
	// Wait and WaitFor report whether the condition holds. They return false once the log is closing.
	Wait(holds func() bool) bool
	WaitFor(d time.Duration, holds func() bool) bool
}

// A Volume as it is below the replica. Equal values are the same volume.
type Volume interface {
	mending.Volume
	Info() block.Info
	// Has reports whether a range lies within it.
	Has(offset, length int64) bool
	// MarkDirty makes the next checkpoint flush it.
	MarkDirty()
	// SetWriteError makes the writes of its users fail. nil ends that.
	SetWriteError(err error)
}

// Primary reports whether the member acts as one.
func (b *Base) Primary() bool { return b.Role() == replicapb.Role_ROLE_PRIMARY }

// Do one request, and wait for it.
func (b *Base) Do(to func(*block.Request), q *block.Request) error {
	return transfer.Do(b.Fibers, to, q)
}

// Never is the condition of a plain pause.
func Never() bool { return false }
