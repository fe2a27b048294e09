package planner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
)

// Simulate says what the planner would do if the steps happened one after
// another. It works on a copy of s in which what is under way first comes to
// its end, agents succeed at everything, and lost nodes are proven to have
// stopped. Source is left to the caller.
func Simulate(s *statepb.State, env Env, req *v1.SimulateRequest) *v1.SimulateResponse {
	refuse := func(_, _ *v1.Configuration, _ bool) (*v1.Configuration, error) {
		return nil, errors.New("this simulation can't check documents")
	}
	return SimulateWith(context.Background(), s, env, req, refuse)
}

// A Merge makes the configuration that comes of applying documents to one, with
// prune without what they do not name, and checks it.
type Merge func(have, documents *v1.Configuration, prune bool) (*v1.Configuration, error)

// SimulateWith is Simulate, with steps that apply documents. It returns nil once ctx has ended.
func SimulateWith(
	ctx context.Context, s *statepb.State, env Env, req *v1.SimulateRequest, merge Merge,
) *v1.SimulateResponse {
	c := copyState(s)
	settle(c, env)
	sim := &simulation{s: c, env: env, merge: merge, first: places(c)}
	resp := &v1.SimulateResponse{}
	for _, st := range req.GetSteps() {
		if ctx.Err() != nil {
			return nil
		}
		resp.Steps = append(resp.Steps, sim.step(st))
	}
	last := sim.places()
	moved, down := 0, 0
	for _, g := range state.SortedKeys(c.GetGroups()) {
		resp.Groups = append(resp.Groups, sim.group(g, sim.first[g], last[g], nil))
		isNew := func(node string) bool { return !slices.Contains(sim.first[g], node) }
		if slices.ContainsFunc(last[g], isNew) {
			moved++
		}
		if len(sim.first[g]) > 0 && len(last[g]) == 0 {
			down++
		}
	}
	resp.Verdict = fmt.Sprintf("%s of %d start elsewhere, %s no longer online anywhere",
		groups(moved), len(resp.Groups), groups(down))
	for _, st := range req.GetSteps() {
		remarkOnVolumes(resp, s, st)
	}
	return resp
}

// Remark adds to a simulation what its moves do not show. joint leads to it in the verdict.
func Remark(resp *v1.SimulateResponse, joint, text string) {
	resp.Verdict += joint + text
	resp.Remarks = append(resp.Remarks, text)
}

// remarkOnVolumes says what a step does to volumes with only one complete copy, and to file systems that can't sync.
func remarkOnVolumes(resp *v1.SimulateResponse, s *statepb.State, st *v1.SimulateStep) {
	stopped := st.GetStopNode().GetNode()
	if why := state.AwaitsCopy(s, stopped); why != "" {
		Remark(resp, "; ", "the stop waits, because "+why)
		return
	}
	for _, node := range append([]string{stopped}, st.GetFailNodes().GetNodes()...) {
		if text := failsWith(s, node); text != "" {
			Remark(resp, "; but ", text)
		}
	}
	for _, volume := range state.SortedKeys(s.GetMounted()) {
		fs := s.GetMounted()[volume]
		if trouble := state.FSTrouble(fs); trouble != "" && state.SessionOf(fs, stopped) != nil {
			Remark(resp, "; ", "the stop waits for the unmount of "+volume+", up to its offlineTimeout: "+trouble)
			return
		}
	}
}

// failsWith names the volumes that fail with a node; empty: none.
func failsWith(s *statepb.State, node string) string {
	volumes, _ := state.SoleCopies(s, node)
	if len(volumes) == 0 {
		return ""
	}
	return fmt.Sprintf("the only complete copy of %s is on %s: whatever uses it fails until %[2]s is back",
		strings.Join(volumes, ", "), node)
}

func groups(n int) string {
	if n == 1 {
		return "1 group"
	}
	return fmt.Sprintf("%d groups", n)
}

// copyState leaves out what planning does not look at. What is reported of places at rest, which is nearly all of a
// big state, is shared with s: whoever changes a status makes a copy ([own]).
func copyState(s *statepb.State) *statepb.State {
	c := state.Clone(without(s, "events", "decisions", "group_status", "config_history"))
	for name, gs := range s.GetGroupStatus() {
		copied := proto.CloneOf(without(gs, "nodes"))
		copied.Nodes = make(map[string]*statepb.GroupOnNode, len(gs.GetNodes()))
		for node, on := range gs.GetNodes() {
			if !on.GetAtRest() {
				copied.Nodes[node] = proto.CloneOf(on)
				continue
			}
			copied.Nodes[node] = copyPlace(on)
		}
		c.GroupStatus[name] = copied
	}
	for n := range c.GetNodes() {
		if c.NodeStatus[n] == nil {
			c.NodeStatus[n] = &statepb.NodeStatus{}
		}
	}
	return c
}

// copyPlace shares what is reported of each resource. There are tens of thousands of places in a big state: reflection
// would be a quarter of a simulation.
func copyPlace(on *statepb.GroupOnNode) *statepb.GroupOnNode {
	return &statepb.GroupOnNode{
		Want: on.GetWant(), Intent: on.GetIntent(), ReportedIntent: on.GetReportedIntent(),
		Resources: maps.Clone(on.GetResources()),
		Faulted:   on.GetFaulted(), ResourceWants: maps.Clone(on.GetResourceWants()), Probed: on.GetProbed(),
		HeldResources: slices.Clone(on.GetHeldResources()),
		Flushed:       on.GetFlushed(), Disabled: on.GetDisabled(), AutoDisabled: on.GetAutoDisabled(),
		FaultedMs: on.GetFaultedMs(),
		Detached:  on.GetDetached(), Vouched: on.GetVouched(), AtRest: on.GetAtRest(),
		Migration: proto.CloneOf(on.GetMigration()),
	}
}

// without is a message that shares all fields with m but for some.
func without[M proto.Message](m M, fields ...protoreflect.Name) M {
	rest := m.ProtoReflect().New()
	m.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if !slices.Contains(fields, f.Name()) {
			rest.Set(f, v)
		}
		return true
	})
	return rest.Interface().(M)
}

// own makes the status of a resource one that may be changed.
func own(on *statepb.GroupOnNode, resource string) *v1.ResourceStatus {
	on.Resources[resource] = proto.CloneOf(on.Resources[resource])
	return on.Resources[resource]
}

type simulation struct {
	s     *statepb.State
	env   Env
	merge Merge
	first map[string][]string
	// Why nothing runs any more, empty: it does.
	over string
	// lostPoints are the coordination points that have failed.
	lostPoints []string
}

func (m *simulation) step(st *v1.SimulateStep) *v1.SimulatedStep {
	out := &v1.SimulatedStep{}
	before := m.places()
	if m.over != "" {
		out.Note = m.over
		out.Step, _ = title(st)
		return out
	}
	var node string
	out.Step, node = title(st)
	ops := m.s.GetNextOperation()
	out.Note = m.happen(st, node)
	out.Decisions = append(m.thawed(st), settle(m.s, m.env)...)
	if stop := st.GetStopNode(); stop != nil && out.Note == "" {
		out.Note = m.left(stop.GetNode(), ops+1)
		out.Decisions = append(out.Decisions, settle(m.s, m.env)...)
	}
	for _, op := range m.s.GetOperations() {
		if op.GetId() > ops && op.GetState() != model.Done && out.Note == "" &&
			op.GetKind() != v1.OperationKind_OPERATION_KIND_NODE_STOP {
			out.Note = op.GetMessage()
		}
	}
	after := m.places()
	for _, g := range state.SortedKeys(m.s.GetGroups()) {
		if !slices.Equal(before[g], after[g]) {
			out.Moves = append(out.Moves, m.group(g, before[g], after[g], out.Decisions))
		}
	}
	return out
}

// title names a step for people.
func title(st *v1.SimulateStep) (string, string) {
	at := func(node string) string {
		if node == "" {
			return ""
		}
		return " on " + node
	}
	switch x := st.GetStep().(type) {
	case *v1.SimulateStep_FailNodes:
		n := slices.Concat(x.FailNodes.GetNodes(), x.FailNodes.GetPoints())
		if len(n) > 1 {
			return strings.Join(n[:len(n)-1], ", ") + " and " + n[len(n)-1] + " fail at once", ""
		}
		return strings.Join(n, "") + " fails", ""
	case *v1.SimulateStep_FailSite:
		return "site " + x.FailSite + " is lost", ""
	case *v1.SimulateStep_Online:
		return "online " + x.Online.GetGroup() + at(x.Online.GetNode()), x.Online.GetNode()
	case *v1.SimulateStep_Offline:
		return "offline " + x.Offline.GetGroup() + at(x.Offline.GetNode()), x.Offline.GetNode()
	case *v1.SimulateStep_Switch:
		to := ""
		if n := x.Switch.GetNode(); n != "" {
			to = " to " + n
		}
		return "switch " + x.Switch.GetGroup() + to, x.Switch.GetNode()
	case *v1.SimulateStep_Migrate:
		return "migrate " + x.Migrate.GetGroup() + " to " + x.Migrate.GetNode(), x.Migrate.GetNode()
	case *v1.SimulateStep_Fault:
		return x.Fault.GetResource() + " of " + x.Fault.GetGroup() + " faults" + at(x.Fault.GetNode()),
			x.Fault.GetNode()
	case *v1.SimulateStep_JoinNode:
		return x.JoinNode + " joins", x.JoinNode
	case *v1.SimulateStep_StopNode:
		if x.StopNode.GetEvacuate() {
			return "stop " + x.StopNode.GetNode() + " after its groups have moved away", x.StopNode.GetNode()
		}
		return "stop " + x.StopNode.GetNode(), x.StopNode.GetNode()
	case *v1.SimulateStep_Freeze:
		verb := "unfreeze "
		if x.Freeze.GetFrozen() {
			verb = "freeze "
		}
		return verb + x.Freeze.GetGroup() + x.Freeze.GetNode(), x.Freeze.GetNode()
	case *v1.SimulateStep_Clear:
		return "clear " + x.Clear.GetGroup() + at(x.Clear.GetNode()), x.Clear.GetNode()
	}
	return titleOfChange(st)
}

// happen makes the event of a step happen; it says why it cannot.
func (m *simulation) happen(st *v1.SimulateStep, node string) string {
	switch x := st.GetStep().(type) {
	case *v1.SimulateStep_FailNodes:
		m.losePoints(x.FailNodes.GetPoints())
		return m.fail(x.FailNodes.GetNodes())
	case *v1.SimulateStep_FailSite:
		return m.loseSite(x.FailSite)
	case *v1.SimulateStep_JoinNode:
		return m.join(node)
	case *v1.SimulateStep_Fault:
		return m.fault(x.Fault)
	case *v1.SimulateStep_Online:
		return m.ask(&v1.Operation{Kind: model.OpOnline, Group: x.Online.GetGroup(), Node: node,
			Propagate: x.Online.GetPropagate()})
	case *v1.SimulateStep_Offline:
		return m.ask(&v1.Operation{Kind: model.OpOffline, Group: x.Offline.GetGroup(), Node: node,
			Propagate: x.Offline.GetPropagate()})
	case *v1.SimulateStep_Switch:
		return m.ask(&v1.Operation{Kind: model.OpSwitch, Group: x.Switch.GetGroup(), Node: node,
			Propagate: x.Switch.GetPropagate()})
	case *v1.SimulateStep_Migrate:
		return m.ask(&v1.Operation{
			Kind: model.OpMigrate, Group: x.Migrate.GetGroup(), Node: node, Bandwidth: x.Migrate.GetBandwidth(),
		})
	case *v1.SimulateStep_StopNode:
		return m.ask(&v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_NODE_STOP, Node: node,
			Evacuate: x.StopNode.GetEvacuate()})
	case *v1.SimulateStep_Freeze:
		return m.apply(&statepb.Command{Change: &statepb.Command_SetFrozen{SetFrozen: &statepb.SetFrozen{
			Group: x.Freeze.GetGroup(), Node: x.Freeze.GetNode(), Frozen: x.Freeze.GetFrozen()}}})
	case *v1.SimulateStep_Clear:
		return m.apply(&statepb.Command{Change: &statepb.Command_Clear{Clear: &statepb.Clear{Group: x.Clear.GetGroup(),
			Node: node}}})
	}
	return m.change(st)
}

func (m *simulation) apply(c *statepb.Command) string {
	c.Format = 1
	if r := state.Apply(m.s, c).Refused; r != nil {
		return r.Message
	}
	return ""
}

func (m *simulation) ask(op *v1.Operation) string {
	return m.apply(&statepb.Command{Change: &statepb.Command_Operate{Operate: &statepb.Operate{Operation: op}}})
}

// fail loses nodes at one moment: they are evicted and proven to have stopped,
// if those that are left are a majority.
func (m *simulation) fail(nodes []string) string {
	members := len(m.s.GetView().GetMembers())
	var lost []string
	for _, n := range nodes {
		switch {
		case m.s.GetNodes()[n] == nil:
			return "there is no node " + n
		case state.MemberOf(m.s, n) == nil:
			return n + " is not in the cluster"
		case !slices.Contains(lost, n):
			lost = append(lost, n)
		}
	}
	left := members - len(lost)
	if why := noMajority(m.s, left, members, m.lostPoints...); why != "" {
		m.over = why
		return m.over
	}
	m.remove(lost, statepb.NodePhase_NODE_PHASE_FAULTED)
	return ""
}

func (m *simulation) losePoints(names []string) {
	for _, p := range m.s.GetWitness().GetPoints() {
		if name := p.GetName(); slices.Contains(names, name) && !slices.Contains(m.lostPoints, name) {
			m.lostPoints = append(m.lostPoints, name)
		}
	}
}

// loseSite loses a whole cluster. The caller has steps of their own for the nodes of a site within this one.
func (m *simulation) loseSite(site string) string {
	if site == m.s.GetCluster().GetName() {
		m.over = "all nodes of this cluster are lost"
		return m.over
	}
	peer := m.s.GetSites().GetPeers()[site]
	if peer == nil {
		return "no node of site " + site + " is in the cluster"
	}
	peer.Connected = false
	return ""
}

func (m *simulation) remove(nodes []string, phase statepb.NodePhase) {
	v := m.s.GetView()
	if phase == statepb.NodePhase_NODE_PHASE_FAULTED {
		for _, n := range nodes {
			m.s.NodeStatus[n].Fence = &statepb.Fence{RaftId: state.MemberOf(m.s, n).GetRaftId(),
				Epoch: v.GetEpoch() + 1}
		}
	}
	v.Members = slices.DeleteFunc(v.Members, func(x *statepb.Member) bool {
		return slices.Contains(nodes, x.GetNode())
	})
	v.Epoch++
	for _, n := range nodes {
		m.s.NodeStatus[n].Phase, m.s.NodeStatus[n].Evacuate = phase, false
		forgetNode(m.s, n)
	}
	m.refit()
}

// refit has the groups' places made for the members that there are now.
func (m *simulation) refit() {
	m.s.PlanRevision++
	state.FitPlaces(m.s)
}

func (m *simulation) join(node string) string {
	switch {
	case m.s.GetNodes()[node] == nil:
		return "there is no node " + node
	case state.MemberOf(m.s, node) != nil:
		return node + " is in the cluster already"
	}
	v := m.s.GetView()
	v.Members = append(v.Members, &statepb.Member{Node: node, RaftId: m.s.GetNextRaftId(), GuardIncarnation: 1})
	slices.SortFunc(v.Members, func(a, b *statepb.Member) int { return strings.Compare(a.GetNode(), b.GetNode()) })
	m.s.NextRaftId++
	v.Epoch++
	delete(m.s.Learners, node)
	m.s.NodeStatus[node].Phase, m.s.NodeStatus[node].Fence = statepb.NodePhase_NODE_PHASE_RUNNING, nil
	forgetNode(m.s, node)
	m.refit()
	return ""
}

// left ends the stop of a node, which is the operation with that number.
func (m *simulation) left(node string, stop uint64) string {
	for _, op := range m.s.GetOperations() {
		if op.GetId() == stop && op.GetState() == model.Failed {
			return op.GetMessage()
		}
	}
	if busy := state.BusyGroups(m.s, node); len(busy) > 0 {
		return fmt.Sprintf("%s could not leave: %s would still run there", node, model.List(busy))
	}
	if len(m.s.GetView().GetMembers()) == 1 {
		m.over = node + " is the last node: the cluster is down"
		return m.over
	}
	m.remove([]string{node}, statepb.NodePhase_NODE_PHASE_DOWN)
	for _, op := range m.s.GetOperations() {
		if op.GetKind() == v1.OperationKind_OPERATION_KIND_NODE_STOP && op.GetNode() == node &&
			op.GetState() == model.Running {
			op.State = model.Done
		}
	}
	return ""
}

func (m *simulation) fault(f *v1.ResourceOnNodeName) string {
	gs := m.s.GetGroupStatus()[f.GetGroup()]
	if gs == nil {
		return "there is no group " + f.GetGroup()
	}
	node := f.GetNode()
	if online := m.places()[f.GetGroup()]; node == "" && len(online) > 0 {
		node = online[0]
	}
	st := gs.GetNodes()[node].GetResources()[f.GetResource()]
	switch {
	case node == "":
		return f.GetGroup() + " is not online: say on which node " + f.GetResource() + " faults"
	case st == nil:
		return fmt.Sprintf("%s knows no resource %s of %s", node, f.GetResource(), f.GetGroup())
	case leavesFaults(m.s.GetGroups()[f.GetGroup()], f.GetResource()):
		return "manageFaults of " + f.GetResource() + " is none: it waits for an administrator, and nothing moves"
	}
	st = own(gs.GetNodes()[node], f.GetResource())
	st.State, st.Message = v1.ResourceState_RESOURCE_STATE_FAULTED, "simulated"
	gs.GetNodes()[node].AtRest = false
	m.s.PlanRevision++
	return ""
}

// places says on which members each group is wanted online.
func places(s *statepb.State) map[string][]string {
	at := map[string][]string{}
	for name, gs := range s.GetGroupStatus() {
		var nodes []string
		for node, on := range gs.GetNodes() {
			if on.GetWant() == model.WantOnline && state.MemberOf(s, node) != nil {
				nodes = append(nodes, node)
			}
		}
		slices.Sort(nodes)
		at[name] = nodes
	}
	return at
}

func (m *simulation) places() map[string][]string {
	if m.over != "" {
		return nil
	}
	return places(m.s)
}

func (m *simulation) group(g string, before, after []string, made []*v1.Decision) *v1.SimulatedGroup {
	out := &v1.SimulatedGroup{Group: g, NodesBefore: before, NodesAfter: after,
		Before: strings.Join(before, ", "), After: strings.Join(after, ", ")}
	for _, d := range made {
		if d.GetGroup() == g && slices.Contains(after, d.GetNode()) && len(d.GetReasons()) > 0 {
			out.Reason = strings.Join(d.GetReasons(), "; ") + orders.UnlessVetoed(m.s.GetGroups()[g])
		}
	}
	if len(after) > 0 && !slices.Equal(after, before) {
		out.Loss = state.Book(m.s.GetGroupStatus()[g], "").GetLead().GetLoss()
	}
	switch {
	case m.over != "":
		out.Reason = m.over
	case len(after) == 0:
		var whys []string
		gr, gs := m.s.GetGroups()[g], m.s.GetGroupStatus()[g]
		for _, node := range gr.GetSystemList() {
			if why := whyOffline(gr, state.Book(gs, state.InstanceAt(gr, node))); !slices.Contains(whys, why) {
				whys = append(whys, why)
			}
		}
		out.Reason = atMost(whys)
	}
	return out
}
