package fair

import "time"

const (
	// mostWindow is in bytes, with the overhead of each request.
	mostWindow = 32 << 20
	// tolerance is how much longer pieces may take than in the least window.
	tolerance = 4.0 / 3
	// measureEvery is how often the window returns to its least size, since disks and loads change.
	measureEvery = 5 * time.Second
	// measureRounds are spent there. The best one counts, so that one stall does not make the disk seem slow.
	measureRounds = 3
)

// A window limits what the flows that give way have at a disk together: Q3.
//
// One piece at a time keeps a local disk busy, but a disk behind a network needs dozens. So the window grows as long
// as the pieces take hardly longer for it. If they do take longer, the disk has a queue, and the window shrinks.
type window struct {
	// least is the cost of one piece.
	least, size, used int64
	// stalls counts how often the window has forgotten its pieces.
	stalls int
	// moved is true if a piece has ended since the last look for a stall.
	moved bool

	round round
	// rounds counts those since the window has returned to its least size, at the time measured.
	rounds   int
	measured time.Duration
	// best is the least time for a byte in these rounds.
	best float64

	// trying is true in the round after the window has grown.
	trying bool
	// rest is the number of rounds until the next try, and pause is the rest after the next shrinking. Each try that
	// fails delays the others' requests, so tries get rarer.
	rest, pause int
}

func newWindow(least int64) window { return window{least: least, size: least} }

// A round is the pieces by which one size of the window is judged.
type round struct {
	cost int64
	took time.Duration
	// full is true if a piece had to wait. Otherwise a larger window would prove nothing.
	full bool
}

// A place is what one piece has of the window.
type place struct {
	cost   int64
	since  time.Duration
	stalls int
}

func (w *window) admits(cost int64) bool {
	if w.used+cost > w.size {
		w.round.full = true
		return false
	}
	return true
}

func (w *window) enter(cost int64, now time.Duration) place {
	w.used += cost
	return place{cost: cost, since: now, stalls: w.stalls}
}

func (w *window) leave(p place, now time.Duration) {
	if p.cost == 0 || p.stalls != w.stalls {
		return
	}
	w.used -= p.cost
	w.moved = true
	w.round.cost += p.cost
	w.round.took += now - p.since
	if w.round.cost >= 4*max(w.size, 2*w.least) {
		w.resize(now)
		w.round = round{}
	}
}

// resize the window at the end of a round.
func (w *window) resize(now time.Duration) {
	perByte := float64(w.round.took) / float64(w.round.cost)
	outdated := now >= w.measured+measureEvery || perByte < w.best/2
	if w.rounds >= measureRounds && outdated {
		w.size, w.rounds, w.measured = w.least, 0, now
		w.rest, w.pause = 0, 0
		return
	}
	if w.rounds == 0 || perByte < w.best {
		w.best = perByte
	}
	w.rounds++
	if w.rounds < measureRounds {
		return
	}

	step := max(w.least, w.size/4)
	tried := w.trying
	w.trying = false
	if perByte > tolerance*w.best {
		w.size = max(w.size-step, w.least)
		w.rest = w.pause
		if tried {
			w.pause = 2*w.pause + 1
		}
		return
	}
	if tried {
		w.pause = 0
	}
	w.rest--
	if w.rest < 0 && w.round.full {
		w.size = min(w.size+step, mostWindow)
		w.trying = true
	}
}

// forgetIfStalled makes room if no piece has ended since the last call. A disk may take half a minute for a bad sector,
// and serve other requests meanwhile.
func (w *window) forgetIfStalled() {
	if !w.moved {
		w.used = 0
		w.stalls++
	}
	w.moved = false
}
