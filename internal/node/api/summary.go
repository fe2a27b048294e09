package api

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// This file sums up the applied state: what is of each node, group and resource.

func sortedValues[V any](m map[string]V) []V {
	var out []V
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[k])
	}
	return out
}

// linkState of guard and of the API have the same numbers; a test holds that.
func linkState(s guardpb.LinkState) v1.LinkState { return v1.LinkState(s) }

func (l *look) nodeInfo(n *v1.Node) *v1.NodeInfo {
	name := n.GetName()
	st := l.GetNodeStatus()[name]
	info := &v1.NodeInfo{
		Name: name, Phase: v1.NodePhase(st.GetPhase()), Leader: l.local.Leader == name, Frozen: n.GetFrozen() || st.GetFreeze() != nil,
		Silence: st.GetSilence() != nil, Links: n.GetLinks(), Self: l.local.Node == name,
		Holds: l.nodeHolds(n), Load: l.loadOf(n), Site: n.GetSite(), Detaching: st.GetDetach(), Reset_: st.GetReset_(),
	}
	if m := state.MemberOf(l.State, name); m != nil {
		info.RaftId, info.GuardIncarnation = m.GetRaftId(), m.GetGuardIncarnation()
	} else if m := l.GetLearners()[name]; m != nil {
		info.RaftId, info.GuardIncarnation = m.GetRaftId(), m.GetGuardIncarnation()
	}
	// Nobody expects that a detached node has stopped.
	if f := st.GetFence(); f != nil && !health.DetachedNode(info) {
		info.WaitingForProof = "its groups are not started elsewhere before it is proven that it has stopped: its guard says so, or " +
			protoyaml.Duration(f.GetWait().AsDuration()) + " have passed since its eviction"
		if wait := state.Unproven(l.State, name); len(wait) > 0 {
			info.WaitingForProof = name + " is not proven to be off, for which " + strings.Join(wait, ", ") + " must wait (holdfast explain group " + wait[0] + ")"
		}
	}
	for range n.GetLinks() {
		info.LinkStates = append(info.LinkStates, v1.LinkState_LINK_STATE_UNSPECIFIED)
	}
	if p := l.facts().Peer(name); p != nil {
		info.LinkState, info.EngineDown, info.Suspected = linkState(p.GetState()), p.GetEngineDown(), p.GetSuspected()
		for i, s := range p.GetLinks() {
			if i < len(info.LinkStates) {
				info.LinkStates[i] = linkState(s)
			}
		}
	}
	if info.Self {
		info.LinkState = v1.LinkState_LINK_STATE_UP
		for i := range info.LinkStates {
			info.LinkStates[i] = v1.LinkState_LINK_STATE_UP
		}
	}
	for _, g := range sortedValues(l.GetGroups()) {
		on := l.GetGroupStatus()[g.GetName()].GetNodes()[name]
		if on != nil && (health.Active(l.stateOn(g, name)) || on.GetDetached()) {
			info.Groups = append(info.Groups, g.GetName())
		}
	}
	return info
}

func (l *look) nodeInfos() (out []*v1.NodeInfo) {
	for _, n := range sortedValues(l.GetNodes()) {
		out = append(out, l.nodeInfo(n))
	}
	return out
}

func (l *look) operations(r *v1.Resource) v1.Operations {
	return l.GetTypes()[r.GetType()].GetOperations()
}

// counts says whether a resource makes its group online: persistent ones and
// those that only start do not.
func (l *look) counts(r *v1.Resource) bool {
	op := l.operations(r)
	return state.Enabled(r) && op != v1.Operations_OPERATIONS_NONE && op != v1.Operations_OPERATIONS_ON_ONLY
}

func online(st *v1.ResourceStatus) bool {
	return seen(st).GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
}

// seen is the status of a resource as its monitors see it. One whose faults nobody manages keeps the state in which it
// died, so that nothing is done about it; whoever looks is told that it is offline.
func seen(st *v1.ResourceStatus) *v1.ResourceStatus {
	if st.GetAdminWait() != v1.AdminWait_ADMIN_WAIT_UNEXPECTED_OFFLINE ||
		st.GetState() != v1.ResourceState_RESOURCE_STATE_ONLINE {
		return st
	}
	st = proto.CloneOf(st)
	st.State = v1.ResourceState_RESOURCE_STATE_OFFLINE
	return st
}

// wantOf a resource on a node: its own, else its group's.
func wantOf(on *statepb.GroupOnNode, name string) v1.Want {
	if w := on.GetResourceWants()[name]; w != v1.Want_WANT_UNSPECIFIED {
		return w
	}
	if slices.Contains(on.GetHeldResources(), name) && on.GetWant() == v1.Want_WANT_ONLINE {
		return v1.Want_WANT_OFFLINE
	}
	return on.GetWant()
}

func (l *look) groupOnNode(g *v1.Group, node string) *v1.GroupOnNodeInfo {
	info := l.countOn(g, node)
	info.Holds = l.holdsOn(g, node)
	info.PackageState = l.packageOn(g, node, info)
	if z, ok := g.GetSystemZones()[node]; ok {
		info.Zone = &z
	}
	return info
}

// stateOn is the state of a group on a node.
func (l *look) stateOn(g *v1.Group, node string) v1.GroupState { return l.countOn(g, node).GetState() }

// countOn is a group on a node by the states of its resources.
func (l *look) countOn(g *v1.Group, node string) *v1.GroupOnNodeInfo {
	on := l.GetGroupStatus()[g.GetName()].GetNodes()[node]
	info := &v1.GroupOnNodeInfo{Node: node, Want: on.GetWant(), Faulted: on.GetFaulted(), Probed: on.GetProbed(), Detached: on.GetDetached()}
	var problems []string
	starting := false // something is about to come online
	underWay := false // a start has begun, so something may run that is not online yet
	for _, r := range g.GetResources() {
		st := on.GetResources()[r.GetName()]
		if problem := health.ProblemOf(st); problem != "" && state.Enabled(r) {
			problems = append(problems, r.GetName()+" "+problem)
		}
		if !l.counts(r) {
			// One that only starts is awaited all the same: a group of nothing else would be online as soon as that is wanted.
			if state.Enabled(r) && l.operations(r) == v1.Operations_OPERATIONS_ON_ONLY && st.GetState() == v1.ResourceState_RESOURCE_STATE_OFFLINE && wantOf(on, r.GetName()) == v1.Want_WANT_ONLINE {
				starting = starting || !l.stuck(g, st)
			}
			continue
		}
		info.Total++
		underWay = underWay || beingStarted(st)
		switch {
		case online(st):
			info.Online++
			if c := st.GetConfidence(); c > 0 && (info.Confidence == 0 || c < info.Confidence) {
				info.Confidence = c
			}
		case wantOf(on, r.GetName()) == v1.Want_WANT_ONLINE:
			starting = starting || !l.stuck(g, st)
		}
	}
	info.Message = strings.Join(problems, "; ")
	if info.Message == "" && on.GetFaulted() {
		info.Message = fmt.Sprintf("a fault is not cleared yet: holdfast group clear %s --node %s", g.GetName(), node)
	}
	switch phase := l.GetNodeStatus()[node].GetPhase(); {
	case on.GetDetached():
		info.State, info.Message = v1.GroupState_GROUP_STATE_UNKNOWN, detachedText(node)
		return info
	case on.GetAutoDisabled() != "":
		info.State, info.Message = v1.GroupState_GROUP_STATE_UNKNOWN, on.GetAutoDisabled()
		return info
	case l.GetNodeStatus()[node].GetFence() != nil && (on != nil || l.GetNodeStatus()[node].GetFence().GetProven() == statepb.Proof_PROOF_UNSPECIFIED):
		info.State = v1.GroupState_GROUP_STATE_UNKNOWN
		info.Message = "it is not proven yet that " + node + " has stopped"
		return info
	case phase == statepb.NodePhase_NODE_PHASE_DOWN || phase == statepb.NodePhase_NODE_PHASE_FAULTED || on == nil:
		info.State, info.Online = v1.GroupState_GROUP_STATE_OFFLINE, 0
		return info
	}
	info.State = groupState(on, info, starting, len(problems) > 0)
	if underWay && info.State == v1.GroupState_GROUP_STATE_OFFLINE && !l.facts().StoppedHere(node) {
		info.State = v1.GroupState_GROUP_STATE_STARTING
		if on.GetWant() == v1.Want_WANT_OFFLINE {
			info.State = v1.GroupState_GROUP_STATE_STOPPING
			info.Message = cmp.Or(info.Message, "a start that has begun must end first")
		}
	}
	if info.Online > 0 && l.facts().StoppedHere(node) {
		info.State, info.Online, info.Message = v1.GroupState_GROUP_STATE_OFFLINE, 0, stoppedText(node)
	}
	return info
}

func beingStarted(st *v1.ResourceStatus) bool {
	return st.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE ||
		st.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING
}

// detachedText says what there is to say of a group where it is detached.
func detachedText(node string) string {
	return "detached: it goes on without the cluster since " + node + " left"
}

// groupState of a group on a node that is up.
func groupState(on *statepb.GroupOnNode, info *v1.GroupOnNodeInfo, starting, troubled bool) v1.GroupState {
	all := info.Online == info.Total
	switch {
	case !on.GetProbed():
		return v1.GroupState_GROUP_STATE_UNKNOWN
	case on.GetWant() == v1.Want_WANT_ONLINE && starting:
		return v1.GroupState_GROUP_STATE_STARTING
	case on.GetWant() == v1.Want_WANT_OFFLINE && info.Online > 0:
		return v1.GroupState_GROUP_STATE_STOPPING
	case all && (info.Total > 0 || on.GetWant() == v1.Want_WANT_ONLINE):
		return v1.GroupState_GROUP_STATE_ONLINE
	case info.Online > 0:
		return v1.GroupState_GROUP_STATE_PARTIAL
	case on.GetFaulted(), troubled && on.GetWant() == v1.Want_WANT_ONLINE:
		return v1.GroupState_GROUP_STATE_FAULTED
	}
	return v1.GroupState_GROUP_STATE_OFFLINE
}

// placesOf a group: its system list, then other nodes that know something of it.
func (l *look) placesOf(g *v1.Group) []string {
	places := slices.Clone(g.GetSystemList())
	for _, n := range slices.Sorted(maps.Keys(l.GetGroupStatus()[g.GetName()].GetNodes())) {
		if !slices.Contains(places, n) {
			places = append(places, n)
		}
	}
	return places
}

func rank(s v1.GroupState) int {
	return slices.Index([]v1.GroupState{
		v1.GroupState_GROUP_STATE_OFFLINE, v1.GroupState_GROUP_STATE_UNKNOWN, v1.GroupState_GROUP_STATE_FAULTED, v1.GroupState_GROUP_STATE_PARTIAL,
		v1.GroupState_GROUP_STATE_STOPPING, v1.GroupState_GROUP_STATE_STARTING, v1.GroupState_GROUP_STATE_ONLINE,
	}, s)
}

func (l *look) groupInfos() (out []*v1.GroupInfo) {
	for _, g := range sortedValues(l.GetGroups()) {
		out = append(out, l.groupInfo(g))
	}
	return out
}

func (l *look) resourceInfo(g *v1.Group, r *v1.Resource) *v1.ResourceInfo {
	info := &v1.ResourceInfo{Group: g.GetName(), Resource: r, Operations: l.operations(r)}
	promoted := l.promotion(g, r)
	for _, n := range l.placesOf(g) {
		on := l.GetGroupStatus()[g.GetName()].GetNodes()[n]
		status := l.seenOn(r, n, on.GetResources()[r.GetName()])
		info.Nodes = append(info.Nodes, &v1.ResourceOnNode{Node: n, Status: status,
			Want: wantOf(on, r.GetName()), Promoted: promoted(n)})
	}
	return info
}

// failed resources: what needs somebody's eyes, sorted by group, resource and node.
func (l *look) failed() (out []*v1.FailedResource) {
	for _, g := range sortedValues(l.GetGroups()) {
		for _, r := range g.GetResources() {
			for _, n := range l.placesOf(g) {
				st := l.GetGroupStatus()[g.GetName()].GetNodes()[n].GetResources()[r.GetName()]
				if health.ProblemOf(st) != "" && state.Enabled(r) {
					out = append(out, &v1.FailedResource{Group: g.GetName(), Resource: r.GetName(), Type: r.GetType(),
						Node: n, Status: seen(st)})
				}
			}
		}
	}
	return out
}

// progress of an operation in words: what is being done where.
func (l *look) progress(op *v1.Operation) string {
	var groups []*v1.Group
	if g := l.GetGroups()[op.GetGroup()]; g != nil {
		groups = append(groups, g)
	}
	if op.GetKind() == v1.OperationKind_OPERATION_KIND_NODE_STOP {
		for _, name := range state.BusyGroups(l.State, op.GetNode()) {
			groups = append(groups, l.GetGroups()[name])
		}
	}
	if op.GetKind() == v1.OperationKind_OPERATION_KIND_GROUP_MIGRATE {
		return op.GetMessage() // nothing starts or stops
	}
	if op.GetKind() == v1.OperationKind_OPERATION_KIND_RESOURCE_ACTION &&
		op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING {
		on := l.GetGroupStatus()[op.GetGroup()].GetNodes()[op.GetNode()]
		return on.GetResources()[op.GetResource()].GetMessage() // an agent tells its progress there
	}
	var parts []string
	for _, g := range groups {
		for _, n := range l.placesOf(g) {
			on := l.groupOnNode(g, n)
			verb := map[v1.GroupState]string{v1.GroupState_GROUP_STATE_STARTING: "starting", v1.GroupState_GROUP_STATE_STOPPING: "stopping"}[on.GetState()]
			if verb == "" {
				continue
			}
			part := fmt.Sprintf("%s %s on %s: %d of %d online", g.GetName(), verb, n, on.GetOnline(), on.GetTotal())
			if busy := l.busy(g, n); len(busy) > 0 {
				part += ", " + strings.Join(busy, ", ")
			}
			parts = append(parts, part)
		}
	}
	return cmp.Or(strings.Join(parts, "; "), op.GetMessage())
}

// busy names resources that agents work on, and how.
func (l *look) busy(g *v1.Group, node string) (out []string) {
	words := map[v1.ResourceActivity]string{
		v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE:     "going online",
		v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE:    "going offline",
		v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN:      "being cleaned",
		v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING: "restarting",
		v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING:  "migrating",
	}
	for _, r := range g.GetResources() {
		st := l.GetGroupStatus()[g.GetName()].GetNodes()[node].GetResources()[r.GetName()]
		if w := words[st.GetActivity()]; w != "" {
			out = append(out, r.GetName()+" "+w)
		}
	}
	return out
}

// atMost so many names, and how many there are beside them.
func atMost(names []string, most int) string {
	if len(names) > most {
		return strings.Join(names[:most], ", ") + fmt.Sprintf(" and %d more", len(names)-most)
	}
	return strings.Join(names, ", ")
}
