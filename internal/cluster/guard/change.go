package guard

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/timers"
)

// change of the timers of a running cluster. The nodes do not take it at one
// moment, and heartbeats that were sent by the timers before are still the newest
// for a while: nobody is suspected and no lease is lost for that.
type change struct {
	// A lease that was earned by longer timers may run until then. The engine is
	// not told before that this node runs by the new ones (L10).
	leaseEnd time.Duration
	calls    []uint64
}

// changeTimers from peerinact and heartbeat as they were; earned is what the
// lease was worth by them.
func (c *Core) changeTimers(inact, heartbeat, earned time.Duration) {
	if c.heartbeat < heartbeat {
		c.graceEnd = max(c.graceEnd, c.now+graceBeats*heartbeat)
	}
	if c.lease.state == leaseHeld && timers.Lease(c.inact) < timers.Lease(inact) {
		c.lease.carried = max(c.lease.carried, earned)
		c.change.leaseEnd = max(c.change.leaseEnd, c.lease.carried, c.lease.inherited)
	}
}

// roundEvery is the present interval between rounds. Each heartbeat says how often its sender counts on the others': a
// peer that goes by other timers, be it that it has yet to learn of a change, holds a lease that needs that (H6).
func (c *Core) roundEvery() time.Duration {
	every := c.heartbeat
	for _, p := range c.peers {
		if needs := p.info.Every; needs > 0 && !p.down {
			every = min(every, max(needs, timers.MinHeartbeat))
		}
	}
	return every
}

// hurry the next round if a peer counts on it earlier.
func (c *Core) hurry() {
	c.nextBeat = min(c.nextBeat, max(c.lastBeat+c.roundEvery(), c.now))
	c.soonest(c.nextBeat)
}

// answerConfigure at once, or as soon as guard may.
func (c *Core) answerConfigure(call uint64) {
	c.change.calls = append(c.change.calls, call)
	if c.lease.state == leaseHeld {
		c.updateLease() // the configuration may have ended it
	}
	c.finishChange()
}

// confirmAt is when guard may answer a configuration (L10). The cluster then no longer waits for a lease that was
// earned by longer timers or in an older view. So that lease must be over, and so must the stop that follows it.
func (c *Core) confirmAt() time.Duration {
	switch {
	case c.lease.state == leaseHeld:
		return c.change.leaseEnd
	case c.stop.unconfirmed:
		return c.stop.provenAt
	}
	return 0
}

// finishChange answers the configurations, once it may.
func (c *Core) finishChange() {
	if at := c.confirmAt(); c.now < at {
		c.soonest(at)
		return
	}
	for _, call := range c.change.calls {
		c.done(call, nil)
	}
	c.change.calls, c.change.leaseEnd = nil, 0
}
