package api

import (
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A node without a lease has the state of the moment at which it lost the others. This file keeps answers from telling
// that as the present (S3).

// stoppedText is why something no longer runs on the node that is asked.
func stoppedText(node string) string { return node + " has stopped it: no quorum" }

// hasStopped says whether this node has ended a resource that the state has online here.
func (l *look) hasStopped(r *v1.Resource, node string, st *v1.ResourceStatus) bool {
	return l.facts().StoppedHere(node) && l.counts(r) && online(st)
}

// seenOn is the status of a resource on a node, as far as this node can tell.
func (l *look) seenOn(r *v1.Resource, node string, st *v1.ResourceStatus) *v1.ResourceStatus {
	if !l.hasStopped(r, node, st) {
		return seen(st)
	}
	st = proto.CloneOf(st)
	st.State, st.Message = v1.ResourceState_RESOURCE_STATE_OFFLINE, stoppedText(node)
	st.Activity, st.Confidence = v1.ResourceActivity_RESOURCE_ACTIVITY_NONE, 0
	return st
}

func (l *look) lastKnown(text string) string { return "as " + l.local.Node + " last knew, " + text }

// dateGroup takes the predictions out of an explanation without a lease, and says how old the rest is.
func (l *look) dateGroup(g *v1.Group, resp *v1.ExplainGroupResponse) {
	if l.local.Lease.Held {
		return
	}
	here := l.local.Node
	resp.WhatIf, resp.NotThere = nil, nil
	resp.Summary = l.lastKnown(resp.Summary)
	on := l.GetGroupStatus()[g.GetName()].GetNodes()[here]
	for _, r := range g.GetResources() {
		if l.hasStopped(r, here, on.GetResources()[r.GetName()]) {
			resp.Summary = g.GetName() + " is offline on " + here
			resp.Reasons = []string{stoppedText(here), here + " can't tell whether another node runs it"}
		}
	}
}

// dateNode is dateGroup for a node.
func (l *look) dateNode(resp *v1.ExplainNodeResponse) {
	if !l.local.Lease.Held {
		resp.Summary = l.lastKnown(resp.Summary)
		resp.WhatIf, resp.CouldTake, resp.CouldNotTake = nil, nil, nil
	}
}
