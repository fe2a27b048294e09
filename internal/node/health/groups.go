package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func (j *judge) groups() {
	for _, g := range j.Groups {
		for _, i := range g.GetInstances() {
			j.runsTwice(g, i)
			if c, worst := j.instance(g, i), j.ofGroup[g.GetName()]; worst == nil || c != nil && c.level > worst.level {
				j.ofGroup[g.GetName()] = c
			}
		}
		j.disabled(g)
		j.faults(g)
		j.holds(g)
	}
	j.dependencies()
}

// instance returns the condition of one; nil: all is as it should be.
func (j *judge) instance(g *v1.GroupInfo, i *v1.InstanceInfo) *condition {
	group, s := g.GetName(), i.GetState()
	b := state.Book(j.GetGroupStatus()[group], i.GetInstance())
	add := func(k *kind, node string, cause *condition) *condition {
		c := j.add(k, args{"group": group, "name": i.GetInstance(), "what": Label(g, i), "node": node,
			"state": protoyaml.EnumName(s), "why": i.GetBrief()})
		c.cause = cause
		return c
	}
	offline, faulted := s == v1.GroupState_GROUP_STATE_OFFLINE, s == v1.GroupState_GROUP_STATE_FAULTED
	partial := s == v1.GroupState_GROUP_STATE_PARTIAL
	switch detached := j.detachedOn(g, i); {
	case j.movesLive(group):
	case offline && b.GetActive() != "" && j.StoppedHere(b.GetActive()):
		// With all else on the node that is asked, which is told of that.
	case detached != "":
		return add(groupDetached, detached, j.absent[detached])
	case s == v1.GroupState_GROUP_STATE_UNKNOWN && j.unknownOn(g, i) != "":
		c := add(groupUnknown, j.unknownOn(g, i), j.absent[j.unknownOn(g, i)])
		if b.GetIntentOnline() {
			c.level = fails
		}
		return c
	case s == v1.GroupState_GROUP_STATE_ONLINE, i.GetHeldOffline() && offline:
		if i.GetMessage() == "" {
			break
		}
		if !offline && len(troubledNodes(g, i)) == 0 && j.hasOperation(group) {
			return add(groupChanging, i.GetNode(), nil)
		}
		if troubles := j.storageTroubles(g, i); len(troubles) > 0 {
			cause := slices.MinFunc(troubles, worstFirst)
			return add(effectOf(cause), "", cause)
		}
		return add(groupImpaired, "", j.allAbsent(troubledNodes(g, i)))
	case partial && (i.GetHeldOffline() || j.Held(group, i.GetNode()) != ""):
		return add(groupByHand, i.GetNode(), nil) // nobody needs to be woken for that
	case !Active(s) && i.GetHeldOffline():
		return add(groupHeld, "", nil)
	case !Active(s) && b.GetWaitsForNode() != "":
		return add(groupWaits, "", j.absent[b.GetWaitsForNode()])
	case faulted && state.PermitOf(j.State, j.GetGroups()[group]).Gone:
		return add(groupElsewhere, "", nil)
	case s == v1.GroupState_GROUP_STATE_STARTING, s == v1.GroupState_GROUP_STATE_STOPPING:
		return add(groupChanging, i.GetNode(), nil)
	case g.GetKind() == v1.GroupKind_GROUP_KIND_PARALLEL && !Active(s) &&
		!slices.ContainsFunc(i.GetNodes(), j.isMember):
		// The node is lost, and that is told of the node.
	case faulted, partial, b.GetNoTarget(), b.GetIntentOnline():
		return add(groupDown, i.GetNode(), cmp.Or(j.allAbsent(troubledNodes(g, i)), j.allAbsent(i.GetNodes())))
	case offline && j.meantToRun(g, b):
		return add(groupOffline, "", j.allAbsent(i.GetNodes()))
	}
	return nil
}

func (f *Facts) hasOperation(group string) bool {
	return slices.ContainsFunc(f.GetOperations(), func(op *v1.Operation) bool {
		return op.GetGroup() == group && op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING
	})
}

// troubledNodes are those on which something is wrong with an instance.
func troubledNodes(g *v1.GroupInfo, i *v1.InstanceInfo) (nodes []string) {
	for _, on := range g.GetNodes() {
		if on.GetMessage() != "" && slices.Contains(i.GetNodes(), on.GetNode()) {
			nodes = append(nodes, on.GetNode())
		}
	}
	return nodes
}

// runsTwice finds an instance that runs on several nodes. Two copies can destroy their data.
func (j *judge) runsTwice(g *v1.GroupInfo, i *v1.InstanceInfo) {
	var nodes []string
	for _, on := range g.GetNodes() {
		if Active(on.GetState()) && on.GetOnline() > 0 && slices.Contains(i.GetNodes(), on.GetNode()) {
			nodes = append(nodes, on.GetNode())
		}
	}
	if len(nodes) > 1 && !j.movesLive(g.GetName()) && !j.migrating(g.GetName()) {
		j.add(groupTwice, args{"group": g.GetName(), "name": i.GetInstance(), "what": Label(g, i), "nodes": nodes})
	}
}

// disabled finds a group that is meant to run, and of which the cluster starts and watches nothing.
func (j *judge) disabled(g *v1.GroupInfo) {
	resources := j.GetGroups()[g.GetName()].GetResources()
	if len(g.GetActiveOn()) > 0 && len(resources) > 0 && !slices.ContainsFunc(resources, state.Enabled) {
		j.add(groupDisabled, args{"group": g.GetName()})
	}
}

func (j *judge) faults(g *v1.GroupInfo) {
	var nodes []string
	for _, on := range g.GetNodes() {
		if on.GetFaulted() {
			nodes = append(nodes, on.GetNode())
		}
	}
	if len(nodes) > 0 {
		j.add(faultUncleared, args{"group": g.GetName(), "nodes": nodes}).cause = j.ofGroup[g.GetName()]
	}
}

func (j *judge) holds(g *v1.GroupInfo) {
	for _, h := range g.GetHolds() {
		if h.GetKind() == v1.HoldKind_HOLD_KIND_AUTO_DISABLED && len(g.GetActiveOn()) > 0 {
			continue // it runs where it is known to
		}
		if k := holds[h.GetKind()]; k != nil {
			j.add(k, args{"group": g.GetName(), "resource": h.GetResource(), "node": h.GetNode(),
				"hold": strings.TrimSuffix(HoldText(h), ": "+h.GetLift()), "command": h.GetLift()})
		}
	}
}

// meantToRun says of an offline instance, which nobody has taken offline, whether it should be online.
func (f *Facts) meantToRun(info *v1.GroupInfo, b *statepb.Instance) bool {
	g := f.GetGroups()[info.GetName()]
	byHandOnly := g.GetPackage() != nil && g.GetPackage().AutoRun != nil && !g.GetPackage().GetAutoRun()
	switch {
	case f.NotSeeded() != "", state.PermitOf(f.State, g).Lacks != "":
		return false
	case b.GetAutoStarted(): // it has run since the cluster's start, or a global one stands by
		return !state.IsGlobal(g)
	case !state.StartsByItself(g), byHandOnly:
		return false
	case info.GetFrozen(), f.SwitchedOff(g):
		return b.GetLastOnline() != ""
	}
	return b.GetWaiting() != ""
}

// unknownOn is the node of which nobody can tell whether an instance runs there; "": none.
func (f *Facts) unknownOn(g *v1.GroupInfo, i *v1.InstanceInfo) string {
	for _, n := range i.GetNodes() {
		if f.GetGroupStatus()[g.GetName()].GetNodes()[n].GetAutoDisabled() != "" {
			return n
		}
	}
	return ""
}

// detachedOn is the node on which an instance goes on without the cluster; "": none.
func (f *Facts) detachedOn(g *v1.GroupInfo, i *v1.InstanceInfo) string {
	for _, n := range i.GetNodes() {
		if f.GetGroupStatus()[g.GetName()].GetNodes()[n].GetDetached() {
			return n
		}
	}
	return ""
}

// movesLive: the group migrates between members, or is just being taken over. That is no trouble.
func (f *Facts) movesLive(group string) bool {
	gs := f.GetGroupStatus()[group]
	moves := false
	for node, on := range gs.GetNodes() {
		step := on.GetMigration().GetStep()
		if step == 0 || step == statepb.MigrationStep_MIGRATION_STEP_SEEK {
			continue
		}
		if state.MemberOf(f.State, node) == nil && step != statepb.MigrationStep_MIGRATION_STEP_SENT {
			return false
		}
		for _, st := range on.GetResources() {
			if st.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED {
				return false
			}
			moves = moves || st.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING
		}
		moves = moves || on.GetReportedIntent() != on.GetIntent()
	}
	return moves || state.Book(gs, "").GetMigratesTo() != "" && state.Book(gs, "").GetOnline()
}

// migrating: a node still has a part in a live migration of the group.
func (f *Facts) migrating(group string) bool {
	for _, on := range f.GetGroupStatus()[group].GetNodes() {
		for _, st := range on.GetResources() {
			if st.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING {
				return true
			}
		}
	}
	return false
}

// SwitchedOff: it does not look for a place by itself.
func (f *Facts) SwitchedOff(g *v1.Group) bool {
	_, on := state.Switches(f.GetGroupStatus()[g.GetName()])
	return !on
}

// Held names the resources of a group that an administrator keeps offline on the node where the group runs; "": none.
func (f *Facts) Held(group, node string) string {
	on := f.GetGroupStatus()[group].GetNodes()[node]
	if on.GetWant() != v1.Want_WANT_ONLINE {
		return ""
	}
	return strings.Join(on.GetHeldResources(), ", ")
}

// Active says that something of a group runs, or is about to.
func Active(s v1.GroupState) bool {
	switch s {
	case v1.GroupState_GROUP_STATE_ONLINE, v1.GroupState_GROUP_STATE_PARTIAL, v1.GroupState_GROUP_STATE_STARTING,
		v1.GroupState_GROUP_STATE_STOPPING:
		return true
	}
	return false
}

// Label names a group, or an instance of several.
func Label(g *v1.GroupInfo, i *v1.InstanceInfo) string {
	switch g.GetKind() {
	case v1.GroupKind_GROUP_KIND_HYBRID:
		return "zone " + i.GetInstance() + " of group " + g.GetName()
	case v1.GroupKind_GROUP_KIND_PARALLEL:
		return "instance " + i.GetInstance() + " of group " + g.GetName()
	}
	return "group " + g.GetName()
}

// HoldText says a hold in words: "frozen since … by root: kernel patch".
func HoldText(h *v1.Hold) string {
	text := map[v1.HoldKind]string{
		v1.HoldKind_HOLD_KIND_FROZEN: "frozen", v1.HoldKind_HOLD_KIND_HELD_OFFLINE: "taken offline by an administrator",
		v1.HoldKind_HOLD_KIND_DISABLED: "disabled", v1.HoldKind_HOLD_KIND_AUTO_DISABLED: "disabled by the cluster",
		v1.HoldKind_HOLD_KIND_SWITCHING_OFF: "switching off", v1.HoldKind_HOLD_KIND_MAINTENANCE: "in maintenance",
		v1.HoldKind_HOLD_KIND_ADMIN_WAIT: "waiting for an administrator", v1.HoldKind_HOLD_KIND_DETACHED: "detached",
		v1.HoldKind_HOLD_KIND_FAULTED: "faulted", v1.HoldKind_HOLD_KIND_UNABLE_TO_OFFLINE: "unable to offline",
		v1.HoldKind_HOLD_KIND_WAITS_FOR_NODE:   "waiting for its node",
		v1.HoldKind_HOLD_KIND_RESOURCE_OFFLINE: "left offline",
		v1.HoldKind_HOLD_KIND_FLUSHED:          "flushed",
	}[h.GetKind()]
	if h.GetNode() != "" && h.GetGroup() != "" {
		text += " on " + h.GetNode()
	}
	if h.GetSinceMs() != 0 {
		text += " since " + time.UnixMilli(h.GetSinceMs()).UTC().Format("2006-01-02 15:04:05 UTC")
	}
	if h.GetBy() != "" {
		text += " by " + h.GetBy()
	}
	if h.GetReason() != "" {
		text += ": " + h.GetReason()
	}
	return text
}
