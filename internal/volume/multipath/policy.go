package multipath

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A Policy chooses among the working paths of the best rank.
type Policy string

const (
	// LeastQueue takes the path with the fewest requests. It is the default.
	LeastQueue Policy = terms.PolicyLeastQueue
	// RoundRobin takes each in turn.
	RoundRobin Policy = terms.PolicyRoundRobin
	// Latency takes the one that is expected to answer first.
	Latency Policy = terms.PolicyLatency
	// ActivePassive takes the first.
	ActivePassive Policy = terms.PolicyActivePassive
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
	Unused    State = terms.PathUnused // the disk is not open
	Active    State = terms.PathActive
	Standby   State = terms.PathStandby
	Unstable  State = terms.PathUnstable
	Checking  State = terms.PathChecking
	Failed    State = terms.PathFailed
	WrongDisk State = terms.PathWrongDisk
	Disabled  State = terms.PathDisabled
)

// Works reports whether a path in this state can take requests.
func (s State) Works() bool { return terms.PathWorks(string(s)) }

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
