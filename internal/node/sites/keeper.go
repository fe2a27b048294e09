package sites

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticketwire"
	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
)

const (
	leased   = statepb.TicketValue_STATE_LEASED
	released = statepb.TicketValue_STATE_RELEASED
)

// A keeper drives one ticket. It is the machine of the ticket's core.
type keeper struct {
	c     *Connector
	group string
	site  *ticket.Site
	// draft is the ticket as the next command will have it.
	draft *statepb.Ticket
	// failOverAfter is the earliest time for the next move that no person has asked for.
	failOverAfter time.Duration
	// calls are those to the replicas. listIsDue: a pledge has changed, and the list needs a new serial.
	calls     map[string]call
	listIsDue bool
	// answers has the last one of each replica.
	answers map[string]*ReplicaAnswer
	lapse   lapse
	// noRemnantAt is the last time at which the group was no remnant here.
	noRemnantAt time.Duration
}

func (c *Connector) keepTickets(tick bool, progress *statepb.SitesProgress) {
	groups := slices.AppendSeq(state.SortedKeys(c.s.GetSites().GetTickets()), maps.Keys(c.globals))
	slices.Sort(groups)
	for _, group := range slices.Compact(groups) {
		g := c.s.GetGroups()[group]
		stored := c.s.GetSites().GetTickets()[group]
		isNew := stored.GetRecord() == nil && !stored.GetForce()
		if isNew && (!state.IsGlobal(g) || state.WhyNoTicket(c.s, g) != "") {
			continue
		}
		k := c.keeperOf(group, c.votersFor(g))
		if k == nil {
			continue
		}
		if c.pending == nil { // else the state lacks what the last step has begun
			k.send(progress)
			k.receive(progress)
			k.startInherited(progress)
		}
		k.tend()
		k.callReplicas(tick)
		if tick {
			k.site.Tick()
		}
	}
}

// votersFor a group are the sites of its list, as far as they have joined.
func (c *Connector) votersFor(g *v1.Group) (voters []string) {
	for _, site := range g.GetClusterList() {
		if site == c.s.GetCluster().GetName() {
			voters = append(voters, c.s.GetSites().GetVoter())
		} else if peer := c.s.GetSites().GetPeers()[site]; peer != nil {
			voters = append(voters, peer.GetVoter())
		}
	}
	slices.Sort(voters)
	return voters
}

// keeperOf a ticket, which begins with these voters if it is new; nil: there are too many tickets.
func (c *Connector) keeperOf(group string, voters []string) *keeper {
	if k := c.tickets[group]; k != nil {
		return k
	}
	sites := c.s.GetSites()
	k := &keeper{
		c: c, group: group, draft: proto.CloneOf(sites.GetTickets()[group]), calls: map[string]call{},
		answers: map[string]*ReplicaAnswer{}, lapse: lapse{couldServeAt: c.now, until: c.now + lapseLimit},
		noRemnantAt: c.now,
	}
	if k.draft == nil {
		// Tickets outlive their groups, since a site must not forget its votes.
		if max(len(sites.GetTickets()), len(c.tickets)) >= 2*state.MostTickets {
			return nil
		}
		k.draft = &statepb.Ticket{Doubts: sites.GetDoubts()}
	}
	if k.draft.Record == nil {
		// All sites begin with the same value, so the first holder is chosen like any other.
		unheld := &statepb.TicketValue{State: released, Setup: &statepb.TicketSetup{Voters: voters}}
		k.draft.Record = ticketwire.RecordMessage(ticket.Record{Accepted: ticketwire.ValueOf(unheld)})
	}
	c.tickets[group] = k
	if k.draft.Force {
		k.force()
		return k
	}
	k.site = ticket.NewSite(ticket.Key(sites.GetVoter()), ticketwire.RecordOf(k.draft.Record), k.wish(), k)
	return k
}

// force also replaces the voters, since the old ones may be gone for good.
func (k *keeper) force() {
	sites := k.c.s.GetSites()
	setup := k.draft.Record.Accepted.Setup
	if voters := k.c.votersFor(k.c.s.GetGroups()[k.group]); voters != nil && !slices.Equal(voters, setup.Voters) {
		setup.Number, setup.Voters, setup.Arbiters = setup.Number+1, voters, nil
	}
	k.draft.Force, k.draft.Doubts = false, sites.GetDoubts()
	k.site = ticket.NewSite(ticket.Key(sites.GetVoter()), ticketwire.RecordOf(k.draft.Record), k.wish(), k)
	if k.draft.Newer != nil || !k.site.Insist() {
		_ = k.site.Force() // it fails only if the group has lost its list since
	}
}

// tend tells the ticket's core what the cluster has done and wants.
func (k *keeper) tend() {
	s := k.c.s
	if newest := k.site.Newest(); newest.NewerThan(ticketwire.ValueOf(state.ValueOf(k.draft)).Version) {
		k.draft.Newer = ticketwire.ValueMessage(newest)
	}
	k.draft.Provisional = k.draft.Provisional && k.heldTerm() == 0
	k.draft.Overruled = k.draft.Overruled && hasSilentRival(s, k.group)
	k.keepList()
	k.site.SetWish(k.wish())
	if doubts := s.GetSites().GetDoubts(); k.draft.Doubts != doubts {
		k.draft.Doubts = doubts
		// Each renewal of a leased ticket asks a majority anyway.
		if k.draft.Record.GetGrant().GetBasis() != statepb.TicketGrant_BASIS_DEADLINE {
			k.site.Doubt()
		}
	}
	if grant := s.GetSites().GetTickets()[k.group].GetRecord().GetGrant(); k.isSettled(grant) {
		k.site.Settle(grant.GetSerial())
	}
	k.keepSetup()
	arbiters := state.ValueOf(k.draft).GetSetup().GetArbiters()
	k.draft.HearsArbiters = len(arbiters) > 0 && k.c.silentArbiter(arbiters) == ""
	k.draft.Hindrance = k.hindrance()
	k.keepLapse()
	k.watchRemnant()
}

// isSettled says whether no node can still act on an earlier grant.
func (k *keeper) isSettled(grant *statepb.TicketGrant) bool {
	s := k.c.s
	if grant.GetBasis() == statepb.TicketGrant_BASIS_NONE { // G3
		here, isGlobal := k.c.globals[k.group]
		return isGlobal && here.NotClear == "" || s.GetGroups()[k.group] == nil
	}
	for node := range s.GetNodes() {
		status := s.GetNodeStatus()[node]
		confirms := state.TicketsOn(s, node).GetConfirmed()[k.group] == grant.GetSerial() && !status.GetDetach()
		mayRun := status.GetFence() != nil && s.GetGroupStatus()[k.group].GetNodes()[node] != nil
		if mayRun || state.MemberOf(s, node) != nil && !confirms {
			return false
		}
	}
	return true
}

// keepSetup asks for the voters that the configuration gives. Only the holder can.
func (k *keeper) keepSetup() {
	g := k.c.s.GetGroups()[k.group]
	wanted := &statepb.TicketSetup{Voters: k.c.votersFor(g)}
	if k.heldTerm() == 0 || !state.IsGlobal(g) || len(wanted.Voters) != len(g.GetClusterList()) {
		return
	}
	if state.IsAutomatic(g) {
		wanted.Arbiters = arbitersFor(k.c.s, wanted.Voters)
	}
	now := k.draft.Record.GetAccepted().GetSetup()
	if !slices.Equal(wanted.Voters, now.GetVoters()) || !slices.Equal(wanted.Arbiters, now.GetArbiters()) {
		setup := ticketwire.SetupOf(wanted)
		_ = k.site.ChangeSetup(setup.Voters, setup.Lease, setup.Wait) // the configuration's check has the same rules
	}
}

// wish pins each new term. Its nodes then start at once, and its list is made anew before anybody relies on it.
func (k *keeper) wish() ticket.Wish {
	if k.standsBy() {
		return ticket.Wish{Hold: true, Pin: true, OnlyLeased: true}
	}
	return ticket.Wish{Hold: k.wantsTicket(), Pin: !k.mayLease(), OnlyReleased: true}
}

func (k *keeper) wantsTicket() bool {
	s, value := k.c.s, state.ValueOf(k.draft)
	g := s.GetGroups()[k.group]
	move := state.MoveOf(s, k.group)
	switch {
	case g == nil, move != nil && move.GetId() == k.draft.OfferOperation:
		return false
	case s.GetSites().GetTickets()[k.group].GetForce():
		return true
	case value.GetState() != released:
		return value.GetBallot().GetVoter() == s.GetSites().GetVoter()
	case !state.IsGlobal(g) || state.WhyNoTicket(s, g) != "":
		return false
	case value.GetTerm() == 0 && k.c.globals[k.group].Active:
		return true
	case value.GetTerm() == 0 && unknownReplica(s.GetSites().GetTickets()[k.group], g) != "":
		return false // the replica has yet to say whether its data may be old
	}
	starts := lastOperation(s, k.group, func(op *v1.Operation) bool {
		return op.GetKind() == online && op.GetState() == running
	})
	startsByItself := g.GetClusterList()[0] == s.GetCluster().GetName() && len(g.GetAutoStartList()) > 0
	return starts != nil || k.isOfferedHere() || value.GetTerm() == 0 && startsByItself
}

// hasSilentRival says whether a site that does not answer has last told of a provisional takeover.
func hasSilentRival(s *statepb.State, group string) bool {
	for _, peer := range s.GetSites().GetPeers() {
		if !peer.GetConnected() && peer.GetNews().GetGroups()[group].GetProvisional() {
			return true
		}
	}
	return false
}

// isOfferedHere says whether this site has accepted a move whose online has ended without the ticket. Either the group
// serves provisionally, or it waits for a node.
func (k *keeper) isOfferedHere() bool {
	isAccepted := k.draft.AcceptedTerm != 0 && k.draft.AcceptedTerm == state.ValueOf(k.draft).GetTerm()
	return isAccepted && (k.draft.Provisional || k.c.globals[k.group].Wanted)
}

// Now implements ticket.SiteMachine.
func (k *keeper) Now() time.Duration { return k.c.now }

// Save implements ticket.SiteMachine.
func (k *keeper) Save(r ticket.Record) {
	k.draft.Record = ticketwire.RecordMessage(r)
	if !ticketwire.ValueOf(k.draft.Newer).NewerThan(r.Accepted.Version) {
		k.draft.Newer = nil
	}
}

// Acknowledge implements ticket.SiteMachine.
func (k *keeper) Acknowledge(_ string, q ticket.Renewal) {
	k.c.out.Acknowledged = append(k.c.out.Acknowledged, ticketwire.RenewalMessage(k.group, q))
}

// Poll implements ticket.SiteMachine.
func (k *keeper) Poll(to ticket.Key, p ticket.Poll) {
	poll := ticketwire.PollMessage(k.group, p)
	if question := k.c.out.ToArbiters.to(k.c.s, to); question != nil {
		question.Polls = append(question.Polls, poll)
		return
	}
	out := k.outbox(to)
	out.Polls = append(out.Polls, poll)
}

// Vote implements ticket.SiteMachine.
func (k *keeper) Vote(to ticket.Key, v ticket.Vote) {
	out := k.outbox(to)
	out.Votes = append(out.Votes, ticketwire.VoteMessage(k.group, v))
}

// outbox goes by the voter's name. So a site with a new key learns of the ticket, although its votes do not count.
func (k *keeper) outbox(voter ticket.Key) *sitespb.Heartbeat {
	name, _ := state.SplitVoter(string(voter))
	if p := k.c.peers[name]; p != nil {
		return p.outbox
	}
	return &sitespb.Heartbeat{}
}
