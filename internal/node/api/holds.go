package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// This file gathers what holds groups, resources and nodes: each with why,
// since when, by whom, and the command that ends it.

// clockMs is the reading of the cluster's clock as far as this node knows.
func (l *look) clockMs() int64 { return max(l.local.ClockMs, l.GetClockMs()) }

// until is the time of day at which the cluster's clock will read that; 0 for 0.
func (l *look) until(clockMs int64) int64 {
	if clockMs == 0 {
		return 0
	}
	return l.now.UnixMilli() + clockMs - l.clockMs()
}

// done finds the newest call of a procedure about an object in the log of
// events: who made it, and when.
func (l *look) done(procedure, object string) (by string, ms int64) {
	for _, e := range slices.Backward(l.GetEvents()) {
		if who, called, about := audit.Parts(e); called == procedure && about == object {
			return who, e.GetTimeMs()
		}
	}
	return "", 0
}

// told fills in what a stamped text says, else what the log of events knows.
func (l *look) told(h *v1.Hold, text, procedure, object string) *v1.Hold {
	h.Reason, h.By, h.SinceMs = unstamp(text)
	if h.By == "" && procedure != "" {
		h.By, h.SinceMs = l.done(procedure, object)
	}
	return h
}

func temporary(h *v1.Hold, f *statepb.Freeze, until int64) *v1.Hold {
	h.Reason, h.By, h.SinceMs, h.UntilMs = f.GetReason(), f.GetBy(), f.GetSinceMs(), until
	return h
}

// groupHolds are what holds a group as a whole, and each instance of it.
func (l *look) groupHolds(g *v1.Group) (out []*v1.Hold) {
	name := g.GetName()
	gs := l.GetGroupStatus()[name]
	hold := func(kind v1.HoldKind, lift string) *v1.Hold {
		h := &v1.Hold{Kind: kind, Group: name, Lift: lift}
		out = append(out, h)
		return h
	}
	if g.GetFrozen() {
		l.told(hold(v1.HoldKind_HOLD_KIND_FROZEN, "holdfast group unfreeze "+name), g.GetFrozenReason(), "GroupService/Freeze", "group "+name)
	}
	if f := gs.GetFreeze(); f != nil {
		temporary(hold(v1.HoldKind_HOLD_KIND_FROZEN, "holdfast group unfreeze "+name), f, l.until(f.GetUntilClockMs()))
	}
	if why, on := state.Switches(gs); !on {
		l.told(hold(v1.HoldKind_HOLD_KIND_SWITCHING_OFF, "holdfast group switching on "+name), why, "GroupService/SetSwitching", "group "+name)
	}
	if n := gs.GetMaintenance(); n != "" {
		h := hold(v1.HoldKind_HOLD_KIND_MAINTENANCE, "holdfast group maintenance off "+name)
		h.Node = n
		h.By, h.SinceMs = l.done("GroupService/SetMaintenance", "group "+name)
	}
	for _, key := range l.instanceKeys(g) {
		b := state.Book(gs, key)
		at := l.instanceFlag(g, key)
		switch {
		case b.GetHeldOffline():
			h := hold(v1.HoldKind_HOLD_KIND_HELD_OFFLINE, "holdfast group online "+name+at)
			h.Node = nodeOf(g, key)
			h.By, h.SinceMs = l.done("GroupService/Offline", "group "+name)
		case b.GetWaitsForNode() != "":
			h := hold(v1.HoldKind_HOLD_KIND_WAITS_FOR_NODE, "holdfast group online "+name+at)
			h.Node, h.Reason = nodeOf(g, key), b.GetWaitsForNode()+" has not returned"
		}
	}
	return out
}

// holdsOn are what holds a group on one node, its resources there included.
func (l *look) holdsOn(g *v1.Group, node string) (out []*v1.Hold) {
	name := g.GetName()
	on := l.GetGroupStatus()[name].GetNodes()[node]
	hold := func(kind v1.HoldKind, resource, lift string) *v1.Hold {
		h := &v1.Hold{Kind: kind, Group: name, Node: node, Resource: resource, Lift: lift}
		out = append(out, h)
		return h
	}
	at := " --node " + node
	if text := cmp.Or(on.GetDisabled(), l.GetGroupStatus()[name].GetDisabled()[node]); text != "" || slices.Contains(g.GetDisabledNodes(), node) {
		if text == "" {
			text = "it is in disabledNodes of the configuration"
		}
		l.told(hold(v1.HoldKind_HOLD_KIND_DISABLED, "", "holdfast group enable "+name+at), text, "GroupService/Disable", "group "+name)
	}
	if why := on.GetAutoDisabled(); why != "" {
		hold(v1.HoldKind_HOLD_KIND_AUTO_DISABLED, "", "holdfast group autoenable "+name+at).Reason = why
	}
	if on.GetDetached() {
		hold(v1.HoldKind_HOLD_KIND_DETACHED, "", "start the node again: systemctl start holdfast on "+node).Reason = detachedText(node)
	}
	if on.GetFaulted() {
		h := hold(v1.HoldKind_HOLD_KIND_FAULTED, "", "holdfast group clear "+name+at)
		for _, r := range g.GetResources() {
			if st := on.GetResources()[r.GetName()]; st.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED {
				h.Resource, h.SinceMs = r.GetName(), st.GetChangedMs()
				h.Reason = strings.TrimSpace(r.GetName() + " " + health.ProblemOf(st))
				break
			}
		}
	}
	if on.GetFlushed() && on.GetWant() == v1.Want_WANT_NOTHING && !l.runsElsewhere(g, node) {
		h := hold(v1.HoldKind_HOLD_KIND_FLUSHED, "", "holdfast group online "+name+at)
		h.By, h.SinceMs = l.done("GroupService/Flush", "group "+name)
	}
	for _, r := range g.GetResources() {
		l.resourceHolds(r, on, node, hold)
	}
	return out
}

// runsElsewhere: the group was ordered to another node, and nothing of it is left on this one.
func (l *look) runsElsewhere(g *v1.Group, node string) bool {
	active := state.Book(l.GetGroupStatus()[g.GetName()], state.InstanceAt(g, node)).GetActive()
	return active != "" && active != node && l.stateOn(g, node) == v1.GroupState_GROUP_STATE_OFFLINE
}

func (l *look) resourceHolds(r *v1.Resource, on *statepb.GroupOnNode, node string, hold func(v1.HoldKind, string, string) *v1.Hold) {
	name := r.GetName()
	at := " --node " + node
	st := on.GetResources()[name]
	if w := st.GetAdminWait(); w != 0 {
		h := hold(v1.HoldKind_HOLD_KIND_ADMIN_WAIT, name, "holdfast resource clear-admin-wait "+name+at)
		h.Reason, h.SinceMs = name+" "+health.AdminWait(w), st.GetChangedMs()
	}
	if st.GetUnableToOffline() {
		h := hold(v1.HoldKind_HOLD_KIND_UNABLE_TO_OFFLINE, name, "make sure that nothing of it runs on "+node+", then: holdfast resource clear "+name+at)
		h.Reason, h.SinceMs = strings.TrimSpace(name+" "+health.ProblemOf(st)), st.GetChangedMs()
	}
	if on.GetWant() == v1.Want_WANT_ONLINE && slices.Contains(on.GetHeldResources(), name) {
		h := hold(v1.HoldKind_HOLD_KIND_RESOURCE_OFFLINE, name, "holdfast resource online "+name+at)
		h.By, h.SinceMs = l.done("ResourceService/Offline", "resource "+name)
		if h.By == "" {
			h.Reason = "it was taken offline alone, or faulted without taking its group along"
		}
	}
}

// nodeHolds are what holds a node.
func (l *look) nodeHolds(n *v1.Node) (out []*v1.Hold) {
	name := n.GetName()
	switch l.GetNodeStatus()[name].GetPhase() {
	case statepb.NodePhase_NODE_PHASE_DOWN:
		h := &v1.Hold{Kind: v1.HoldKind_HOLD_KIND_STOPPED, Node: name, Lift: "start it again: systemctl start holdfast on " + name}
		if e := l.facts().LastOf(name, "node.left", "node.removed"); e != nil {
			h.Reason, h.SinceMs = e.GetMessage(), e.GetTimeMs()
			if by, ms := l.done("NodeService/Stop", "node "+name); ms <= h.SinceMs {
				h.By = by
			}
		} else if l.facts().NeverJoined(name) {
			h.Reason, h.Lift = "it has not joined yet", "holdfast node token "+name
		}
		out = append(out, h)
	case statepb.NodePhase_NODE_PHASE_FAULTED:
		h := &v1.Hold{Kind: v1.HoldKind_HOLD_KIND_EVICTED, Node: name,
			Lift: "repair it and start it again: systemctl start holdfast on " + name}
		if e := l.facts().LastOf(name, "node.evicted"); e != nil {
			h.Reason, h.SinceMs = e.GetMessage(), e.GetTimeMs()
		}
		if wait := l.facts().Probation(name); wait > 0 {
			h.Lift = fmt.Sprintf("it may join again in %v: it was evicted %d times lately", wait, l.GetNodeStatus()[name].GetEvictions())
		}
		out = append(out, h)
	}
	lift := "holdfast node unfreeze " + name
	if n.GetFrozen() {
		out = append(out, l.told(&v1.Hold{Kind: v1.HoldKind_HOLD_KIND_FROZEN, Node: name, Lift: lift}, n.GetFrozenReason(), "NodeService/Freeze", "node "+name))
	}
	if f := l.GetNodeStatus()[name].GetFreeze(); f != nil {
		out = append(out, temporary(&v1.Hold{Kind: v1.HoldKind_HOLD_KIND_FROZEN, Node: name, Lift: lift}, f, l.until(f.GetUntilClockMs())))
	}
	return out
}
