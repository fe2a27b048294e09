package block

import (
	"errors"
	"time"
)

// Counters of a device's requests.
type Counters struct {
	Reads, ReadBytes, Writes, WriteBytes, Flushes, Zeroes, Errors int64
	// NoSpace counts those of the errors that are [ErrNoSpace].
	NoSpace int64
	// Sums of the time that requests took, waiting included.
	ReadTime, WriteTime time.Duration
	InFlight            int64
}

// Count a request that has ended.
func (c *Counters) Count(r *Request, took time.Duration, err error) {
	if err != nil {
		c.Errors++
		if errors.Is(err, ErrNoSpace) {
			c.NoSpace++
		}
	}
	switch r.Op {
	case Read:
		c.Reads++
		c.ReadBytes += r.Length
		c.ReadTime += took
	case Write:
		c.Writes++
		c.WriteBytes += r.Length
		c.WriteTime += took
	case Flush:
		c.Flushes++
	case Zero:
		c.Zeroes++
	}
}

// A Meter counts what is asked of a device that does not count by itself. It belongs to the loop.
type Meter struct {
	counters Counters
	free     *metered
}

// metered takes the place of a request's owner.
type metered struct {
	meter *Meter
	loop  Loop
	owner Owner
	begun time.Duration
	next  *metered
}

// Counters since the first request.
func (m *Meter) Counters() Counters { return m.counters }

// Submit a request to the device.
func (m *Meter) Submit(loop Loop, d Device, r *Request) {
	x := m.free
	if x == nil {
		x = &metered{}
	} else {
		m.free = x.next
	}
	*x = metered{meter: m, loop: loop, owner: r.Owner, begun: loop.Now()}
	r.Owner = x
	m.counters.InFlight++
	d.Submit(r)
}

// Completed implements [Owner].
func (x *metered) Completed(r *Request) {
	m, owner := x.meter, x.owner
	m.counters.InFlight--
	m.counters.Count(r, x.loop.Now()-x.begun, r.Err)
	*x = metered{next: m.free}
	m.free = x
	r.Owner = owner
	owner.Completed(r)
}
