package sites

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticketwire"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
)

const (
	// Protocol is the one version of heartbeats that this release speaks.
	Protocol = 1
	// TickEvery is how often a connector needs a step with Tick.
	TickEvery = ticket.TickEvery
	// Silence is how long a site still counts as connected after its last heartbeat.
	Silence = 3 * time.Second
	// commitLimit is how long a connector waits for its command, before it begins again from the state.
	commitLimit = 5 * time.Second
)

// A Connector speaks for its cluster. Make a new one for each leader.
type Connector struct {
	// Unfit says why this site could start no group, as far as the state can't show that. The driver sets it. It goes
	// only into the news, so a takeover is still tried.
	Unfit string

	version string
	// now, s, out and globals are those of the step. globals is nil after a change of the state.
	now     time.Duration
	s       *statepb.State
	out     Output
	globals map[string]planner.Global
	// ownNews are those of the present state; nil: they are not made yet.
	ownNews *statepb.SiteNews

	// revision of State.sites that the tickets continue.
	revision uint64
	tickets  map[string]*keeper
	peers    map[string]*peer
	arbiters map[string]*arbiterContact
	// pending is the command on its way; nil: none. Only one is, and each names the revision before it.
	pending   *statepb.SitesProgress
	pendingAt time.Duration
	lastID    uint64
	// hasCommitted: one of its commands was applied, so the state refuses all older ones. Until then one of those may
	// have a promise that forbids an acknowledgement (T4). mustCommit: a renewal has come meanwhile.
	hasCommitted, mustCommit bool
}

// peer is what the connector has of another site beyond the state.
type peer struct {
	voter string
	// heardUntil is when its last heartbeat stops counting, and mutualUntil the last in which it heard this site.
	heardUntil, mutualUntil time.Duration
	news                    *statepb.SiteNews
	fault                   string
	// outbox has the polls and votes of this step, and told the news that were sent last.
	outbox *sitespb.Heartbeat
	told   *statepb.SiteNews
}

// Input of a step. Any of its parts may be missing.
type Input struct {
	// Changed: the state has changed since the last step.
	Changed bool
	Tick    bool
	// From is the voter that has sent Heartbeat, Renewals or Answers, or that could not be reached because of Fault.
	From      string
	Heartbeat *sitespb.Heartbeat
	Renewals  []*statepb.TicketRenewal
	Answers   *arbiterpb.TicketAnswers
	Fault     string
	Replica   *ReplicaAnswer
}

// Output of a step.
type Output struct {
	// Command is to be proposed. The connector sees from the state what has come of it.
	Command *statepb.Command
	// Heartbeats to send, by site.
	Heartbeats   map[string]*sitespb.Heartbeat
	ToArbiters   ToArbiters
	ReplicaCalls []ReplicaCall
	// Acknowledged answers Input.Renewals. It may leave only after a quorum has confirmed this leader anew (T4).
	Acknowledged []*statepb.TicketRenewal
}

// NewConnector takes the version of the program, and a random number that tells its commands from those of others.
func NewConnector(version string, random uint64) *Connector {
	return &Connector{
		version: version, lastID: random >> 1, tickets: map[string]*keeper{}, peers: map[string]*peer{},
		arbiters: map[string]*arbiterContact{},
	}
}

// Step takes one input. s is the applied state, which it only reads.
func (c *Connector) Step(now time.Duration, s *statepb.State, in Input) Output {
	c.now, c.s, c.out = now, s, Output{ToArbiters: ToArbiters{}}
	if in.Changed || c.globals == nil {
		c.globals = globalsOf(s)
	}
	if in.Changed || in.Tick || c.ownNews == nil {
		c.ownNews = c.news()
	}
	c.followPeers()
	c.followState()
	c.hear(in)
	progress := &statepb.SitesProgress{}
	c.keepTickets(in.Tick, progress)
	c.out.Command, c.out.Heartbeats = c.commit(progress), c.heartbeats(in.Tick)
	return c.out
}

func globalsOf(s *statepb.State) map[string]planner.Global {
	for _, g := range s.GetGroups() {
		if state.IsGlobal(g) {
			return withSilentReplicas(s, planner.Globals(s, planner.Env{Seeded: true}))
		}
	}
	return map[string]planner.Global{}
}

func (c *Connector) followPeers() {
	for name, p := range c.peers {
		if c.s.GetSites().GetPeers()[name].GetVoter() != p.voter {
			delete(c.peers, name)
		}
	}
	for name, site := range c.s.GetSites().GetPeers() {
		if c.peers[name] != nil {
			continue
		}
		c.peers[name] = &peer{voter: site.GetVoter(), outbox: &sitespb.Heartbeat{}}
		if site.GetConnected() { // an election is no loss of the other sites
			c.peers[name].mutualUntil = c.now + Silence
		}
	}
}

// followState sees whether the pending command was applied. After any other change the tickets begin again from the
// state, and what they have not committed is lost with the messages that waited for it (G2).
func (c *Connector) followState() {
	sites := c.s.GetSites()
	switch {
	case c.pending != nil && sites.GetWrittenBy() == c.pending.GetId():
		for _, group := range state.SortedKeys(c.pending.GetTickets()) {
			c.tickets[group].site.Saved(ticketwire.RecordOf(c.pending.GetTickets()[group].GetRecord()))
		}
		c.hasCommitted, c.mustCommit = true, false
	case sites.GetRevision() != c.revision:
		clear(c.tickets)
	case c.pending != nil && c.now >= c.pendingAt+commitLimit:
		clear(c.tickets)
		c.hasCommitted = false
	default:
		return
	}
	c.revision, c.pending = sites.GetRevision(), nil
}

func (c *Connector) hear(in Input) {
	name, _ := state.SplitVoter(in.From)
	switch p := c.peers[name]; {
	case in.Replica != nil:
		if k := c.tickets[in.Replica.Group]; k != nil {
			k.hearReplica(in.Replica)
		}
	case InstanceOf(in.From) != in.From:
		c.hearArbiter(in)
	case p == nil || p.voter != in.From:
	case in.Heartbeat != nil:
		c.hearSite(p, in.Heartbeat)
	case in.Renewals != nil:
		c.hearRenewals(in.Renewals)
	default:
		p.fault = in.Fault
	}
}

func (c *Connector) hearArbiter(in Input) {
	a := c.arbiter(in.From)
	if in.Answers == nil {
		a.fault = cmp.Or(a.fault, in.Fault)
		return
	}
	a.heardUntil, a.fault = c.now+Silence, ""
	c.hearVotes(in.From, in.Answers.GetVotes())
}

func (c *Connector) hearRenewals(renewals []*statepb.TicketRenewal) {
	if c.mustCommit = !c.hasCommitted; c.mustCommit {
		return
	}
	for _, renewal := range renewals {
		if k := c.tickets[renewal.GetGroup()]; k != nil {
			k.site.Renew("", ticketwire.RenewalOf(renewal))
		}
	}
}

func (c *Connector) hearSite(p *peer, h *sitespb.Heartbeat) {
	if h.GetOldest() > Protocol || h.GetNewest() < Protocol {
		p.fault = fmt.Sprintf("it speaks protocols %d to %d, and this site %d: upgrade the older one",
			h.GetOldest(), h.GetNewest(), Protocol)
		return
	}
	p.heardUntil, p.news = c.now+Silence, h.GetNews()
	if h.GetHears() {
		p.mutualUntil, p.fault = c.now+Silence, ""
	}
	for _, poll := range h.GetPolls() {
		if k := c.keeperOf(poll.GetGroup(), poll.GetValue().GetSetup().GetVoters()); k != nil {
			k.site.Poll(ticket.Key(p.voter), ticketwire.PollOf(poll))
		}
	}
	c.hearVotes(p.voter, h.GetVotes())
}

func (c *Connector) hearVotes(from string, votes []*statepb.TicketVote) {
	for _, vote := range votes {
		if k := c.tickets[vote.GetGroup()]; k != nil {
			k.site.Vote(ticket.Key(from), ticketwire.VoteOf(vote))
		}
	}
}

// commit adds what has changed of peers and tickets to a command; nil: nothing has, or one is on its way.
func (c *Connector) commit(progress *statepb.SitesProgress) *statepb.Command {
	if c.pending != nil {
		return nil
	}
	progress.Peers, progress.Tickets = map[string]*statepb.Site{}, map[string]*statepb.Ticket{}
	for name, p := range c.peers {
		stored := c.s.GetSites().GetPeers()[name]
		if now := p.update(stored, c.now); !proto.Equal(now, stored) {
			progress.Peers[name] = now
		}
	}
	for group, k := range c.tickets {
		if !proto.Equal(k.draft, c.s.GetSites().GetTickets()[group]) {
			progress.Tickets[group] = proto.CloneOf(k.draft)
		}
	}
	if proto.Size(progress) == 0 && !c.mustCommit {
		return nil
	}
	c.lastID++
	progress.Id, progress.BaseRevision = c.lastID, c.revision
	c.pending, c.pendingAt = progress, c.now
	change := &statepb.ChangeSites{What: &statepb.ChangeSites_Progress{Progress: progress}}
	return &statepb.Command{Change: &statepb.Command_ChangeSites{ChangeSites: change}}
}

// update returns a site's entry as it should be now.
func (p *peer) update(stored *statepb.Site, now time.Duration) *statepb.Site {
	site := &statepb.Site{
		Key: stored.GetKey(), Voter: stored.GetVoter(), Addresses: stored.GetAddresses(),
		ChangedMs: stored.GetChangedMs(), Connected: now < p.mutualUntil, News: stored.GetNews(),
		Role: stored.GetRole(),
	}
	if p.news != nil {
		site.News = p.news
	}
	// A person may have set other addresses here. They count until the site itself changes its own.
	if old := stored.GetNews().GetAddresses(); old != nil && !slices.Equal(old, site.GetNews().GetAddresses()) {
		site.Addresses = site.GetNews().GetAddresses()
	}
	switch {
	case site.Connected:
	case stored.GetFault() != "": // each new one would cost a commit
		site.Fault = stored.GetFault()
	default:
		site.Fault = p.fault
	}
	return site
}

func (c *Connector) heartbeats(tick bool) map[string]*sitespb.Heartbeat {
	news, all := c.ownNews, map[string]*sitespb.Heartbeat{}
	for name, p := range c.peers {
		h := p.outbox
		if !tick && len(h.GetPolls())+len(h.GetVotes()) == 0 && proto.Equal(news, p.told) {
			continue
		}
		h.Oldest, h.Newest, h.Hears, h.News = Protocol, Protocol, c.now < p.heardUntil, news
		all[name], p.outbox, p.told = h, &sitespb.Heartbeat{}, news
	}
	return all
}

// news come from the committed state, and from Unfit.
func (c *Connector) news() *statepb.SiteNews {
	news := &statepb.SiteNews{
		Version: c.version, Addresses: Addresses(c.s), Groups: map[string]*statepb.GroupNews{},
		Cluster: c.s.GetCluster().GetUuid(), Arbiters: ownArbiters(c.s),
		NewestKey: state.NewestSiteKey(c.s), KnownKeys: knownKeys(c.s),
	}
	for group, g := range c.globals {
		g.CannotStart = cmp.Or(c.Unfit, g.CannotStart)
		n := groupNews(c.s, group, g)
		n.Remnant = n.Remnant && c.hasHadTimeToStop(group)
		t := c.s.GetSites().GetTickets()[group]
		if move := offeringMove(c.s, group); move != nil {
			n.OfferedTo, n.OfferedNode, n.OfferedTerm = move.GetSite(), move.GetSiteNode(), t.GetOfferedTerm()
		}
		cameFromSite := func(op *v1.Operation) bool { return op.GetKind() == online && op.GetSite() != "" }
		if start := lastOperation(c.s, group, cameFromSite); start != nil {
			n.AcceptedTerm, n.Start, n.StartMessage = t.GetAcceptedTerm(), start.GetState(), start.GetMessage()
		}
		news.Groups[group] = n
	}
	return news
}

// knownKeys confirms to other sites that all nodes here refuse their former keys. An older release does not.
func knownKeys(s *statepb.State) map[string][]byte {
	known := map[string][]byte{}
	for name, site := range s.GetSites().GetPeers() {
		if key := site.GetNews().GetNewestKey(); len(key) > 0 && s.GetProtocol() >= state.CredentialsProtocol {
			known[name] = key
		}
	}
	return known
}
