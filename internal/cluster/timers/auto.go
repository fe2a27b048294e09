package timers

import (
	"time"

	holdfastv1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// AutoHeartbeat is the interval between heartbeats of a small cluster whose peerinact is auto, whatever that is at the
// moment: what is measured must not depend on what follows from it.
const AutoHeartbeat = 30 * time.Millisecond

// autoRate is how many heartbeats a second a node sends on one link before auto makes them rarer. At AutoHeartbeat
// each of 32 nodes would send a thousand, and idle at several percent of a core.
const autoRate = 300

// Heartbeat is the interval of Effective for a cluster of so many nodes. Rarer heartbeats show in what guards measure,
// and so keep an automatic peerinact long enough. They are never rarer than with the default peerinact.
func Heartbeat(t *holdfastv1.Timers, nodes int) time.Duration {
	heartbeat, _, peerinact := Effective(t)
	if !t.GetPeerinactAuto() {
		return heartbeat
	}
	affordable := (time.Duration(nodes-1) * time.Second / autoRate).Truncate(time.Millisecond)
	return max(heartbeat, min(affordable, peerinact/10, DefaultPeerinact/10))
}

// steps of a peerinact that the cluster chooses.
var steps = [...]time.Duration{ShortestAuto, 400 * time.Millisecond, 600 * time.Millisecond, time.Second, LongestAuto}

// ShortestAuto and LongestAuto bound what a cluster chooses by itself.
const (
	ShortestAuto = 300 * time.Millisecond
	LongestAuto  = 2 * time.Second
)

// Enough is the peerinact at which half of the lease and half of the silence that is allowed are to spare, and a third
// of the time to stop, by the worst that was measured: the age of the newest heartbeat that a majority had
// acknowledged, a peer's silence, and the time until nothing ran any more.
func Enough(lease, silence, stop time.Duration) time.Duration {
	return max(lease*34/10, 2*silence, 6*stop)
}

// ForWrites is the step at which an eviction takes half of the lease, if each write of the log takes so long. It is at
// most the default: a disk that was busy once must not slow a day's failovers down beyond that.
func ForWrites(each time.Duration) time.Duration {
	step, _ := Step(min(10*each, DefaultPeerinact))
	return step
}

// Step is the lowest step that is at least d; false: there is none, and the longest has to do.
func Step(d time.Duration) (time.Duration, bool) {
	for _, s := range steps {
		if s >= d {
			return s, true
		}
	}
	return LongestAuto, false
}

// Shorter is the next step below d; 0: there is none.
func Shorter(d time.Duration) (next time.Duration) {
	for _, s := range steps {
		if s < d {
			next = s
		}
	}
	return next
}
