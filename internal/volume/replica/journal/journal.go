// Package journal is the open log of a replica: its header, its change map, and the batches that the volumes lack. It
// appends, flushes, reads and repairs them, and alone moves the log's offsets. It knows no roles, members or volumes.
// Rules such as L1 are those of package replica.
package journal

import (
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/onloop"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const page = logformat.Page

// An Owner has the log's volume, and decides when the log closes.
type Owner interface {
	// Submit and Length are those of the volume.
	Submit(q *block.Request)
	Length() int64

	// Recovered reports whether the log has been read to its end.
	Recovered() bool
	// Fail closes the log, and Failure returns the first such error. Closing is also true after a stop.
	Fail(err error)
	Failure() error
	Closing() bool
	// Wait blocks until a condition holds. It returns false if the log is closing.
	Wait(holds func() bool) bool
	// Busy counts writes as they begin and end. The log must not be dropped while one is under way.
	Busy(writes int)

	// Stir follows each answer of the disk to a batch, and Advanced each move of Written or Durable.
	Stir()
	Advanced()
	// Needed is the offset from which the volumes or a Secondary may yet want the log.
	Needed() int64
}

// Memory is shared by the logs of one loop.
type Memory struct {
	// Spare is how many bytes busy logs may keep together, beyond their own.
	Spare int64
	used  int64
}

// A Log lasts until its first failure. Its owner then makes a new one, and reads the disk again.
type Log struct {
	owner  Owner
	fibers *onloop.Fibers
	loop   block.Loop
	memory *Memory
	id     logformat.ID
	// unit is the longest batch.
	unit int64

	// header is the header as it is durable. After recovery only WriteHeader replaces it.
	header *replicapb.Header
	// firstSlot is the offset of the copy that WriteHeader writes first. Recovery has used the other one.
	firstSlot int64
	changes   logformat.ChangeMap

	// applied is the end of the last batch that the volumes have. The offsets keep the order applied ≤ durable ≤
	// written ≤ head.
	applied logformat.Mark
	// head is the end of the last batch that was appended.
	head logformat.Mark
	// durable is the offset up to which the log survives a power failure.
	durable int64
	// written is the offset up to which the log's disk has answered all writes.
	written int64
	// wanted is the offset that somebody waits for durable to reach.
	wanted int64
	// awaiters counts the fibers that wait for durable to move.
	awaiters int
	// flushes is held during a flush of the log, so that no two overlap.
	flushes fiber.Lock

	// batches are all batches between applied and head, in order and without a gap.
	batches []*logformat.Batch
	// cache is the tail of batches whose data the log keeps in memory.
	cache []*logformat.Batch
	// writing is the tail of batches that lies beyond written.
	writing []*logformat.Batch
	// configs are the configurations that the notes in batches carry.
	configs []*replicapb.Config
	index   logformat.Index
	readers int

	writeFailed bool
}

// New returns a log that has read nothing.
func New(o Owner, f *onloop.Fibers, loop block.Loop, m *Memory, id logformat.ID, unit int64) Log {
	return Log{owner: o, fibers: f, loop: loop, memory: m, id: id, unit: unit}
}

func (l *Log) do(q *block.Request) error { return transfer.Do(l.fibers, l.owner.Submit, q) }

// Header is the durable one, or nil before it is read.
func (l *Log) Header() *replicapb.Header { return l.header }

// Changes names every region that a batch has changed.
func (l *Log) Changes() *logformat.ChangeMap { return &l.changes }

// Applied is the end of the last batch that the volumes have.
func (l *Log) Applied() logformat.Mark { return l.applied }

// Durable is the offset up to which the log survives a power failure.
func (l *Log) Durable() int64 { return l.durable }

// Written is the offset up to which the disk has answered all writes.
func (l *Log) Written() int64 { return l.written }

// Head is the end of the last batch.
func (l *Log) Head() logformat.Mark { return l.head }

// Batches are all between Applied and Head.
func (l *Log) Batches() []*logformat.Batch { return l.batches }

// Configs are those that the notes in Batches carry.
func (l *Log) Configs() []*replicapb.Config { return l.configs }

// Index finds the writes of Batches.
func (l *Log) Index() *logformat.Index { return &l.index }

// Writing counts the batches beyond Written.
func (l *Log) Writing() int { return len(l.writing) }

// IsAwaited reports whether a fiber waits for Durable to move.
func (l *Log) IsAwaited() bool { return l.awaiters > 0 }

// WriteFailed reports whether the disk has failed a batch or a flush.
func (l *Log) WriteFailed() bool { return l.writeFailed }
