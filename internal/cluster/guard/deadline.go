package guard

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
)

// A global group whose ticket is leased runs only until its deadline. Guard then stops that group alone, again and
// again until the engine is quiet about it (L15).

// deadlineStop is the time for one attempt. It is short, because the next group's stop waits for it.
const deadlineStop = 100 * time.Millisecond

type deadlines struct {
	all []*deadline
	// underWay: the driver is stopping the groups that are marked as covered.
	underWay bool
	retryAt  time.Duration
	// untold: the engine lacks a change.
	untold bool
}

type deadline struct {
	*guardpb.Deadline
	// leftOver: the engine's table no longer has it. It stays for as long as its group may run.
	leftOver bool
	// quiet: the engine starts nothing of the group. The running stop has covered it, and began after that word.
	quiet, covered, beganQuiet bool
}

func (t *deadlines) of(group string) *deadline {
	for _, d := range t.all {
		if d.GetGroup() == group {
			return d
		}
	}
	return nil
}

func (t *deadlines) table() (table []*guardpb.Deadline) {
	for _, d := range t.all {
		table = append(table, proto.CloneOf(d.Deadline))
	}
	return table
}

// setDeadlines takes the engine's table.
func (c *Core) setDeadlines(given []*guardpb.Deadline) {
	if c.lease.state != leaseHeld {
		return // nothing runs, and the engine tells them again under the next lease
	}
	t := &c.deadlines
	before := map[string]*deadline{}
	for _, d := range t.all {
		before[d.GetGroup()] = d
	}
	var all []*deadline
	for _, m := range given {
		d := before[m.GetGroup()]
		delete(before, m.GetGroup())
		if d == nil {
			d, t.untold = &deadline{Deadline: &guardpb.Deadline{Group: m.GetGroup()}}, true
		}
		t.untold = t.untold || d.GetTerm() != m.GetTerm() || d.GetConfirms() != m.GetConfirms()
		// A restarted engine has yet to renew, and knows less than guard.
		knowsMore := d.GetTerm() == m.GetTerm() && m.GetUntil() != nil &&
			d.GetUntil().AsDuration() > m.GetUntil().AsDuration()
		if !knowsMore {
			d.Until = proto.CloneOf(m.GetUntil())
		}
		d.Term, d.Confirms, d.leftOver = m.GetTerm(), m.GetConfirms(), false
		all = append(all, d)
	}
	for _, d := range t.all {
		if before[d.GetGroup()] != nil {
			d.leftOver = true
			all = append(all, d)
		}
	}
	t.all, c.saveDue = all, true
}

// dropLeftOvers that limit nothing any more.
func (c *Core) dropLeftOvers() {
	t := &c.deadlines
	before := len(t.all)
	t.all = slices.DeleteFunc(t.all, func(d *deadline) bool {
		return d.leftOver && !d.GetStopping() && (d.GetUntil() == nil || !c.Protects(d.GetGroup()))
	})
	if len(t.all) < before {
		t.untold, c.saveDue = true, true
	}
}

// quietGroup takes the engine's answer to a stop.
func (c *Core) quietGroup(group string) {
	if d := c.deadlines.of(group); d != nil && d.GetStopping() {
		d.quiet, c.deadlines.retryAt = true, 0
	}
}

// refuseExpired is for a group that the engine has just had protected. Something of it may run already.
func (c *Core) refuseExpired(group string) error {
	d := c.deadlines.of(group)
	if d == nil || !d.GetExpired() {
		return nil
	}
	c.beginGroupStop(d)
	return fmt.Errorf("guard: the ticket of group %s has expired on this node, nothing of it may be started", group)
}

func (c *Core) beginGroupStop(d *deadline) {
	if !d.GetStopping() {
		d.Stopping, d.quiet = true, false
		c.deadlines.retryAt, c.deadlines.untold, c.saveDue = 0, true, true
	}
}

// expire looks at the clock before anything else of a step, so that a late renewal revives nothing.
func (c *Core) expire() {
	for _, d := range c.deadlines.all {
		expired := d.GetUntil() != nil && c.now >= d.GetUntil().AsDuration()
		if expired == d.GetExpired() {
			continue
		}
		d.Expired, c.deadlines.untold, c.saveDue = expired, true, true
		if expired && c.Protects(d.GetGroup()) {
			c.beginGroupStop(d)
		}
	}
}

// stopExpired asks the driver for the next attempt, if one is due.
func (c *Core) stopExpired() {
	t := &c.deadlines
	if t.underWay || c.now < t.retryAt {
		return
	}
	for _, d := range t.all {
		if !d.GetStopping() {
			continue
		}
		if !t.underWay {
			t.underWay, c.out.StopGroups = true, &Stop{Reason: "the ticket has expired", Within: deadlineStop}
		}
		d.covered, d.beganQuiet = true, d.quiet
		if i := c.protectedAt(d.GetGroup()); i >= 0 {
			c.out.StopGroups.Protected = append(c.out.StopGroups.Protected, proto.CloneOf(c.protected[i]))
		}
	}
}

func (c *Core) protectedAt(group string) int {
	return slices.IndexFunc(c.protected, func(p *guardpb.Protect) bool { return p.GetGroup() == group })
}

// GroupsStopped answers StopGroups. left has the groups of which something may still run.
func (c *Core) GroupsStopped(now time.Duration, left []string) {
	c.begin(now)
	t := &c.deadlines
	t.underWay, t.retryAt = false, c.now+c.heartbeat
	for _, d := range t.all {
		stopped := d.covered && !slices.Contains(left, d.GetGroup())
		if i := c.protectedAt(d.GetGroup()); stopped && i >= 0 {
			c.protected[i] = proto.CloneOf(c.protected[i])
			c.protected[i].ProcessGroups = nil // their numbers may be used again
		}
		if stopped && d.beganQuiet {
			d.Stopping, t.untold, c.saveDue = false, true, true
		}
		if d.GetStopping() && (!d.covered || d.quiet && !d.beganQuiet) {
			t.retryAt = 0
		}
		d.covered = false
	}
	c.settle()
	c.schedule()
}

// tellDeadlines sends the table if the engine lacks a change.
func (c *Core) tellDeadlines() {
	if t := &c.deadlines; t.untold && c.engineUp {
		t.untold = false
		table := &guardpb.Deadlines{Deadlines: t.table()}
		c.toEngine(&guardpb.FromGuard{Body: &guardpb.FromGuard_Deadlines{Deadlines: table}})
	}
}

// meetEngine: a new engine has heard nothing, and said nothing.
func (t *deadlines) meetEngine() {
	t.untold = len(t.all) > 0
	for _, d := range t.all {
		d.quiet, d.beganQuiet = false, false
	}
}

// drop all deadlines at the end of the lease, which stops their groups too.
func (t *deadlines) drop() {
	t.untold = t.untold || len(t.all) > 0
	t.all = nil
}

// wake calls sooner with each time at which something is due.
func (t *deadlines) wake(sooner func(time.Duration)) {
	for _, d := range t.all {
		if d.GetUntil() != nil && !d.GetExpired() {
			sooner(d.GetUntil().AsDuration())
		}
		if d.GetStopping() && !t.underWay {
			sooner(t.retryAt)
		}
	}
}
