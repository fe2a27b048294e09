package files

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// history is what the programs have asked and were told.
type history struct {
	operations []*operation
	nameOps    []*nameOp
	holders    []holder
	// count is the highest number that was written under the lock and then unlocked.
	count uint64
	// flocks counts the tries to get one.
	flocks int
}

// operation is a read or write of a cell, or of the log.
type operation struct {
	boot         *boot
	began, ended int64
	file         string
	cell         int
	writes       bool
	value        uint64
	records      []uint64
	synced       bool
	// follows is the piece before it in the same append; nil: none.
	follows *operation
}

// mayBeLost says whether a write has no promise: its node has died before any sync.
func (op *operation) mayBeLost() bool { return op.ended == Unended || op.boot.dead && !op.synced }

func (p *program) begin(op *operation) *operation {
	op.boot, op.began, op.ended = p.boot, p.w.step(), Unended
	p.w.operations = append(p.w.operations, op)
	return op
}

func (p *program) end(op *operation) { op.ended = p.w.step() }

// synced notes an fsync that began at a step. It covers the node's own writes, and those of nodes that lived then.
func (w *world) synced(file string, by *boot, began int64) {
	for _, op := range w.operations {
		if op.writes && op.file == file && op.ended < began && (op.boot == by || op.boot.leaseEnd == forEver) {
			op.synced = true
		}
	}
}

// judgeCells checks that each cell is a register (FS-A to FS-C).
func (w *world) judgeCells() {
	for cell := range cells {
		var history []Access
		for _, op := range w.operations {
			if op.file == cellFile && op.cell == cell {
				history = append(history, Access{
					Session: op.boot.session, Began: op.began, Ended: op.ended, Writes: op.writes, Value: op.value,
					MayBeLost: op.mayBeLost(),
				})
			}
		}
		if !Linearizable(history) {
			w.found("cell %d is not linearizable", cell)
			for _, a := range history {
				w.note("cell", "%+v", a)
			}
		}
	}
}

// judgeLog checks that each read has each earlier append once, and in the order in which they were made.
func (w *world) judgeLog() {
	var appends []*operation
	for _, op := range w.operations {
		if op.file == logFile && op.writes {
			appends = append(appends, op)
		}
	}
	for _, read := range w.operations {
		if read.file != logFile || read.writes || read.ended == Unended {
			continue
		}
		places := map[uint64]int{}
		for i, record := range read.records {
			if _, twice := places[record]; twice && record != 0 { // a lost append may leave zeroes
				w.found("%s reads record %d twice", read.boot.name, record)
			}
			places[record] = i
		}
		var last *operation
		for _, op := range appends {
			place, there := places[op.value]
			switch {
			case !there && op.ended < read.began && (!op.mayBeLost() || op.boot == read.boot):
				w.found("%s misses record %d of %s at step %d", read.boot.name, op.value, op.boot.name, read.began)
			case !there:
			case op.follows != nil && !op.follows.mayBeLost() && places[op.follows.value] != place-1:
				w.found("%s reads the append of record %d torn", read.boot.name, op.value)
			case last != nil && last.ended < op.began && places[last.value] > place:
				w.found("%s reads record %d before %d", read.boot.name, op.value, last.value)
			default:
				last = op
			}
		}
	}
}

type holder struct {
	program *program
	lock    *fspb.Lock
}

// locked checks FS-D.
func (w *world) locked(p *program, lock *fspb.Lock) {
	w.seen["lock"]++
	for _, other := range w.holders {
		if other.program.Lease() > 0 && p.Lease() > 0 && locks.Excludes(other.lock, lock) {
			w.found("%s and %s both have the lock", other.program.boot.name, p.boot.name)
		}
	}
	w.holders = append(w.holders, holder{p, lock})
}

func (w *world) unlocked(p *program) {
	w.holders = slices.DeleteFunc(w.holders, func(h holder) bool { return h.program == p })
}
