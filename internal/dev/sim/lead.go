package sim

import (
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// A database with a copy on each node of g1, and its Leader in g2. Followers lag, stall and lose their connection, and
// a backup program consumes the log too. leadcheck.go judges its promotions.

const (
	copyResource, leaderResource = "g1-a", "g2-a"
	leaderGroup                  = "g2"
	// recordSize makes the default LossLimit eight records.
	recordSize = 128 << 10
)

// replications are the attributes of the Leader, and what the database's own settings ask for.
var replications = []struct {
	attribute string
	own       v1.Replication
}{
	{"", v1.Replication_REPLICATION_ASYNCHRONOUS}, {"", v1.Replication_REPLICATION_STRICT},
	{"asynchronous", v1.Replication_REPLICATION_STRICT}, {"synchronous", v1.Replication_REPLICATION_ASYNCHRONOUS},
	{"synchronous", v1.Replication_REPLICATION_STRICT}, {"strict", v1.Replication_REPLICATION_ASYNCHRONOUS},
}

// A record of the log. No two have the same number.
type record struct{ generation, number uint64 }

// dataCopy is what a node has of the database. It outlives the machine.
type dataCopy struct {
	log []record
	// waits: as the leader it acknowledges a record when one of acknowledgers has it; without any, when anybody has.
	waits         bool
	acknowledgers []string
	// source is the follower that it fetches from; empty: it follows the leader.
	source string
	// It receives nothing until stalledUntil, and has no connection until absentUntil.
	stalledUntil, absentUntil time.Duration
}

func (d *dataCopy) generation() uint64 { return d.log[len(d.log)-1].generation }
func (d *dataCopy) position() uint64   { return uint64(len(d.log)) * recordSize }

func (d *dataCopy) has(log []record) bool {
	return len(d.log) >= len(log) && (len(log) == 0 || d.log[len(log)-1] == log[len(log)-1])
}

type database struct {
	copies map[string]*dataCopy
	last   uint64
	databaseJudge
}

func replicationOf(o Options) (attribute string, own v1.Replication) {
	r := replications[o.Seed%uint64(len(replications))]
	if o.Nodes == 1 {
		return "", v1.Replication_REPLICATION_ASYNCHRONOUS
	}
	return r.attribute, r.own
}

// withLeader makes the first two groups those of the database.
func withLeader(o Options, cfg *v1.Configuration) {
	if !o.Leaders {
		return
	}
	cfg.Types = append(cfg.Types,
		&v1.ResourceType{Name: "SimCopy", Operations: v1.Operations_OPERATIONS_ON_OFF, Promotable: true,
			Attributes: simAttributes},
		&v1.ResourceType{Name: state.LeaderType, Operations: v1.Operations_OPERATIONS_ON_OFF,
			Attributes: []*v1.Attribute{{Name: "Resource"}, {Name: "BidTimeout"}, {Name: "Replication"}}})
	copies, leader := cfg.Groups[0], cfg.Groups[1]
	copies.Parallel, copies.AutoStartList, copies.Resources[0].Type = true, copies.SystemList, "SimCopy"
	mayLead := copies.SystemList
	if len(mayLead) > 2 && newRand(o.Seed, "reporting copy").IntN(3) == 0 {
		mayLead = mayLead[:len(mayLead)-1]
	}
	leader.SystemList, leader.AutoStartList = mayLead, mayLead
	leader.DependsOn = []*v1.GroupDependency{{Group: copies.GetName()}}
	replication, _ := replicationOf(o)
	leader.Resources[0].Type = state.LeaderType
	leader.Resources[0].Attributes = map[string]string{"Resource": copyResource, "BidTimeout": "3s",
		"Replication": replication}
}

func (n *node) dataCopy() *dataCopy {
	d := &n.c.database
	if d.copies == nil {
		d.copies = map[string]*dataCopy{}
	}
	if d.copies[n.name] == nil {
		_, own := replicationOf(n.c.o)
		d.copies[n.name] = &dataCopy{log: []record{{generation: 1}}, waits: state.Synchronous(own)}
	}
	return d.copies[n.name]
}

func (h *host) runs(resource string) bool {
	return h.n.up && h.procs[resource] != nil && h.procs[resource].alive
}

// mayRun is false for a promotion where no copy runs.
func (h *host) mayRun(s *service) bool {
	return !h.n.c.o.Leaders || s.resource != leaderResource || h.runs(copyResource)
}

// roleChanged follows the start or end of a service.
func (h *host) roleChanged(s *service, why string) {
	switch c := h.n.c; {
	case !c.o.Leaders:
	case s.resource == copyResource && s.alive:
		h.n.dataCopy().source = ""
	case s.resource == copyResource:
		h.copyStopped(why)
		if h.runs(leaderResource) {
			h.set(h.procs[leaderResource], false, "its copy has stopped")
		}
	case s.resource == leaderResource && s.alive:
		h.promote()
	case s.resource == leaderResource:
		h.demoted(why)
	}
}

// promote begins a generation. A promotion by hand has no duties, and keeps the settings that it finds.
func (h *host) promote() {
	own, duties := h.n.dataCopy(), h.promotion
	h.promotion = agent.Duties{}
	generation := max(own.generation()+1, duties.Generation)
	h.judgePromotion(generation)
	h.configure(duties.Commits)
	h.append(generation)
	h.lead(generation, len(own.log))
}

func (h *host) append(generation uint64) {
	own, d := h.n.dataCopy(), &h.n.c.database
	d.last++
	own.log = append(slices.Clip(own.log), record{generation, d.last})
}

// configure says who acknowledges, as the agent of PostgreSQL does.
func (h *host) configure(commits agent.Commits) {
	if commits.Step == 0 {
		return
	}
	mode := commits.Replication
	if mode == 0 {
		_, mode = replicationOf(h.n.c.o)
	}
	own := h.n.dataCopy()
	own.waits = state.Synchronous(mode) && len(commits.Acknowledgers) > 0
	own.acknowledgers = commits.Acknowledgers
}

// lead is the work of a leader for as long as it leads in that generation; the first records of its log are settled.
// One that has outlived its lease does nothing: no ballot can help against that, only a takeover by power.
func (h *host) lead(generation uint64, settled int) {
	c, own := h.n.c, h.n.dataCopy()
	h.n.machine.post(c.between(20*time.Millisecond, 200*time.Millisecond), func() {
		if !h.runs(leaderResource) || own.generation() != generation {
			return
		}
		defer func() { h.lead(generation, settled) }()
		if h.n.excused() > c.now {
			return
		}
		if len(own.log)-settled < 4 { // so many clients
			h.append(generation)
		}
		if c.chance(0.02) {
			c.cutReplication()
		}
		for _, n := range c.nodes {
			h.replicate(n)
		}
		for settled < len(own.log) && h.mayAcknowledge(own.log[:settled+1]) {
			settled++
			c.acknowledge(own.log[:settled])
		}
		c.judgeRecord(h.n.name, generation)
	})
}

// cutReplication takes the connections of all followers for a while, so that a leader which goes on alone gets further
// ahead than LossLimit.
func (c *cluster) cutReplication() {
	until := c.now + c.upTo(8*time.Second)
	for _, n := range c.nodes {
		n.dataCopy().absentUntil = max(n.dataCopy().absentUntil, until)
	}
}

func (h *host) mayAcknowledge(log []record) bool {
	own := h.n.dataCopy()
	if !own.waits || len(own.acknowledgers) == 0 { // the backup program is always there
		return true
	}
	return slices.ContainsFunc(own.acknowledgers, func(node string) bool {
		return h.n.c.byName[node].dataCopy().has(log)
	})
}

// connected: the copy on n can receive from this one.
func (h *host) connected(n *node) bool {
	c := h.n.c
	from, to := slices.Index(c.nodes, h.n), slices.Index(c.nodes, n)
	return n != h.n && h.runs(copyResource) && n.host.runs(copyResource) && !n.host.runs(leaderResource) &&
		c.net.path(from, to, 0).cut == 0 && n.dataCopy().absentUntil <= c.now
}

func (h *host) isFollowedBy(n *node) bool {
	theirs := n.dataCopy()
	return h.connected(n) && theirs.source == "" && theirs.generation() <= h.n.dataCopy().generation()
}

// replicate sends some of the log to a follower, and now and then gives that some trouble.
func (h *host) replicate(n *node) {
	c, theirs := h.n.c, n.dataCopy()
	switch {
	case !h.isFollowedBy(n), theirs.stalledUntil > c.now, c.chance(0.3):
	case c.chance(0.01):
		theirs.stalledUntil = c.now + c.upTo(8*time.Second)
	case c.chance(0.01):
		theirs.absentUntil = c.now + c.upTo(8*time.Second)
	default:
		h.send(n, 1+c.luck.IntN(6))
	}
}

// send gives a follower up to so many records. One that has diverged is rewound, and answers again only when it has
// all.
func (h *host) send(n *node, records int) {
	own, theirs := h.n.dataCopy(), n.dataCopy()
	if !own.has(theirs.log) {
		h.n.c.count("rewound")
		records = len(own.log)
	}
	theirs.log = own.log[:min(len(own.log), len(theirs.log)+records)]
}

// demoted: an orderly demotion sends the rest of the log to the followers that take it.
func (h *host) demoted(why string) {
	if why != "offline" || h.n.excused() > h.n.c.now {
		return
	}
	h.demotedInOrder()
	for _, n := range h.n.c.nodes {
		if h.isFollowedBy(n) && n.dataCopy().stalledUntil <= h.n.c.now {
			h.send(n, len(h.n.dataCopy().log))
		}
	}
}

// bid of a monitor that asks for one; nil for all others.
func (c *call) bid() (*v1.Bid, time.Duration) {
	h, duties := c.h, c.Duties
	switch {
	case c.Led == nil && !c.Bids:
		return nil, 0
	case !h.runs(copyResource):
		return &v1.Bid{Refusal: "it does not run"}, 0
	case c.Led != nil:
		duties = c.Led.Duties
	}
	own := h.n.dataCopy()
	b := &v1.Bid{CatchesUp: true}
	_, b.Replication = replicationOf(h.n.c.o)
	recheck := time.Second
	if h.runs(leaderResource) {
		h.describeFollowers(b, duties.Commits)
	} else {
		b.CatchUpFailure = h.catchUp(duties.Source)
		b.Idle = !slices.ContainsFunc(h.n.c.nodes, func(n *node) bool {
			return n.host.runs(leaderResource) && n.host.isFollowedBy(h.n)
		}) && own.source == ""
	}
	b.Generation, b.Position = own.generation(), own.position()
	return b, recheck
}

func (h *host) describeFollowers(b *v1.Bid, commits agent.Commits) {
	c, own := h.n.c, h.n.dataCopy()
	h.configure(commits)
	for _, n := range c.nodes {
		if !h.isFollowedBy(n) {
			continue
		}
		theirs := n.dataCopy()
		f := &v1.Follower{Node: n.name, State: v1.Follower_STATE_BEHIND}
		if own.has(theirs.log) {
			f.Position = theirs.position()
		}
		switch {
		case theirs.stalledUntil > c.now && !theirs.has(own.log):
			f.State = v1.Follower_STATE_STALLED
		case f.Position+4*recordSize >= own.position() && h.n.excused() <= c.now:
			h.send(n, 4) // the agent waits a moment for that
			f.State = v1.Follower_STATE_CURRENT
			if slices.Contains(commits.Acknowledgers, n.name) && theirs.has(own.log) {
				b.ConfirmedStep = commits.Step
			}
		}
		b.Followers = append(b.Followers, f)
	}
}

// catchUp fetches some of what another follower has, and says why it can't.
func (h *host) catchUp(source agent.Source) (failure string) {
	own, from := h.n.dataCopy(), h.n.c.byName[source.Node]
	own.source = source.Node
	switch {
	case from == nil || from.dataCopy().generation() != source.Generation:
	case !from.host.connected(h.n):
		return "no connection"
	case !from.dataCopy().has(own.log):
		return "it has diverged"
	case !own.has(from.dataCopy().log):
		h.n.c.count("caught.up")
		from.host.send(h.n, 1+h.n.c.luck.IntN(20))
	}
	return ""
}

// takesTurns is A12. Open and close do nothing with the service.
func (h *host) takesTurns(x agent.Call) {
	partner := map[string]string{copyResource: leaderResource, leaderResource: copyResource}[x.Resource]
	acts := func(c agent.Call) bool { return c.Entry != agent.Open && c.Entry != agent.Close }
	for _, other := range h.calls {
		if h.n.c.o.Leaders && other.Resource == partner && acts(x) && acts(other.Call) {
			h.n.c.fail("N12", "%s of %s begins during a call of %s", x.Entry, x.Resource, partner)
		}
	}
}
