package model

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

const (
	// LateBidMs is how long a ballot that has heard enough waits for the other copies.
	LateBidMs = 1000
	// StalledCatchUpMs is how long a ballot waits for copies that catch up and get no further.
	StalledCatchUpMs = 10_000
)

// AcceptsLoss: the operation promotes a copy whatever it lacks.
func AcceptsLoss(op *v1.Operation) bool { return op.GetKind() == OpOnline && op.GetForce() }

func (w *Instance) LeaderStatus(sp *Spot) *v1.ResourceStatus {
	return sp.On.GetResources()[w.Election.Leader]
}

func (w *Instance) Leads(sp *Spot) bool {
	return w.LeaderStatus(sp).GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
}

// Copies returns the group of the promotable resource; nil: there is none.
func (w *Instance) Copies() *Group {
	for _, d := range w.Children {
		if d.Child.has(w.Election.Promotes) {
			return d.Child
		}
	}
	return nil
}

func (gr *Group) has(name string) bool {
	return slices.ContainsFunc(gr.Resources, func(r Resource) bool { return r.Name == name })
}

// CopyStatus is what a node has reported of the promotable resource.
func (w *Instance) CopyStatus(node string) *v1.ResourceStatus {
	if copies := w.Copies(); copies != nil {
		return copies.GroupStatus.GetNodes()[node].GetResources()[w.Election.Promotes]
	}
	return nil
}

// CopyInstance returns the instance that runs the copy on a node; nil: there is none.
func (w *Instance) CopyInstance(node string) *Instance {
	if copies := w.Copies(); copies != nil {
		return copies.At(node)
	}
	return nil
}

// Voters are the nodes that have a copy.
func (w *Instance) Voters() []string {
	return slices.Concat(w.Config.GetSystemList(), state.Outsiders(w.State, w.Config))
}

// LastBid is what a member has said last of its copy, in a ballot or not; nil: nothing.
func (w *Instance) LastBid(node string) *v1.Bid {
	if !w.Members[node] {
		return nil
	}
	if sp := w.Spot(node); sp != nil && sp.Listed {
		return w.LeaderStatus(sp).GetBid()
	}
	return w.CopyStatus(node).GetBid()
}

func (w *Instance) CopyRuns(node string) bool {
	return w.CopyStatus(node).GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
}
