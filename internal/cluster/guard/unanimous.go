package guard

// countUnanimous renews the lease while the next view is in the logs and not applied here yet (L14). That takes
// several disk writes, and by L2 alone a slow disk would turn every join and leave into a stop of all services. It
// reports whether the lease has gained.
//
// A view adds at most one member and the coordination points. So every majority of the next view that excludes this
// node has another member of this view. The exception is a sole member, which therefore needs those who are joining.
func (c *Core) countUnanimous() bool {
	if c.raftID == 0 || !c.mayAck || c.appended > c.epoch+1 {
		return false
	}
	number, others := c.seq, 0
	for _, p := range c.peers {
		joins := c.voters == 1 && p.incarnation != 0
		if p == c.self || p.raftID == 0 && !joins {
			continue
		}
		if !c.consents(p) {
			return false
		}
		number, others = min(number, p.newAck.sequence), others+1
	}
	if others == 0 || number <= c.lease.unanimous {
		return false
	}
	c.lease.unanimous = number
	return true
}

// consents is eligible for a peer that may know the next view. Once it has applied that, this node must be in it.
func (c *Core) consents(p *peer) bool {
	a := &p.newAck
	return a.sequence != 0 && a.incarnation == p.incarnation &&
		(a.raftID == p.raftID || a.raftID == 0 || p.raftID == 0) &&
		a.appended <= c.epoch+1 && (p.info.Epoch <= c.epoch || p.info.ToMember) &&
		!p.suspicion.raised
}
