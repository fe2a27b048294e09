package guard

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/timers"
)

const (
	// Day is for how many hours a maximum counts, and how many have to be known before a short peerinact suits this
	// node.
	day = 24
	// held is for how many hours the longest peerinact is kept after a living node was evicted.
	held = 7 * day
)

// Record of what this guard and those before it have measured.
type Record = guardpb.Record

// pace is how regular this node and its peers are. Maxima are kept, by the hour of this guard's own time: one pause a
// day would hide in any average. What it costs to be wrong decides what counts: a peer that was paused, or silent for
// so short a time that a longer peerinact would have borne it; not a crash, a cut, or a silence that was announced.
type pace struct {
	record  *Record
	running time.Duration // of the hour that is under way
	at      time.Duration // up to when that was counted
	since   time.Duration // this node itself has not stood still since then
	needs   *statepb.Pace // as the engine was told
}

func (p *pace) restore(now time.Duration, r *Record) {
	p.at, p.since, p.record = now, now, &Record{}
	if r != nil {
		p.record = proto.CloneOf(r)
	}
	p.running = p.record.GetRunning().AsDuration()
	if len(p.record.Hours) == 0 {
		p.record.Hours = []*guardpb.Hour{{}}
	}
}

func (p *pace) hour() *guardpb.Hour { return p.record.Hours[len(p.record.Hours)-1] }

// count time. What this node slept through is no time in which it has measured anything.
func (c *Core) countTime() {
	p := &c.pace
	if passed := c.now - p.at; passed <= c.inact {
		p.running += passed
	}
	p.at = c.now
	if p.running < time.Hour {
		return
	}
	p.running = 0
	p.record.Held -= min(p.record.Held, 1)
	p.record.Hours = append(p.record.Hours, &guardpb.Hour{})
	p.record.Hours = p.record.Hours[max(0, len(p.record.Hours)-day-1):]
	c.judgePace()
	c.recordDue = true
}

// measured raises a maximum of the running hour.
func (c *Core) measured(of **durationpb.Duration, d time.Duration) bool {
	if d <= (*of).AsDuration() {
		return false
	}
	*of = durationpb.New(d)
	return true
}

// renewedAt notes how old the newest heartbeat was that members had acknowledged before sent. Beyond peerinact
// it was an outage, and their silence tells of that.
func (c *Core) renewedAt(sent time.Duration) {
	was := c.lease.sent
	if sent <= was {
		return
	}
	c.lease.sent = sent
	if age := c.now - was; was != 0 && age < c.inact && c.now >= c.lease.extended &&
		c.measured(&c.pace.hour().Lease, age) {
		c.judgePace()
	}
}

// silenceOver notes that p is heard again.
func (c *Core) silenceOver(p *peer, st stamp) {
	silent := c.now - max(p.heardAt, c.pace.since)
	if silent <= c.pace.hour().GetSilence().AsDuration() || !p.everHeard || p.infoStamp.incarnation != st.incarnation ||
		p.silenceEnd != 0 ||
		p.raftID == 0 && !p.suspicion.raised {
		return
	}
	// Its rounds went on: packets were lost, and above the longest peerinact that is a cut.
	rounds := time.Duration(st.sequence - p.infoStamp.sequence)
	if silent > timers.LongestAuto && rounds*c.heartbeat > silent/2 {
		return
	}
	// A silence that a lease outlasts is not why the peer was evicted.
	if p.raftID == 0 && p.suspicion.goodbye == 0 && silent >= timers.Lease(c.inact) {
		c.pace.record.Held = held
		c.pace.record.HeldWhy = fmt.Sprintf("%s was evicted although it was alive: it had been silent for %v", p.node,
			silent.Round(time.Millisecond))
	}
	c.measured(&c.pace.hour().Silence, silent)
	c.pace.hour().Silent = p.node
	c.judgePace()
}

// Ended notes how long it took from the end of the lease until no thread of what was protected could run any more and
// its addresses were gone. Processes may take longer to give their memory back.
func (c *Core) Ended(now, took time.Duration) {
	c.begin(now)
	if c.measured(&c.pace.hour().Stop, took) {
		c.judgePace()
	}
}

// judgePace says which peerinact suits this node. The engine is told when that is another one.
func (c *Core) judgePace() {
	var lease, silence, stop time.Duration
	silent := ""
	for _, h := range c.pace.record.GetHours() {
		lease, stop = max(lease, h.GetLease().AsDuration()), max(stop, h.GetStop().AsDuration())
		if d := h.GetSilence().AsDuration(); d > silence {
			silence, silent = d, h.GetSilent()
		}
	}
	enough := timers.Enough(lease, silence, stop)
	step, ok := timers.Step(enough)
	needs := &statepb.Pace{Peerinact: durationpb.New(step), Beyond: !ok}
	ms := func(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
	switch {
	case step == timers.ShortestAuto: // said once: what the worst was changes by the hour
		needs.Why = "all heartbeats came in time"
	case enough == timers.Enough(lease, 0, 0):
		needs.Why = fmt.Sprintf("a majority acknowledged a heartbeat only after %v", ms(lease))
	case enough == timers.Enough(0, silence, 0):
		needs.Why = fmt.Sprintf("%s was silent for %v", silent, ms(silence))
	default:
		needs.Why = fmt.Sprintf("it took %v to end what ran there", ms(stop))
	}
	if hours := len(c.pace.record.GetHours()) - 1; hours < day && step < timers.DefaultPeerinact {
		needs.Peerinact, needs.Why = durationpb.New(timers.DefaultPeerinact),
			"it has not measured for a whole day yet"
	}
	if c.pace.record.GetHeld() > 0 && step < timers.LongestAuto {
		needs.Peerinact, needs.Why = durationpb.New(timers.LongestAuto), c.pace.record.GetHeldWhy()
	}
	if was := c.pace.needs; was.GetPeerinact().AsDuration() == needs.GetPeerinact().AsDuration() &&
		was.GetBeyond() == needs.GetBeyond() {
		return
	}
	c.pace.needs, c.peersDirty, c.recordDue = needs, true, true
}
