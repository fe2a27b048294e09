package guard

import "time"

// A copy of a node's machine has its name, keys and log, and looks like that machine after a reboot. Only one thing
// tells them apart: after a reboot, the boot before is silent. So one boot at a time speaks for a node (L16).

// duplicateMemory is how long a duplicate is still refused and named after its last heartbeat.
const duplicateMemory = 10 * time.Minute

// listenBeats is for how many heartbeats a guard without a lease listens for other boots before it chooses one.
const listenBeats = 3

// candidate is the boot that a guard will choose unless it hears a better one.
type candidate struct {
	boot uint64
	// appended is the newest view in its log.
	appended       uint64
	since, heardAt time.Duration
}

// yieldsTo orders boots alike on all guards, so that they choose the same one.
func (k candidate) yieldsTo(hb *Heartbeat) bool {
	if hb.Appended != k.appended {
		return hb.Appended > k.appended
	}
	return hb.Boot < k.boot
}

// boots that have sent heartbeats in the name of one peer.
type boots struct {
	anySent bool
	// speaker is the boot that counts; 0: none is chosen.
	speaker   uint64
	spokeAt   time.Duration
	candidate candidate
	// newcomer waits since then for the speaker's silence.
	newcomer uint64
	since    time.Duration
	// duplicate has run beside the speaker.
	duplicate   uint64
	duplicateAt time.Duration
}

// speaks says whether a heartbeat is the peer's. Older releases name no boot.
func (c *Core) speaks(p *peer, hb *Heartbeat) bool {
	b, boot := &p.boots, hb.Boot
	if boot != 0 && !b.anySent && !c.seeded {
		p.heardAt = c.now // at a cold start both guards now listen, which must not count as silence
	}
	b.anySent = true
	switch {
	case boot == 0:
		return true
	case boot == b.duplicate:
		b.duplicateAt = c.now
	case b.speaker == 0 && c.lease.state != leaseHeld:
		return c.chooses(b, hb)
	case b.speaker == 0 || boot == b.speaker:
		return true
	case boot != b.newcomer:
		b.newcomer, b.since = boot, c.now
	case b.spokeAt-b.since >= c.inact: // no heartbeat of a dead machine is so late
		b.duplicate, b.duplicateAt, b.newcomer = boot, c.now, 0
		c.peersDirty = true
	}
	return false
}

// chooses says whether a guard without a lease accepts this boot now (L17). It may have rebooted, and forgotten the
// original. Only a seeded boot can run groups, so that one is accepted at once.
func (c *Core) chooses(b *boots, hb *Heartbeat) bool {
	if hb.Seeded {
		return true
	}
	listen := min(listenBeats*max(c.heartbeat, hb.Every), c.inact/2)
	k := &b.candidate
	if k.boot == 0 || c.now-k.heardAt > c.inact || hb.Boot != k.boot && k.yieldsTo(hb) {
		*k = candidate{boot: hb.Boot, since: c.now}
	}
	if hb.Boot != k.boot {
		return false
	}
	k.appended, k.heardAt = hb.Appended, c.now
	// Time counts from the machine's start. Until peerinact, a lease may last that its last boot has acknowledged.
	return c.now-k.since >= listen && c.now >= c.inact
}

// spoke notes a heartbeat that is no replay. Under a lease, only a boot that hears this node becomes the speaker.
// Otherwise hearing does not matter, since a copy with the same addresses takes the original's packets away.
func (c *Core) spoke(p *peer, boot uint64, hearsUs bool) {
	b := &p.boots
	if boot != b.speaker && (hearsUs || c.lease.state != leaseHeld) {
		b.speaker, b.newcomer = boot, 0
		c.peersDirty = true
	}
	b.spokeAt = c.now
}

// watchBoots frees a peer's name when the speaker can have no lease from this node any more, and has stopped.
func (c *Core) watchBoots(p *peer) {
	b := &p.boots
	if b.speaker != 0 && c.now-b.spokeAt >= c.inact && c.now >= p.silenceEnd {
		b.speaker = 0
		c.peersDirty = true
	}
	if b.duplicate != 0 && c.now-b.duplicateAt >= duplicateMemory {
		b.duplicate = 0
		c.peersDirty = true
	}
}

// noteEcho of a heartbeat that this guard has never sent. Peers of older releases don't count: only the numbers keep
// an old copy away from them.
func (c *Core) noteEcho(hb *Heartbeat) {
	echo := stamp{hb.EchoIncarnation, hb.EchoSequence}
	if hb.Boot != 0 && echo.newer(stamp{c.cfg.Incarnation, c.seq}) {
		c.usedElsewhere = max(c.usedElsewhere, echo.incarnation)
	}
}

// Outnumbered returns an incarnation above which this guard must start again, or 0. A copy has used it, or this machine
// before its disk was set back, so peers take this guard's heartbeats for replays. It is 0 while anything may run here.
func (c *Core) Outnumbered() uint64 {
	if c.LeaseHeld(c.now) || len(c.protected) > 0 {
		return 0
	}
	return c.usedElsewhere
}
