package fair

import (
	"math"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	// pieceSize is the most bytes that a flow sends at a time while it gives way.
	pieceSize = 64 << 10
	// rotatingPieceSize takes its place on a disk that pays a seek for each piece.
	rotatingPieceSize = 256 << 10
	// overhead is what each request costs a disk beyond its length, in bytes.
	overhead = 16 << 10
	// slackPieces is how far a flow of normal priority may be ahead of another before it gives way.
	slackPieces = 16
	// creditSlacks is how far a flow can fall behind. So a quiet volume can't save up for a long burst.
	creditSlacks = 4

	// linger is how long a flow counts as active after a request.
	linger = 250 * time.Millisecond
	// tickEvery is how often a queue looks whether its disk has stalled.
	tickEvery = 100 * time.Millisecond
	// longestWait is far below the time that a mirror gives a copy, so a wait here fails none.
	longestWait = 5 * time.Second
)

// A flow is the requests of a volume for one disk: those of its users, or those of its copies and scrubs.
type flow struct {
	share      *Share
	background bool
	// account is the price of all that the flow has sent while the disk was shared.
	account int64
	// active is true while the queue lists the flow.
	active      bool
	activeUntil time.Duration
	// first and last of the jobs that wait.
	first, last *job
}

// The prices of a byte.
const (
	highPrice   = 1
	normalPrice = 4
	lowPrice    = 16
)

func (f *flow) price() int64 {
	switch {
	case f.background || f.share.priority == Low:
		return lowPrice
	case f.share.priority == Normal:
		return normalPrice
	}
	return highPrice
}

// A queue decides what goes to one disk next.
type queue struct {
	*Disks
	disk      block.Device
	pieceSize int64
	// lanes counts the volumes that have the disk.
	lanes  int
	active []*flow
	// lead is the highest account.
	lead   int64
	window window
	timer  block.Timer
}

func newQueue(all *Disks, disk block.Device) *queue {
	q := &queue{Disks: all, disk: disk, pieceSize: pieceSize}
	if disk.Info().Rotating {
		q.pieceSize = rotatingPieceSize
	}
	q.window = newWindow(q.pieceSize + overhead)
	q.timer.Fire = q.tick
	return q
}

func (q *queue) submit(f *flow, r *block.Request) {
	now := q.loop.Now()
	f.activeUntil = now + linger
	if !f.active {
		f.active = true
		q.active = append(q.active, f)
	}
	alone := f.first == nil && q.hasAlone(f, now)
	if alone || f.share.hurried {
		q.disk.Submit(r)
		return
	}
	q.enqueue(f, r, now)
	q.dispatch()
}

// dispatch sends all that may go now.
func (q *queue) dispatch() {
	q.dropIdle()
	for {
		f, allowance := q.next()
		switch {
		case f == nil:
			return
		case allowance > 0:
			q.send(f, allowance, false)
		case q.window.admits(min(f.first.unsent(), q.pieceSize) + overhead):
			q.send(f, q.pieceSize, true)
		default:
			if q.timer.Index == 0 {
				q.loop.Set(&q.timer, q.loop.Now()+tickEvery)
			}
			return
		}
	}
}

func (q *queue) dropIdle() {
	now := q.loop.Now()
	q.active = slices.DeleteFunc(q.active, func(f *flow) bool {
		f.active = f.first != nil || now < f.activeUntil
		return !f.active
	})
}

// next returns the flow whose turn it is, or nil if nothing waits. Its allowance is the number of bytes that it may
// send without regard to the window. With 0 it gives way: Q2.
func (q *queue) next() (turn *flow, allowance int64) {
	slack := slackPieces * q.pieceSize * normalPrice
	// Copies and scrubs are not among those to whom anybody gives way.
	users := false
	least := int64(math.MaxInt64)
	highest := Low
	for _, f := range q.active {
		f.account = max(f.account, q.lead-creditSlacks*slack)
		if !f.background {
			users = true
			least = min(least, f.account)
			highest = max(highest, f.share.priority)
		}
	}
	for _, f := range q.active {
		switch {
		case f.first == nil:
		case !users:
			return f, f.first.unsent()
		case !f.background && f.share.priority == highest && f.account <= least+slack:
			pieces := (least + slack - f.account) / f.price() / q.pieceSize
			return f, max(pieces, 1) * q.pieceSize
		case turn == nil || f.account < turn.account:
			turn = f
		}
	}
	return turn, 0
}

// tick keeps a disk that hangs, or one request that hangs, from holding requests here: Q4. Only the disk can give them
// back to their owners.
func (q *queue) tick() {
	q.window.forgetIfStalled()
	for _, f := range q.active {
		for f.first != nil && q.loop.Now()-f.first.since >= longestWait {
			q.send(f, f.first.unsent(), false)
		}
	}
	q.dispatch()
}

// sendAll that a flow has waiting.
func (q *queue) sendAll(f *flow) {
	for f.first != nil {
		q.send(f, f.first.unsent(), false)
	}
}
