package engine

import (
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/timers"
	"github.com/holdfast-ha/holdfast/internal/cluster/view"
)

// What guard is told and what it says.

type guardInfo struct {
	connected   bool
	incarnation uint64 // 0: no Welcome yet
	rebooted    bool
	mayBeCopy   MayBeCopy
	calls       uint64
	appended    uint64
	configured  *guardpb.Configure
	// What an engine before this one has configured; nil once this one knows as much.
	before *guardpb.Configure
	// What configured was made from: while that is the same, so is it.
	madeFrom configuredFrom
	// Answered Configure frames: by these guard runs.
	configureCall uint64
	asked, runs   view.Runs
	peers         *guardpb.Peers
	lease         *guardpb.Lease
	statements    map[string]stated
	heardAgain    []string
	heardSent     map[string]time.Duration
	ticks         uint64
	nextTick      time.Duration
	persistSince  time.Duration
	paced         pacedBy
	leaveCall     uint64
	reset         bool // it was told to
	// lastVoteBy: see owesVote; 0: this node has not left.
	lastVoteBy    time.Duration
	leaveWanted   bool // it was told to end, which is for this node to leave the cluster
	leaveAgain    time.Duration
	shutdown      shutdownInfo
	jeopardyAgain time.Duration
	sawLeaving    bool
	quiet         bool
}

// stated is a binding statement of this node's guard, and when it came.
type stated struct {
	statement *statepb.Statement
	at        time.Duration
}

const (
	tickEvery = time.Second
	// A batch that is outstanding for longer counts as a hanging disk: the engine is not alive then.
	diskLimit = 5 * time.Second
)

func (g *guardInfo) init() {
	g.statements, g.heardSent = map[string]stated{}, map[string]time.Duration{}
}

func (g *guardInfo) newCall() uint64 {
	g.calls++
	return g.calls
}

func (g *guardInfo) peer(node string) *guardpb.PeerState {
	for _, p := range g.peers.GetPeers() {
		if p.GetNode() == node {
			return p
		}
	}
	return nil
}

func (g *guardInfo) state(node string) guardpb.LinkState { return g.peer(node).GetState() }

// heard: its heartbeats arrive.
func (g *guardInfo) heard(node string) bool {
	switch g.state(node) {
	case guardpb.LinkState_LINK_STATE_UP, guardpb.LinkState_LINK_STATE_JEOPARDY:
		return true
	}
	return false
}

// allStopped: guard has said that there is no lease, and that nothing runs that would need one. Between its welcome and that word
// nobody knows: a node that was detached must not join as if it ran nothing.
func (g *guardInfo) allStopped() bool {
	return g.connected && g.incarnation != 0 && g.configured != nil && g.configured.GetRaftId() == 0 && !g.lease.GetHeld() && g.lease.GetStopped()
}

func (g *guardInfo) forgetHeard(about string) {
	g.heardAgain = slices.DeleteFunc(g.heardAgain, func(n string) bool { return n == about })
	delete(g.heardSent, about)
}

// forgetVoid drops statements that have ended.
func (g *guardInfo) forgetVoid(s *statepb.State) {
	for about, st := range g.statements {
		if state.Over(s, about, st.statement.GetAboutRaftId()) || s.GetNodeStatus()[about].GetStays() > st.statement.GetStays() {
			delete(g.statements, about)
			g.forgetHeard(about)
		}
	}
}

// statement about a peer, aged to now.
func (e *Engine) statement(about string) (*statepb.Statement, bool) {
	st, ok := e.guard.statements[about]
	if !ok {
		return nil, false
	}
	aged := proto.CloneOf(st.statement)
	aged.Age = durationpb.New(aged.GetAge().AsDuration() + e.now - st.at)
	return aged, true
}

func (e *Engine) toGuard(f *guardpb.ToGuard) {
	if e.guard.connected && e.guard.incarnation != 0 {
		e.out.ToGuard = append(e.out.ToGuard, f)
	}
}

func (e *Engine) guardConn(up, detached bool) {
	g := &e.guard
	if !up && detached && g.leaveCall != 0 {
		e.left() // guard has done as it was asked, and its answer was lost with it
	}
	g.connected = up
	g.incarnation, g.configured, g.runs = 0, nil, view.Runs{}
	g.peers, g.lease, g.quiet = nil, nil, false
	g.leaveCall, g.reset, g.leaveWanted, e.outside.apart.stopping = 0, false, false, false // another guard is asked anew
}

func (e *Engine) fromGuard(f *guardpb.FromGuard) {
	g := &e.guard
	switch b := f.GetBody().(type) {
	case *guardpb.FromGuard_Welcome:
		g.incarnation, g.rebooted = b.Welcome.GetGuardIncarnation(), b.Welcome.GetRebooted()
		g.before = b.Welcome.GetConfigured()
		g.statements = map[string]stated{} // guard repeats those that stand
		g.heardAgain = nil
		g.nextTick = e.now
		e.setDeadlines(nil) // guard tells those that it has
		if e.lateGuard != 0 {
			e.toGuard(&guardpb.ToGuard{Call: e.lateGuard, Body: &guardpb.ToGuard_Appended{Appended: &guardpb.Appended{Epoch: g.appended}}})
		} else if epoch := e.appendedEpoch(); epoch != 0 {
			g.appended = epoch
			e.toGuard(&guardpb.ToGuard{Body: &guardpb.ToGuard_Appended{Appended: &guardpb.Appended{Epoch: epoch}}})
		}
		e.everyone(e.hello())
	case *guardpb.FromGuard_Peers:
		e.jeopardy(g.peers, b.Peers)
		e.flapping(g.peers, b.Peers)
		if linksDiffer(g.peers, b.Peers) {
			e.groups.runtime.LinksChanged(e.now)
		}
		g.peers = b.Peers
	case *guardpb.FromGuard_Lease:
		g.lease = b.Lease
		if !b.Lease.GetHeld() {
			e.leaseEnded(b.Lease)
		} else {
			g.quiet = false
			e.groups.protected, e.groups.announced = map[string]bool{}, false
		}
	case *guardpb.FromGuard_Deadlines:
		e.setDeadlines(b.Deadlines.GetDeadlines())
	case *guardpb.FromGuard_Suspect:
		e.suspected(proto.CloneOf(b.Suspect.GetStatement()), b.Suspect.GetReason())
	case *guardpb.FromGuard_HeardAgain:
		// Said of a suspicion that has ended meanwhile it would end the next one.
		if g.statements[b.HeardAgain.GetNode()].statement.GetAboutRaftId() == b.HeardAgain.GetRaftId() {
			g.heardAgain = addSet(g.heardAgain, b.HeardAgain.GetNode())
		}
	case *guardpb.FromGuard_LeaveWanted:
		g.leaveWanted = true
		g.shutdown = shutdownInfo{after: lastOperation(e.s)}
	case *guardpb.FromGuard_WitnessWanted:
		e.witnessWanted(b.WitnessWanted)
	case *guardpb.FromGuard_Done:
		e.guardDone(b.Done)
	}
}

func (e *Engine) guardDone(d *guardpb.Done) {
	g := &e.guard
	switch d.GetCall() {
	case 0:
	case e.lateGuard:
		e.lateGuard = 0
		e.advance()
	case g.configureCall:
		g.runs = g.asked
	case g.leaveCall:
		e.left()
	}
}

func (e *Engine) left() { e.out.Exit, e.out.Left = "this node has left the cluster", true }

// leaseEnded: cancel whatever could still start something, and tell guard.
func (e *Engine) leaseEnded(l *guardpb.Lease) {
	e.cancelStarts()
	if l.GetStopped() {
		e.groups.runtime.Stopped(e.now, l.GetReason())
	}
}

func (e *Engine) guardOn() {
	g := &e.guard
	if e.out.Persist != nil && g.persistSince == 0 {
		g.persistSince = e.now
	}
	if !e.lateBatch && e.resetting == 0 && !e.compacting {
		g.persistSince = 0
	}
	if !g.connected || g.incarnation == 0 {
		g.nextTick = 0
		return
	}
	e.coldStartOn()
	e.configureGuard()
	if epoch := e.appendedEpoch(); e.lateGuard == 0 && epoch < g.appended {
		// The view change that guard was told of was refused, or is gone from
		// the log: without this word no lease would be acknowledged any more.
		g.appended = epoch
		e.toGuard(&guardpb.ToGuard{Body: &guardpb.ToGuard_Appended{Appended: &guardpb.Appended{Epoch: epoch}}})
	}
	if e.now >= g.nextTick {
		g.nextTick = e.now + tickEvery
		if g.persistSince == 0 || e.now < g.persistSince+diskLimit {
			g.ticks++
			var term uint64
			if e.raft != nil {
				term = e.raft.Status().Term
			}
			e.toGuard(&guardpb.ToGuard{Body: &guardpb.ToGuard_Tick{Tick: &guardpb.Tick{Counter: g.ticks, Term: term, Leader: e.Leader()}}})
		}
	}
	if !g.lease.GetHeld() && g.lease != nil && !g.quiet && len(e.groups.starting)+len(e.triggers.runs) == 0 {
		g.quiet = true
		e.toGuard(&guardpb.ToGuard{Body: &guardpb.ToGuard_Quiet{Quiet: &guardpb.Quiet{}}})
	}
	e.register()
	e.tellPace()
	e.resetOn()
	e.apartOn()
	e.passOnHeardAgain()
	e.leaveAsWanted()
	e.tellLeaveProgress()
	e.leaveOn()
}

// register this guard, and that the cluster starts from cold, by commands.
func (e *Engine) register() {
	g := &e.guard
	m := e.incarnation()
	if m == nil {
		return
	}
	if g.mayBeCopy.On && (e.Leader() == "" || e.IsLeader() && state.Voters(e.s) == 1) {
		// Guard takes no lease before it is registered (L13). Without a leader, the view may be an old one.
		return
	}
	dog := g.peers.GetWatchdog()
	if m.GetGuardIncarnation() < g.incarnation || m.GetGuardIncarnation() == g.incarnation && g.peers != nil && dog.AsDuration() != m.GetWatchdog().AsDuration() {
		e.submitOnce("guard "+itoa(g.incarnation)+" "+dog.AsDuration().String(), &statepb.Command{Change: &statepb.Command_GuardStarted{GuardStarted: &statepb.GuardStarted{
			Node: e.node, RaftId: m.GetRaftId(), GuardIncarnation: g.incarnation, Rebooted: g.rebooted, Watchdog: dog,
		}}})
		return
	}
	e.announceColdStart()
}

// passOnHeardAgain to the leader, until the suspicion has ended.
func (e *Engine) passOnHeardAgain() {
	leader := e.Leader()
	if leader == "" || leader == e.node {
		return // a leader looks at guard.heardAgain itself
	}
	for _, node := range e.guard.heardAgain {
		st, ok := e.guard.statements[node]
		if !ok || e.now < e.guard.heardSent[node]+retryProposal && e.guard.heardSent[node] != 0 || !e.peer(leader).connected {
			continue
		}
		e.guard.heardSent[node] = e.now
		e.send(leader, &peerpb.Message{Body: &peerpb.Message_HeardAgain{HeardAgain: &peerpb.HeardAgain{Node: node, RaftId: st.statement.GetAboutRaftId()}}})
	}
}

// lastVotePatience is how long a node that has left stays for its last vote. Its lease lasts about as long.
const lastVotePatience = 500 * time.Millisecond

// owesVote: this node has left the view, and the others may need it once more. With coordination points a view changes
// through a joint configuration, and only a majority of the old voters can end that. Without this node, points that
// are down would leave the others unable to commit. Guard ends as soon as it hears that the node is out, so it waits.
func (e *Engine) owesVote() bool {
	g := &e.guard
	if !e.outside.removed || !e.leaving() || e.detaching() || len(e.s.GetWitness().GetPoints()) == 0 {
		return false
	}
	if g.lastVoteBy == 0 {
		g.lastVoteBy = e.now + lastVotePatience
	}
	over := e.self() == nil && !e.Joint()
	return !over && e.now < g.lastVoteBy
}

// leaveOn ends guard once this node is out by an administrator's wish.
func (e *Engine) leaveOn() {
	g := &e.guard
	if g.leaveCall != 0 || !e.leaving() || e.owesVote() {
		return
	}
	out := e.outside.removed || e.self() == nil
	last := e.self() != nil && len(e.s.GetView().GetMembers()) == 1 && state.MayLeave(e.s, e.node) == "" && !e.lead.busy
	if out || last {
		g.leaveCall = g.newCall()
		detach := e.detaching() || last && e.s.GetNodeStatus()[e.node].GetDetach()
		e.toGuard(&guardpb.ToGuard{Call: g.leaveCall, Body: &guardpb.ToGuard_Leaving{Leaving: &guardpb.Leaving{Detach: detach}}})
	}
}

func (e *Engine) timers() (heartbeat, trouble, inact time.Duration) {
	t := e.s.GetCluster().GetTimers()
	_, trouble, inact = timers.Effective(t)
	return timers.Heartbeat(t, len(e.s.GetNodes())), trouble, inact
}

// configuredFrom is all that guardConfiguration looks at. Most steps change
// nothing of it, and to make and compare a Configure in each costs more than
// all else that an idle engine does.
type configuredFrom struct {
	state       *statepb.State
	applied     uint64
	raftID      uint64
	incarnation uint64
	removed     bool
	mayStart    bool
}

// configureGuard sends what guard runs by, if it has changed.
func (e *Engine) configureGuard() {
	g := &e.guard
	from := configuredFrom{e.s, e.applied, e.RaftID(), g.incarnation, e.outside.removed, e.cold.allowed}
	if g.configured != nil && from == g.madeFrom || e.detaching() || e.owesVote() {
		return
	}
	g.madeFrom = from
	c := e.guardConfiguration()
	if b := g.before; b.GetRaftId() != 0 && b.GetRaftId() == e.RaftID() && !e.outside.removed &&
		(c.GetEpoch() < b.GetEpoch() || e.applied < b.GetApplied()) {
		return // the engine before this one had applied more: until that is known again its word stands (guard L13)
	}
	g.before = nil
	runs := view.Runs{Epoch: c.GetEpoch(), Config: e.s.GetConfigRevision(), Timers: e.s.GetTimersRevision()}
	c.Applied = g.configured.GetApplied() // where nothing else has changed, this has not
	if proto.Equal(c, g.configured) && runs == g.asked {
		return
	}
	g.configured, c.Applied = c, e.applied
	g.configureCall, g.asked = g.newCall(), runs
	e.toGuard(&guardpb.ToGuard{Call: g.configureCall, Body: &guardpb.ToGuard_Configure{Configure: c}})
}

func (e *Engine) guardConfiguration() *guardpb.Configure {
	hb, trouble, inact := e.timers()
	nodes := e.nodes()
	c := &guardpb.Configure{
		Node:        e.node,
		ClusterUuid: e.s.GetCluster().GetUuid(),
		Heartbeat:   durationpb.New(hb), Peertrouble: durationpb.New(trouble), Peerinact: durationpb.New(inact),
		EngineDownLimit: durationpb.New(timers.EngineDownLimit(e.s.GetCluster())),
		Epoch:           e.s.GetView().GetEpoch(),
		SeedNodes:       e.guardAwaits(),
	}
	if !e.outside.removed {
		c.RaftId = e.self().GetRaftId()
		if m := e.incarnation(); m.GetGuardIncarnation() == e.guard.incarnation {
			c.Watchdog = m.GetWatchdog()
		}
		// A learner's word is wanted at once when it becomes a voter: the lease of those who
		// have applied that already may depend on it.
		c.WitnessRaftId = state.WitnessID(e.s)
		if l := e.incarnation(); e.self() == nil && l != nil {
			c.LearnerRaftId = l.GetRaftId()
		}
		c.MayAcknowledge = e.incarnation().GetGuardIncarnation() == e.guard.incarnation
	}
	for _, n := range sortedNodes(nodes) {
		p := &guardpb.Peer{Node: n.GetName()}
		for _, l := range e.moves.Apply(n).GetLinks() {
			p.LinkNames = append(p.LinkNames, l.GetName())
			p.Addresses = append(p.Addresses, link.Endpoint(l.GetAddress()))
		}
		if m := state.MemberOf(e.s, n.GetName()); m != nil && !e.outside.removed {
			p.RaftId, p.GuardIncarnation = m.GetRaftId(), m.GetGuardIncarnation()
			st := e.s.GetNodeStatus()[n.GetName()]
			p.Stays = st.GetStays()
			if sil := st.GetSilence(); sil.GetRaftId() == m.GetRaftId() && sil != nil {
				p.Silence, p.SilenceNumber = sil.GetLength(), sil.GetNumber()
			}
		} else if e.self() != nil && !e.outside.removed {
			p.GuardIncarnation = e.s.GetLearners()[n.GetName()].GetGuardIncarnation() // guard L14
		}
		c.Peers = append(c.Peers, p)
	}
	return c
}

func sortedNodes(nodes []*v1.Node) []*v1.Node {
	sorted := slices.Clone(nodes)
	slices.SortFunc(sorted, func(a, b *v1.Node) int {
		if a.GetName() < b.GetName() {
			return -1
		}
		return 1
	})
	return sorted
}

func itoa(n uint64) string { return strconv.FormatUint(n, 10) }
