package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	protectionOff  = replicapb.Protection_PROTECTION_UNSPECIFIED
	protectionFail = replicapb.Protection_PROTECTION_FAIL
)

// A throttle is why writes wait, or fail. The zero value lets them pass.
type throttle struct {
	cause cause
	// subject is the name of the member or the ticket, or the trouble of a volume.
	subject string
	fails   bool
}

type cause uint8

const (
	bySynchronous cause = iota + 1
	byLatency
	byLog
	byVolume
	byTicket
	byDeadline
)

func (t throttle) String() string {
	does := "writes wait"
	if t.fails {
		does = "writes fail"
	}
	switch t.cause {
	case bySynchronous:
		return fmt.Sprintf("%s: %s is not accepting them, and synchronous is set to fail", does, t.subject)
	case byLatency:
		return fmt.Sprintf("%s: %s is too far behind (latency protection)", does, t.subject)
	case byLog:
		return fmt.Sprintf("%s: the log is full of writes that %s has not received (log protection)", does, t.subject)
	case byVolume:
		return fmt.Sprintf("%s: the log is full, and %s", does, t.subject)
	case byTicket:
		return fmt.Sprintf("%s: %s is not accepting them, and may take the global group over; see holdfast status",
			does, t.subject)
	case byDeadline:
		return fmt.Sprintf("reads and %s: the ticket of %s has expired on this node; see holdfast status",
			does, t.subject)
	}
	return ""
}

func (t throttle) err() error { return fmt.Errorf("%w: %v", block.ErrIO, t) }

// strictestThrottle for the next write. Failing goes before waiting.
func (r *replica) strictestThrottle() (strictest throttle) {
	if fault := r.applyFault(); fault != "" && !r.hasRoom() && r.appendHolds == 0 {
		return throttle{byVolume, fault, true}
	}
	if t := r.byTicket(); t.fails {
		return t
	}
	for _, l := range r.links {
		for _, t := range [...]throttle{l.bySynchronous(), l.byLatency(), l.byLog()} {
			if t.fails {
				return t
			}
			strictest = cmp.Or(strictest, t)
		}
	}
	return strictest
}

// protected reports whether the log keeps what the member lacks, and protections count.
func (l *link) protected() bool { return l.logged && l.activity() != stopped }

// behind reports whether the member lags beyond its marks: the high ones, or the low ones.
func (l *link) behind(low bool) bool {
	s, r := l.settings(), l.replica
	if l.acked >= r.Head().Offset {
		return false
	}
	writes, tenths := s.HighWrites, int64(10)
	if low {
		writes = min(s.LowWrites+1, s.HighWrites)
		tenths = 9
	}
	tooManyWrites := s.HighWrites > 0 && r.Head().Writes-l.ackedWrites >= writes
	tooManyBytes := s.HighBytes > 0 && r.Head().Offset-l.acked >= s.HighBytes*tenths/10
	tooOld := s.HighMilliseconds > 0 && l.lag().Milliseconds() >= s.HighMilliseconds*tenths/10
	return tooManyWrites || tooManyBytes || tooOld
}

func (l *link) byLatency() throttle {
	protection := l.settings().GetLatencyProtection()
	was := l.replica.throttle
	if protection == protectionOff || !l.protected() || !l.behind(was == throttle{byLatency, l.name, false}) {
		return throttle{}
	}
	if l.reachable() || protection == protectionFail {
		return throttle{byLatency, l.name, l.overdue()}
	}
	return throttle{}
}

func (l *link) byLog() throttle {
	r := l.replica
	room := r.unit
	if r.throttle == (throttle{byLog, l.name, false}) { // go on with some room, not write by write
		room += min(r.Ring().Size/20, 20<<20)
	}
	if !l.protected() || r.Head().Offset+room <= r.Ring().Limit(l.acked) {
		return throttle{}
	}
	switch protection := l.settings().GetLogProtection(); {
	case l.awaited && l.reachable() && !l.slow: // unflushed writes must not outrun a synchronous member
	case protection == replicapb.LogProtection_LOG_PROTECTION_UNSPECIFIED,
		protection == replicapb.LogProtection_LOG_PROTECTION_OFF:
		return throttle{}
	case l.reachable():
	case protection == replicapb.LogProtection_LOG_PROTECTION_FAIL:
		return throttle{byLog, l.name, l.overdue()}
	default:
		return throttle{}
	}
	return throttle{byLog, l.name, false}
}

// overrun turns the links to the change map whose part of the log a batch up to an offset overwrites: L8.
func (r *replica) overrun(end int64) {
	for _, l := range r.links {
		if !l.logged || end <= r.Ring().Limit(l.acked) {
			continue
		}
		l.logged = false
		switch protection := l.settings().GetLogProtection(); {
		case l.activity() == stopped:
		case protection == replicapb.LogProtection_LOG_PROTECTION_OFF,
			protection == replicapb.LogProtection_LOG_PROTECTION_OVERRIDE:
			l.stale = true
			r.announce("replica.stale", "the log has overflowed for %s, which gets nothing until it is resumed", l.name)
		case l.isBunker():
			r.announce("replica.overflowed", "the log has overflowed for bunker %s, whose log will begin anew", l.name)
		default:
			r.announce("replica.overflowed", "the log has overflowed for %s, which will catch up by the change map",
				l.name)
		}
	}
}

// lag is the age of the oldest write that the member lacks.
func (l *link) lag() time.Duration {
	r := l.replica
	if l.acked >= r.Head().Offset {
		return 0
	}
	return r.Loop.Now() - r.ages.of(l.acked, r.began)
}

// ages remembers when the log reached some offsets, by a clock that never steps. Old ones thin out.
type ages []age

type age struct {
	offset int64
	at     time.Duration
}

func (a *ages) note(offset int64, now time.Duration) {
	const step, most = 20 * time.Millisecond, 1024
	if n := len(*a); n > 0 && now-(*a)[n-1].at < step {
		return
	}
	if len(*a) == most {
		for i := range most / 4 {
			(*a)[i] = (*a)[2*i]
		}
		*a = slices.Delete(*a, most/4, most/2)
	}
	*a = append(*a, age{offset, now})
}

// of the batch at an offset, or a little earlier.
func (a ages) of(offset int64, unknown time.Duration) time.Duration {
	i, _ := slices.BinarySearchFunc(a, offset+1, func(x age, at int64) int { return cmp.Compare(x.offset, at) })
	if i == 0 {
		return unknown
	}
	return a[i-1].at
}
