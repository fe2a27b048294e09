package agent

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A resource of type Leader is online where its partner, a promotable resource of another group, is promoted. Both
// stand for the same service, which may restart while it is demoted. So their calls take turns (A12).

// A position that has moved by less than smallMove is reported only after smallMoveDelay: each report is a commit of
// the cluster.
const (
	smallMove      = 256 << 10
	smallMoveDelay = 10 * time.Second
)

// bidder returns the resource whose monitor brings the bid of this node's copy; nil: the group has none.
func (g *group) bidder() *resource {
	if g.Duties.Outsider {
		return g.byName[g.Duties.Resource]
	}
	return g.leader
}

// takeBid keeps what is to be reported of the bid that a monitor has brought.
func (x *resource) takeBid(now time.Duration, res Result) {
	if x != x.g.bidder() || res.Bid == nil || res.Err != "" || res.TimedOut {
		x.bid = nil
		return
	}
	b := proto.CloneOf(res.Bid)
	b.Ballot = x.ballot
	for _, text := range []*string{&b.Refusal, &b.CatchUpFailure, &b.Unprotected, &b.Hazard, &b.Delay} {
		*text = fit(*text, maxMessage)
	}
	leads := x == x.g.leader && res.State == online
	if b.Ballot == 0 && !b.Idle && !leads {
		b.Position = 0
	}
	if proto.Equal(b, x.bid) || leads && now < x.bidAt+smallMoveDelay && movedLittle(x.bid, b) {
		return
	}
	x.bid, x.bidAt = b, now
}

// movedLittle: two bids of a leader differ only by small moves of positions that count bytes.
func movedLittle(before, after *v1.Bid) bool {
	if before.GetReplication() == 0 || after.GetPosition()-before.GetPosition() >= smallMove {
		return false
	}
	withoutPositions := func(b *v1.Bid) *v1.Bid {
		b = proto.CloneOf(b)
		b.Position = 0
		for _, f := range b.Followers {
			f.Position, f.Applied = 0, 0
		}
		return b
	}
	return proto.Equal(withoutPositions(before), withoutPositions(after))
}

// recheckWithin brings the next monitor of a bidder forward, as its agent has asked.
func (x *resource) recheckWithin(now, d time.Duration) {
	if d > 0 && x == x.g.bidder() && x.phase == steady && x.adminWait == 0 {
		x.due = min(x.due, now+d)
	}
}

// led returns the resource that a Leader promotes; nil: this node has none.
func (r *Runtime) led(leader *resource) *resource {
	for _, d := range leader.g.Config.GetDependsOn() {
		if g := r.groups[d.GetGroup()]; g != nil {
			if x := g.byName[leader.attributes["Resource"]]; x != nil && x.typ.GetPromotable() {
				return x
			}
		}
	}
	return nil
}

// leaderOf returns the Leader that promotes x; nil: none does. A valid configuration has one at most.
func (r *Runtime) leaderOf(x *resource) *resource {
	if !x.typ.GetPromotable() {
		return nil
	}
	for _, g := range r.groups {
		if g.leader != nil && r.led(g.leader) == x {
			return g.leader
		}
	}
	return nil
}

// mayRepeatStart is false for a Leader whose copies count generations. A second promotion by the same order would begin
// one that the cluster has not issued, and may give to another node.
func (x *resource) mayRepeatStart() bool { return x != x.g.leader || x.g.Duties.Generation == 0 }

// partnerBusy says that x must wait for a call of its partner. x is looked at again when a call ends.
func (r *Runtime) partnerBusy(x *resource) bool {
	partner := r.leaderOf(x)
	if x == x.g.leader {
		partner = r.led(x)
	}
	if partner == nil || r.busy[partner.key()] == 0 {
		return false
	}
	if !slices.Contains(r.deferred, x) {
		r.deferred = append(r.deferred, x)
	}
	return true
}

// leaderGoesFirst says that the start of a copy waits until its Leader has seen that it is down, and has been cleaned.
// A start may take many minutes, and no other copy could be promoted before it has ended.
func (r *Runtime) leaderGoesFirst(x *resource, e EntryPoint, now time.Duration) bool {
	leader := r.leaderOf(x)
	if e != Online || leader == nil || !leader.active() {
		return false
	}
	if due, _ := r.next(leader, now); due != Monitor && due != Clean {
		return false
	}
	if !slices.Contains(r.deferred, x) {
		r.deferred = append(r.deferred, x)
	}
	return true
}

// releasePartners gives those that have waited their turn, before the resource whose call has ended gets another.
func (r *Runtime) releasePartners() {
	for _, x := range r.deferred {
		r.mark(x)
	}
	r.deferred = r.deferred[:0]
}

// lookAtRole has the Leader of x monitored: what has happened to x may have ended its lead, or lets it bid. A copy
// without a Leader bids by its own monitor.
func (r *Runtime) lookAtRole(x *resource, now time.Duration) {
	if leader := r.leaderOf(x); leader != nil {
		r.look(leader, now)
	} else if x == x.g.bidder() && x.g.Duties.Outsider && x.ready() {
		r.look(x, now)
	}
}

// lookAtCopy has the copy of a Leader monitored: it leads or follows again, which its last monitor has denied.
func (r *Runtime) lookAtCopy(x *resource, now time.Duration) {
	if x != x.g.leader {
		return
	}
	if led := r.led(x); led != nil {
		r.look(led, now)
	}
}

// lead completes a call of a Leader.
func (r *Runtime) lead(x *resource, c *Call) {
	x.ballot = 0
	led := r.led(x)
	if led == nil {
		return
	}
	if led.ready() { // a copy that is still starting does not refuse: the ballot waits for it
		x.ballot = x.g.Duties.Ballot
	}
	c.Led = &Call{Token: c.Token, Group: led.g.Config.GetName(), Resource: led.name, Type: led.config.GetType(),
		Attributes: led.attributes, Timeout: c.Timeout, Definition: led.typ}
	c.Led.Instances, c.Led.Instance = instances(led.g.Config, r.node)
	c.Led.Nodes = led.g.Config.GetSystemList()
	c.Led.Duties = r.dutiesOf(x.g)
}

// follow completes a call of a promotable resource.
func (r *Runtime) follow(x *resource, c *Call) {
	c.Duties = r.dutiesOf(x.g)
	c.Bids = c.Entry == Monitor && c.Duties.Outsider
	x.ballot = 0
	if x.ready() {
		x.ballot = c.Duties.Ballot
	}
}

// dutiesOf leaves out what changes a copy while this node may not act: the cluster may have gone on without it.
func (r *Runtime) dutiesOf(g *group) Duties {
	d := g.Duties
	if !r.actsOn(g) {
		d.Source, d.Commits = Source{}, Commits{}
	}
	return d
}
