package multipath

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A Policy chooses among the working paths of the best rank.
type Policy string

const (
	// LeastQueue takes the path with the fewest requests. It is the default.
	LeastQueue Policy = "least-queue"
	// RoundRobin takes each in turn.
	RoundRobin Policy = "round-robin"
	// Latency takes the one that is expected to answer first.
	Latency Policy = "latency"
	// ActivePassive takes the first.
	ActivePassive Policy = "active-passive"
)

// Policies are all that there are.
var Policies = []Policy{LeastQueue, RoundRobin, Latency, ActivePassive}

// choose a path that is up; nil: there is none but these.
func (d *Disk) choose(but []*path) (best *path) {
	for _, p := range d.paths {
		if p.phase == up && !slices.Contains(but, p) && (best == nil || d.better(p, best)) {
			best = p
		}
	}
	return best
}

func (d *Disk) better(p, q *path) bool {
	queue, other := p.counters.InFlight, q.counters.InFlight
	switch {
	case p.flaps != q.flaps:
		return q.flaps
	case p.Rank != q.Rank:
		return p.Rank < q.Rank
	case d.policy == ActivePassive:
		return false
	case d.policy == Latency:
		return time.Duration(queue+1)*p.latency < time.Duration(other+1)*q.latency
	case d.policy == RoundRobin || queue == other:
		return p.turn < q.turn
	}
	return queue < other
}

// A State is what people are shown of a path.
type State string

// The states. A path in one of the first four works.
const (
	Unused    State = "unused" // the disk is not open
	Active    State = "active"
	Standby   State = "standby"
	Unstable  State = "unstable"
	Checking  State = "checking"
	Failed    State = "failed"
	WrongDisk State = "wrong-disk"
	Disabled  State = "disabled"
)

// Works reports whether a path in this state can take requests.
func (s State) Works() bool { return s == Unused || s == Active || s == Standby || s == Unstable }

// Status of a path.
type Status struct {
	Device string
	State  State
	// Reason why it has failed last; nil: it never has.
	Reason   error
	Counters block.Counters
	Failures int64
	Latency  time.Duration
}

// Status of all paths.
func (d *Disk) Status() (all []Status) {
	for _, p := range d.paths {
		all = append(all, Status{p.Device, d.stateOf(p), p.reason, p.counters, p.failures, p.latency})
	}
	return all
}

func (d *Disk) stateOf(p *path) State {
	_, wrong := p.reason.(wrongDisk)
	switch best := d.choose(nil); {
	case p.Disabled:
		return Disabled
	case p.phase != up && p.pause == 0:
		return Checking
	case p.phase != up && wrong:
		return WrongDisk
	case p.phase != up:
		return Failed
	case p.flaps:
		return Unstable
	case p == best || d.policy != ActivePassive && p.Rank == best.Rank:
		return Active
	}
	return Standby
}
