package ticket

import "time"

// VoterMachine is what a Voter needs of its process. Messages may be lost, repeated or late.
type VoterMachine interface {
	// Now is monotonic, and counts the time of a suspended machine.
	Now() time.Duration
	// Save makes a record durable, and then calls [Voter.Saved]. A record must never be stored without the one before.
	Save(Record)
	// Vote answers a site's poll.
	Vote(to Key, v Vote)
	// Acknowledge sends a renewal back to the node that has sent it. A cluster's leader must first confirm with a
	// quorum that it still leads: its successor knows nothing of this acknowledgement (T4).
	Acknowledge(node string, q Renewal)
}

// A Voter answers polls and renewals. Make a new one at each start of an arbiter.
type Voter struct {
	self    Key
	machine VoterMachine
	// record is ahead of durable while saves are under way. changed: it is also ahead of the last save.
	record, durable Record
	changed         bool
	// held has the messages that wait for a save, oldest first.
	held []heldMessage
	// waitUntil is when the last lease ends that the voter may have acknowledged, with the holder's time to stop.
	waitUntil time.Duration
}

type heldMessage struct {
	serial uint64
	send   func()
}

// NewVoter continues with the newest durable record.
func NewVoter(self Key, r Record, m VoterMachine) *Voter {
	v := &Voter{self: self, machine: m, record: r, durable: r}
	v.startWait() // its predecessor may have acknowledged a renewal just now
	return v
}

// Saved tells that a record is durable.
func (v *Voter) Saved(r Record) {
	v.durable = r
	for len(v.held) > 0 && v.held[0].serial <= r.Serial {
		next := v.held[0]
		v.held = v.held[1:]
		next.send()
	}
}

// Poll takes a site's poll.
func (v *Voter) Poll(from Key, p Poll) {
	v.accept(p.Value)
	willing := v.isWilling(from)
	if willing && p.Prepare.above(v.record.Promised) {
		v.record.Promised, v.changed = p.Prepare, true
	}
	vote := Vote{Promised: v.record.Promised, Accepted: v.record.Accepted, Willing: willing}
	v.whenDurable(func() { v.machine.Vote(from, vote) })
}

// Renew takes a node's renewal. It waits for no disk.
func (v *Voter) Renew(node string, q Renewal) {
	if v.record.backs(q) && v.durable.backs(q) {
		v.startWait()
		v.machine.Acknowledge(node, q)
	}
}

func (v *Voter) accept(value Value) {
	term := v.record.Accepted.Term
	if !v.record.accept(value) {
		return
	}
	v.changed = true
	if value.Term != term {
		v.startWait() // the new holder's nodes need a moment for their first renewal
	}
}

// isWilling says whether the voter may promise a ballot to a site (T4, T5).
func (v *Voter) isWilling(site Key) bool {
	value := v.record.Accepted
	switch {
	case site == value.Holder(), value.State == Released:
		return true
	case v.self == value.Holder() && v.record.mayServe():
		return false
	}
	return v.machine.Now() >= v.waitUntil
}

func (v *Voter) startWait() {
	v.waitUntil = max(v.waitUntil, v.machine.Now()+v.record.Accepted.Setup.Wait)
}

func (v *Voter) save() {
	if v.changed {
		v.changed = false
		v.record.Serial++
		v.machine.Save(v.record)
	}
}

// whenDurable sends a message once the present record is durable.
func (v *Voter) whenDurable(send func()) {
	v.save()
	if v.record.Serial == v.durable.Serial {
		send()
		return
	}
	v.held = append(v.held, heldMessage{v.record.Serial, send})
}
