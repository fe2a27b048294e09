package tool

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// This file judges nodes, resources and groups once for all products. Their commands only choose the words. Monitors
// read those words and ignore the exit status, so what was last known must never pass for the present.

// A NodeSight is how a node is.
type NodeSight int

const (
	// NodeUp is a member that reports on its resources.
	NodeUp NodeSight = iota
	NodeJoining
	// NodeMute is a member that is silent, or whose engine is down. Its services may run or not.
	NodeMute
	// NodeUnfenced is lost, and not proven to have stopped.
	NodeUnfenced
	NodeDown
)

func SeeNode(n *v1.NodeInfo) NodeSight {
	switch {
	case n.GetWaitingForProof() != "":
		return NodeUnfenced
	case n.GetPhase() == v1.NodePhase_NODE_PHASE_JOINING:
		return NodeJoining
	case !kit.IsMember(n):
		return NodeDown
	case !kit.IsHeard(n) || n.GetSuspected() || n.GetEngineDown():
		return NodeMute
	}
	return NodeUp
}

// Unclean: nobody knows what runs there.
func (n NodeSight) Unclean() bool { return n == NodeMute || n == NodeUnfenced }

// A Sight is how a resource is on a node.
type Sight struct {
	Status *v1.ResourceStatus
	// Online is what was last seen. The fields below say how far to trust it.
	Online bool
	// Failed: it has a fault, or is being cleaned or restarted after one, or is blocked.
	Failed bool
	// Blocked: it stays as it is until an administrator acts.
	Blocked bool
	// Unsure: its monitor has run, and can't tell.
	Unsure bool
	// Stale: it was online, and nobody reports on it now.
	Stale bool
	// Twice: it is online on another node too, and must not be.
	Twice bool
}

// Unknown: nobody can tell whether it works.
func (s Sight) Unknown() bool { return s.Unsure || s.Stale }

// See judges a resource on a node. For an empty node, it is offline.
func (v *View) See(r *v1.ResourceInfo, node string) Sight {
	g, status := kit.ByName(v.GetGroups(), r.GetGroup()), StatusOn(r, node)
	s := Sight{Status: status, Online: v.lastOnline(g, r, node)}
	s.Stale = s.Online && (v.unwatched(g, node) || !Enabled(r))
	if !Enabled(r) { // no monitor would ever take back what follows
		return s
	}
	recovers := status.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN ||
		status.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING
	s.Blocked = status.GetAdminWait() != 0 || status.GetUnableToOffline()
	s.Failed = kit.IsFaulted(status) || s.Blocked || s.Online && recovers
	s.Unsure = status.GetMonitorUnsure() || status.GetMonitorTimedOut() ||
		status.GetState() == v1.ResourceState_RESOURCE_STATE_UNKNOWN && status.GetMessage() != ""
	s.Twice = s.Online && Counts(r) && v.onlineElsewhere(g, r, node)
	return s
}

func Enabled(r *v1.ResourceInfo) bool {
	return r.GetResource().Enabled == nil || r.GetResource().GetEnabled()
}

// Counts: the resource starts and stops with its group. Others, such as a NIC, are online on standby nodes too.
func Counts(r *v1.ResourceInfo) bool {
	return Enabled(r) && r.GetOperations() != v1.Operations_OPERATIONS_NONE &&
		r.GetOperations() != v1.Operations_OPERATIONS_ON_ONLY
}

// GroupOn is nil for a node outside the group's system list.
func GroupOn(g *v1.GroupInfo, node string) *v1.GroupOnNodeInfo {
	for _, on := range g.GetNodes() {
		if on.GetNode() == node {
			return on
		}
	}
	return nil
}

func (v *View) lastOnline(g *v1.GroupInfo, r *v1.ResourceInfo, node string) bool {
	return kit.IsOnline(StatusOn(r, node)) &&
		(SeeNode(kit.ByName(v.GetNodes(), node)) != NodeDown || GroupOn(g, node).GetDetached())
}

// unwatched: no news of the group on that node arrive here.
func (v *View) unwatched(g *v1.GroupInfo, node string) bool {
	return SeeNode(kit.ByName(v.GetNodes(), node)) != NodeUp || GroupOn(g, node).GetDetached() ||
		!v.GetSource().GetQuorum() && node != v.Self()
}

// onlineElsewhere looks at the other nodes of the same instance. A guest that migrates is on two nodes by right.
func (v *View) onlineElsewhere(g *v1.GroupInfo, r *v1.ResourceInfo, node string) bool {
	migrates := func(on *v1.ResourceOnNode) bool {
		return on.GetStatus().GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING
	}
	there := func(other string) bool { return other != node && v.lastOnline(g, r, other) }
	for _, i := range g.GetInstances() {
		if slices.Contains(i.GetNodes(), node) && slices.ContainsFunc(i.GetNodes(), there) {
			return !slices.ContainsFunc(r.GetNodes(), migrates)
		}
	}
	return false
}

// Has: the group is active on the node, or was when the node last reported.
func Has(g *v1.GroupInfo, node string) bool {
	return slices.Contains(g.GetActiveOn(), node) || GroupOn(g, node).GetOnline() > 0
}

// A GroupSight sums up the resources of a group on a node that has it. Elsewhere it is all false.
type GroupSight struct {
	// Failed, Unsure and Twice hold for one of its resources at least.
	Failed, Unsure, Twice bool
	// Stale: nobody reports on the group there.
	Stale bool
	// Hollow: it counts as online only because all its resources are disabled, and none of them was seen running.
	Hollow bool
}

func (v *View) SeeGroup(g *v1.GroupInfo, node string) (sum GroupSight) {
	if !Has(g, node) {
		return sum
	}
	resources, online := v.ResourcesOf(g.GetName()), false
	for _, r := range resources {
		s := v.See(r, node)
		online = online || s.Online
		sum.Failed, sum.Unsure, sum.Twice = sum.Failed || s.Failed, sum.Unsure || s.Unsure, sum.Twice || s.Twice
	}
	disabled := len(resources) > 0 && !slices.ContainsFunc(resources, Enabled)
	sum.Stale, sum.Hollow = v.unwatched(g, node) || disabled && online, disabled && !online
	return sum
}

// Unmanaged: the cluster would not act on a fault of the group.
func Unmanaged(g *v1.GroupInfo) bool {
	return g.GetFrozen() || slices.ContainsFunc(g.GetHolds(), func(h *v1.Hold) bool {
		return h.GetKind() == v1.HoldKind_HOLD_KIND_MAINTENANCE
	})
}
