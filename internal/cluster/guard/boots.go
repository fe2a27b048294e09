package guard

import "time"

// A copy of a node's machine has its name, keys and log, and looks like that machine after a reboot. Only one thing
// tells them apart: after a reboot, the boot before is silent. So one boot at a time speaks for a node (L16).

// duplicateMemory is how long a duplicate is still refused and named after its last heartbeat.
const duplicateMemory = 10 * time.Minute

// boots that have sent heartbeats in the name of one peer.
type boots struct {
	// speaker is the boot that counts; 0: the next one that is heard.
	speaker uint64
	spokeAt time.Duration
	// newcomer waits since then for the speaker's silence.
	newcomer uint64
	since    time.Duration
	// duplicate has run beside the speaker.
	duplicate   uint64
	duplicateAt time.Duration
}

// speaks says whether a heartbeat of this boot is the peer's. Older releases name no boot.
func (c *Core) speaks(p *peer, boot uint64) bool {
	b := &p.boots
	switch {
	case boot == 0:
		return true
	case boot == b.duplicate:
		b.duplicateAt = c.now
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

// spoke notes a heartbeat that is no replay. Only a boot that hears this node becomes the speaker. But it remains that
// without hearing, since a copy with the same addresses takes its packets away.
func (c *Core) spoke(p *peer, boot uint64, hearsUs bool) {
	b := &p.boots
	if hearsUs && boot != b.speaker {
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
