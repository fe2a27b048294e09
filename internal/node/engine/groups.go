package engine

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// The planner on the leader, the agents on every node.

type groupsInfo struct {
	node    string
	runtime *agent.Runtime
	// This node has applied an entry of the present leader's term since it
	// started: what it has applied is recent enough to act on (E2).
	caughtUp bool
	// The agents have seen this incarnation's place in the state.
	met bool
	// Plan revision at which the state was last compared with what was reported.
	compared uint64
	// Transitions that are not on their way yet, by group.
	reports map[string]*statepb.GroupReport
	// The first of them came then.
	reportsSince time.Duration
	// Calls that wait for guard's answer, by group, and what guard knows.
	held      map[string][]agent.Call
	protected map[string]bool
	// Guard's answer about them is from before a pause of this process.
	doubted map[string]bool
	// Nothing of them runs any more, but guard has yet to answer that it protects them. Told before
	// that, it would forget them, and its answer would be taken for the protection of what is started next.
	goneLater map[string]bool
	// All that is active was announced in this lease.
	announced bool
	// Calls under way that may start something.
	starting map[uint64]string
	// Plan revision that was planned from last, and when the planner wants to be asked again even so.
	planned  uint64
	planWake time.Duration
	// When the results of drills are next compared with those of other nodes.
	compareDrillsAt time.Duration
	// Guard has held a lease as this incarnation.
	leased  bool
	desired desiredFrom
	// Configurations as the agents have them: the state may go on changing its own.
	configs map[string]agentsConfig
	silence *silence
	doubt   doubt
	tickets ticketsInfo
	actions actionsInfo
	// Events that are to be told, in order.
	events []*v1.Event
	wake   time.Duration
}

// A report waits so long for each resource that is being looked at because something may have happened to it, and so
// long at most.
const (
	gatherEach = time.Millisecond
	gatherMost = 50 * time.Millisecond
	// No further group is put into a report of so many resources: the state keeps a thousand events.
	reportMost = 250
)

// desiredFrom is what the last Desire was made from.
type desiredFrom struct {
	valid        bool
	planRevision uint64
	incarnation  uint64
	mayAct       bool
}

// agentsConfig is the configuration of a group as it was at a revision.
type agentsConfig struct {
	revision uint64
	group    *v1.Group
	types    map[string]*v1.ResourceType
}

type silence struct {
	token  uint64
	length time.Duration
	since  time.Duration
	asked  bool
}

func (g *groupsInfo) init(node string) {
	g.node = node
	g.runtime = agent.New(node)
	g.reports = map[string]*statepb.GroupReport{}
	g.held = map[string][]agent.Call{}
	g.protected = map[string]bool{}
	g.goneLater = map[string]bool{}
	g.starting = map[uint64]string{}
	g.configs = map[string]agentsConfig{}
	g.tickets.expiries = map[string]*expiry{}
}

// reset for a new incarnation. Calls under way stay known: they get their Done.
func (g *groupsInfo) reset() {
	g.caughtUp, g.met, g.planned, g.compared, g.silence = false, false, 0, 0, nil
	g.planWake, g.leased = 0, false
	g.actions, g.events = actionsInfo{}, nil
	g.reports = map[string]*statepb.GroupReport{}
	g.desired, g.configs = desiredFrom{}, map[string]agentsConfig{}
}

func (e *Engine) groupsOn() {
	g := &e.groups
	if e.raft != nil && e.s != nil {
		st := e.raft.Status()
		if st.Leader != 0 && e.appliedTerm == st.Term && e.applied >= st.Commit {
			g.caughtUp = true
		}
		e.planOn(st.Term)
	}
	e.desire()
	e.ticketsOn()
	e.actionsOn()
	e.repeatDifferingDrills()
	g.runtime.Tick(e.now)
	for range 10 { // calls that are answered at once lead to others
		g.wake = e.takeActions()
		if g.wake == 0 || g.wake > e.now {
			break
		}
		g.runtime.Tick(e.now)
	}
	e.announce()
	e.retell()
	e.endActions() // before the next report begins
	e.report()
	e.endActions()
	e.triggersOn()
	e.tellOn()
	e.silenceOn()
}

// announce to guard, once in each lease, whatever runs: guard has forgotten what
// it stopped at the end of the lease before, and something may have come up since.
func (e *Engine) announce() {
	g := &e.groups
	if g.announced || !e.guard.connected || !e.guard.lease.GetHeld() {
		return
	}
	g.announced = true
	for _, name := range g.runtime.Active() {
		if _, asked := g.protected[name]; !asked {
			e.protect(name)
		}
	}
}

func (e *Engine) planOn(term uint64) {
	g := &e.groups
	ticketsJudged := e.settleDoubt()
	if !e.raft.IsLeader() || e.appliedTerm != term || !e.seeded() {
		g.planned, g.planWake = 0, 0
		return
	}
	due := g.planWake != 0 && e.now >= g.planWake
	if !ticketsJudged || e.waiting.has("plan") || g.planned == e.s.GetPlanRevision() && !due {
		return
	}
	g.planned, g.planWake = e.s.GetPlanRevision(), 0
	plan, wake := planner.Plan(e.s, planner.Env{Seeded: true, ClockMs: e.ClockMs(), NowMs: e.wall})
	if wake > 0 {
		g.planWake = e.now + wake
	}
	if plan == nil {
		return
	}
	e.submitAsLeader("plan", &statepb.Command{Change: &statepb.Command_Plan{Plan: plan}})
}

// desire hands the applied state to the agents, if anything in it or about
// this node's right to act has changed.
func (e *Engine) desire() {
	g := &e.groups
	if !g.caughtUp {
		return // a state from before may say that things run which have been moved since
	}
	m := e.self()
	if m != nil && !g.met && (!e.ofThisBoot(m) || e.agentsWaitForLease()) {
		return
	}
	from := desiredFrom{valid: true, planRevision: e.s.GetPlanRevision(), incarnation: m.GetRaftId(), mayAct: e.MayAct()}
	if from == g.desired {
		return
	}
	g.desired, g.met = from, m != nil
	d := agent.Desired{Incarnation: from.incarnation, MayAct: from.mayAct}
	if m != nil {
		duties := agent.DutiesOn(e.s, e.node)
		for _, name := range state.SortedKeys(e.s.GetGroupStatus()) {
			gs := e.s.GroupStatus[name]
			on := gs.GetNodes()[e.node]
			if on == nil {
				continue
			}
			before := g.configs[name] // in a statement of its own, or Go would read it after the call
			config := g.configOf(e.s, name)
			if _, asked := g.protected[name]; asked && (before.group != config.group || !maps.Equal(before.types, config.types)) {
				e.protect(name) // what guard has to stop follows from the configuration
			}
			book := state.Book(gs, state.InstanceAt(config.group, e.node))
			d.Groups = append(d.Groups, agent.Group{
				Config: config.group, Types: config.types, Intent: on.GetIntent(), Want: on.GetWant(),
				ResourceWants: maps.Clone(on.GetResourceWants()), Frozen: e.leftAlone(config.group, gs),
				Known: on.GetResources(), KnownIntent: on.GetReportedIntent(), Migration: on.GetMigration(),
				Takeover: takesOver(e.s, config.group, book, e.node), Duties: duties[name],
				Barred: e.barred(name), VetoProgram: state.VetoProgram(e.s, config.group),
			})
		}
	}
	maps.DeleteFunc(g.configs, func(name string, _ agentsConfig) bool { return e.s.GetGroups()[name] == nil })
	g.runtime.Desire(e.now, e.wall, d)
	e.endAdminWaits()
}

// takesOver: the group ran on another node before, or may have been starting on one that was lost.
func takesOver(s *statepb.State, g *v1.Group, book *statepb.Instance, node string) bool {
	last := book.GetLastOnline()
	return last != "" && last != node || slices.ContainsFunc(g.GetSystemList(), func(other string) bool {
		return s.GetNodeStatus()[other].GetPhase() == statepb.NodePhase_NODE_PHASE_FAULTED
	})
}

// configOf a group, the same pointers as long as it has not changed.
func (g *groupsInfo) configOf(s *statepb.State, name string) agentsConfig {
	c, now := g.configs[name], s.Groups[name]
	if c.group != nil && c.revision == s.GetConfigRevision() {
		return c
	}
	types := map[string]*v1.ResourceType{}
	for _, r := range now.GetResources() {
		types[r.GetType()] = s.Types[r.GetType()] // replaced as a whole, never changed
	}
	if !proto.Equal(c.group, now) {
		c.group = proto.CloneOf(now)
	}
	c.revision, c.types = s.GetConfigRevision(), types
	g.configs[name] = c
	return c
}

// leftAlone: the agents shall do nothing with the group by themselves. Somebody who works on it here may still ask for
// something.
func (e *Engine) leftAlone(g *v1.Group, gs *statepb.GroupStatus) bool {
	if e.stopsForShutdown(gs) {
		return false
	}
	if g.GetFrozen() || gs.GetFreeze() != nil {
		return true
	}
	return gs.GetMaintenance() == e.node && !slices.ContainsFunc(e.s.GetOperations(), func(op *v1.Operation) bool {
		return op.GetGroup() == g.GetName() && op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING
	})
}

// ofThisBoot: what the state says of this node is not from before its machine was
// restarted. The agents would take what ran then for what has just gone, and
// what they report would be forgotten when the restart is committed.
func (e *Engine) ofThisBoot(m *statepb.Member) bool {
	return e.guard.incarnation != 0 && (!e.guard.rebooted || m.GetGuardIncarnation() >= e.guard.incarnation)
}

// MayAct says whether this node is a member under a lease, with a recent state (E2).
func (e *Engine) MayAct() bool {
	return e.self() != nil && !e.outside.removed && e.guard.connected && e.guard.lease.GetHeld() && e.groups.caughtUp
}

func (e *Engine) takeActions() time.Duration {
	g := &e.groups
	a := g.runtime.Take()
	for _, name := range a.Protect {
		if ok, asked := g.protected[name]; !asked || !ok {
			e.protect(name)
		}
	}
	for _, c := range a.Calls {
		switch {
		case !c.Starts:
			e.out.Calls = append(e.out.Calls, c)
		case !e.MayAct():
			g.runtime.Done(e.now, e.wall, agent.Done{Token: c.Token, Result: agent.Result{Err: "this node has no lease"}})
			a.Wake = e.now
		case !g.protected[c.Group] || g.doubted[c.Group]:
			if _, asked := g.protected[c.Group]; !asked || g.doubted[c.Group] {
				e.protect(c.Group)
			}
			g.held[c.Group] = append(g.held[c.Group], c)
		default:
			e.start(c)
		}
	}
	for _, token := range a.Cancel {
		if e.dropHeld(token) {
			a.Wake = e.now
		} else {
			e.out.Cancel = append(e.out.Cancel, token)
		}
	}
	if len(g.reports) == 0 {
		g.reportsSince = e.now
	}
	for _, r := range a.Reports {
		have := g.reports[r.GetGroup()]
		if have == nil {
			g.reports[r.GetGroup()] = proto.CloneOf(r)
			continue
		}
		have.Intent = max(have.GetIntent(), r.GetIntent())
		if have.Resources == nil {
			have.Resources = map[string]*v1.ResourceStatus{}
		}
		for name, st := range r.GetResources() {
			have.Resources[name] = st
		}
	}
	for _, name := range a.Gone {
		e.gone(name)
	}
	g.actions.ended = append(g.actions.ended, a.Acted...)
	e.tell(a.Events...)
	return a.Wake
}

// doubtLease after a pause: it may have ended, and guard's word of that may be overtaken by the death of what guard has
// killed. So the next start in each group asks guard again, whose answer comes behind that word.
func (e *Engine) doubtLease() { e.groups.doubted = maps.Clone(e.groups.protected) }

// protect a group: guard is asked to.
func (e *Engine) protect(name string) {
	e.groups.protected[name] = false
	delete(e.groups.doubted, name)
	delete(e.groups.goneLater, name)
	// the driver would say it after this
	e.out.Gone = slices.DeleteFunc(e.out.Gone, func(n string) bool { return n == name })
	e.out.Protect = append(e.out.Protect, name)
}

// gone: nothing of the group runs any more.
func (e *Engine) gone(name string) {
	g := &e.groups
	if ok, asked := g.protected[name]; asked && !ok && e.guard.connected {
		g.goneLater[name] = true
		return
	}
	delete(g.protected, name)
	e.out.Gone = append(e.out.Gone, name)
}

// start a call that may start something.
func (e *Engine) start(c agent.Call) {
	e.groups.starting[c.Token] = c.Group
	e.out.Calls = append(e.out.Calls, c)
}

func (e *Engine) protected(group, err string) {
	g := &e.groups
	held := g.held[group]
	delete(g.held, group)
	if g.protected[group] = true; err != "" {
		delete(g.protected, group) // whatever is started next asks anew
	}
	if g.goneLater[group] {
		delete(g.goneLater, group)
		delete(g.protected, group)
		e.out.Gone = append(e.out.Gone, group)
	}
	for _, c := range held {
		switch {
		case err != "":
			g.runtime.Done(e.now, e.wall, agent.Done{Token: c.Token, Result: agent.Result{Err: "guard could not be told what to stop: " + err}})
		case !e.MayAct():
			g.runtime.Done(e.now, e.wall, agent.Done{Token: c.Token, Result: agent.Result{Err: "this node has no lease"}})
		default:
			e.start(c)
		}
	}
}

// dropHeld ends a call that still waits for guard, and says whether there was one. The agents don't know it yet, so a
// cancel would miss it.
func (e *Engine) dropHeld(token uint64) bool {
	g := &e.groups
	for name, calls := range g.held { // in any order: one group has it at most
		if i := slices.IndexFunc(calls, func(c agent.Call) bool { return c.Token == token }); i >= 0 {
			g.held[name] = slices.Delete(calls, i, i+1)
			g.runtime.Done(e.now, e.wall, agent.Done{Token: token, Result: agent.Result{Err: "cancelled"}})
			return true
		}
	}
	return false
}

// cancelStarts ends what could still start something: the lease is over.
func (e *Engine) cancelStarts() {
	g := &e.groups
	e.out.Cancel = append(e.out.Cancel, slices.Sorted(maps.Keys(g.starting))...)
	for _, name := range state.SortedKeys(g.held) {
		e.protected(name, "the lease has ended")
	}
	g.protected = map[string]bool{} // guard removes what it kills: each group is announced anew
	g.desired.valid, g.announced = false, false
}

func (e *Engine) callDone(d agent.Done) {
	if group, ok := e.groups.starting[d.Token]; ok && !e.guard.lease.GetHeld() && e.guard.connected {
		e.out.Protect = append(e.out.Protect, group) // it ended after guard had looked: let guard look again
	}
	delete(e.groups.starting, d.Token)
	e.groups.runtime.Done(e.now, e.wall, d)
}

// retell what the state has forgotten, once nothing is on its way that it has yet to learn.
func (e *Engine) retell() {
	g := &e.groups
	if !g.desired.valid || g.compared == g.desired.planRevision || len(g.reports) > 0 || e.waiting.has("report") {
		return
	}
	g.compared = g.desired.planRevision
	g.runtime.Retell()
	g.wake = e.takeActions()
}

// gathers: more is about to be found out, which is reported together. All nodes apply each report, and the leader plans
// after it.
func (e *Engine) gathers() bool {
	g := &e.groups
	until := g.reportsSince + min(gatherMost, time.Duration(g.runtime.Looking())*gatherEach)
	if e.now >= until {
		return false
	}
	g.wake = sooner(g.wake, until)
	return true
}

// report what the agents have seen, one report at a time (E4).
func (e *Engine) report() {
	g := &e.groups
	m := e.self()
	if m == nil || len(g.reports) == 0 || e.waiting.has("report") || !e.takenUp() || e.gathers() {
		return
	}
	r := &statepb.Report{Node: e.node, RaftId: m.GetRaftId()}
	for told, names := 0, state.SortedKeys(g.reports); len(names) > 0 && told < reportMost; names = names[1:] {
		told += len(g.reports[names[0]].GetResources())
		r.Groups = append(r.Groups, g.reports[names[0]])
		delete(g.reports, names[0])
	}
	e.submitOnce("report", &statepb.Command{Change: &statepb.Command_Report{Report: r}})
}

// appliedCommand: what a command means for this node beyond the state.
func (e *Engine) appliedCommand(c *statepb.Command, repeated bool) {
	rt := e.groups.runtime
	here := func(node string) bool { return node == "" || node == e.node }
	switch c := c.GetChange().(type) {
	case *statepb.Command_Clear:
		if here(c.Clear.GetNode()) {
			rt.Clear(e.now, c.Clear.GetGroup(), c.Clear.GetResource())
		}
	case *statepb.Command_Plan:
		for _, cl := range c.Plan.GetClears() {
			if here(cl.GetNode()) {
				rt.Clear(e.now, cl.GetGroup(), cl.GetResource())
			}
		}
	case *statepb.Command_SetSignal, *statepb.Command_RemoveNode:
		e.signalsOn()
	case *statepb.Command_Flush:
		// The cancel of a migration leaves the orders in force. It reaches the runtime as a new order.
		if here(c.Flush.GetNode()) && !c.Flush.GetMigration() {
			rt.Flush(e.now, c.Flush.GetGroup(), c.Flush.GetForce())
		}
	case *statepb.Command_ClearAdminWait:
		if here(c.ClearAdminWait.GetNode()) {
			rt.ClearAdminWait(e.now, c.ClearAdminWait.GetGroup(), c.ClearAdminWait.GetResource(), c.ClearAdminWait.GetFault())
		}
	case *statepb.Command_Probe:
		if here(c.Probe.GetNode()) {
			rt.Probe(e.now, c.Probe.GetGroup(), c.Probe.GetResource())
		}
	case *statepb.Command_Configure:
		e.out.Peers = e.nodes()
		e.signalsOn()
	case *statepb.Command_SetPointPaths:
		e.points.moved = true
	case *statepb.Command_Stays:
		e.lead.forgetHeard(c.Stays.GetNode())
	case *statepb.Command_Evict:
		for _, v := range c.Evict.GetEvictees() {
			e.lead.forgetHeard(v.GetNode())
		}
	case *statepb.Command_Leave:
		delete(e.outside.resigned, c.Leave.GetNode())
	case *statepb.Command_Join:
		if e.IsLeader() {
			e.answerJoin(c.Join.GetNode())
		}
	case *statepb.Command_AnnounceSilence:
		if !repeated { // it may have been refused
			e.silenceApplied(c.AnnounceSilence)
		}
	}
}

// askSilence: this node will be silent for a while. Leadership moves away
// first; the lease is extended once that is committed, counted from now on.
func (e *Engine) askSilence(token uint64, length time.Duration) {
	switch {
	case e.groups.silence != nil:
		e.out.Results = append(e.out.Results, Result{Token: token,
			Err: &state.Refused{Code: errcode.Conflict, Message: "this node has asked for a silence already"}})
	case e.self() == nil:
		e.out.Results = append(e.out.Results, Result{Token: token,
			Err: &state.Refused{Code: errcode.Conflict, Message: "this node is not a member of the cluster"}})
	default:
		e.groups.silence = &silence{token: token, length: length}
	}
}

func (e *Engine) silenceOn() {
	sil := e.groups.silence
	if sil == nil || sil.asked || e.raft == nil || e.self() == nil {
		return
	}
	alone := len(e.s.GetView().GetMembers()) == 1
	if e.IsLeader() && !alone || e.raft.Status().Leader == 0 {
		return // leadOn hands leadership over
	}
	sil.asked, sil.since = true, e.now
	e.submit(&proposal{token: sil.token, done: func(o state.Outcome) {
		if o.Refused != nil || o.Repeated {
			e.groups.silence = nil
		}
	}, command: &statepb.Command{Change: &statepb.Command_AnnounceSilence{AnnounceSilence: &statepb.AnnounceSilence{
		Node: e.node, RaftId: e.RaftID(), Length: durationpb.New(sil.length),
	}}}})
}

func (e *Engine) silenceApplied(c *statepb.AnnounceSilence) {
	sil := e.groups.silence
	if c.GetNode() != e.node || sil == nil || !sil.asked {
		return
	}
	e.groups.silence = nil
	e.toGuard(&guardpb.ToGuard{Body: &guardpb.ToGuard_Extend{Extend: &guardpb.Extend{
		Number: e.s.GetNodeStatus()[e.node].GetSilence().GetNumber(),
		Since:  durationpb.New(sil.since), Length: c.GetLength(),
	}}})
}
