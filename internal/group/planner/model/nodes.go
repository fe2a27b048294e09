package model

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// NodeStop is a running NODE_STOP. Apply makes the node LEAVING when the
// operation starts, RUNNING again when it fails, and ends it when the node has left.
type NodeStop struct {
	Op *v1.Operation
	// Groups that are not clear of the node, and why the first one is not.
	Busy []string
	Why  string
	// Groups that go on there (sysDownPolicy).
	Left  []string
	Ended bool
}

// Evacuation is a running NODE_EVACUATE.
type Evacuation struct {
	Op *v1.Operation
	// What is on its way, and what stays and why.
	Moving, Staying []string
	// What it has taken offline and is not online again, and why.
	Down []string
}

// FindLeaving says which members leave, or are left. A stop that would have to take a
// frozen group offline, or one that waits for a person, is refused, unless the machine shuts down.
func (p *Pass) FindLeaving() {
	for _, m := range p.State.GetView().GetMembers() {
		st := p.State.GetNodeStatus()[m.GetNode()]
		if st.GetPhase() == statepb.NodePhase_NODE_PHASE_LEAVING {
			p.Leaving[m.GetNode()] = Leave{Evacuate: st.GetEvacuate(), Detach: st.GetDetach()}
		}
	}
	for _, stop := range p.Stops {
		node := stop.Op.GetNode()
		if !p.Members[node] {
			stop.end(p, Failed, p.Absent(node))
			continue
		}
		p.Leaving[node] = Leave{Evacuate: stop.Op.GetEvacuate(), Detach: stop.Op.GetDetach()}
		if why := p.keepsNode(stop.Op); why != "" {
			stop.end(p, Failed, why)
			delete(p.Leaving, node)
		}
	}
	for _, node := range state.SortedKeys(p.Evacuations) {
		if _, leaving := p.Leaving[node]; leaving || !p.Members[node] {
			why := node + " is being stopped"
			if !leaving {
				why = p.Absent(node)
			}
			p.EndOperation(p.Evacuations[node].Op, Failed, why)
			delete(p.Evacuations, node)
			continue
		}
		p.Leaving[node] = Leave{Evacuate: true, Stays: true}
	}
}

func (n *NodeStop) end(p *Pass, st v1.OperationState, message string) {
	n.Ended = true
	p.EndOperation(n.Op, st, message)
}

// keepsNode says what forbids to stop a node; empty: nothing does.
func (p *Pass) keepsNode(op *v1.Operation) string {
	node := op.GetNode()
	for _, gr := range p.Groups {
		w := gr.At(node)
		if w == nil || op.GetDetach() || op.GetForce() {
			continue // what is left running is looked at when it is detached
		}
		sp := w.Spot(node)
		g := gr.Config.GetName()
		if gr.Frozen() != "" && (sp.On.GetWant() == WantOnline || sp.Runs()) {
			return fmt.Sprintf("%s is frozen and runs on %s: holdfast group unfreeze %s, then stop the node again",
				g, node, g)
		}
		if why := w.MustWait(sp); why != "" {
			return why
		}
	}
	return ""
}

// Departing: preoffline runs on the node that it is on, or is about to.
func (w *Instance) Departing(h *Spot) bool {
	return w.NewRun != 0 && h == w.Home() || w.Run.GetTrigger() == PreOffline && w.Run.GetNode() == h.Node
}

// Others are the nodes of the instance but for that one.
func (w *Instance) Others(h *Spot) []string {
	return slices.DeleteFunc(slices.Clone(w.SystemList()), func(n string) bool { return n == h.Node })
}

func (w *Instance) NotProbed(sp *Spot) string {
	if why := state.Untold(w.Config, sp.On, sp.Node); why != "" {
		return why
	}
	return fmt.Sprintf("%s has not yet found out what of %s runs there", sp.Node, w.Config.GetName())
}

// Absent says why a node that is no member is none.
func (p *Pass) Absent(node string) string {
	if p.State.GetNodes()[node] == nil {
		return "there is no node " + node
	}
	switch p.State.GetNodeStatus()[node].GetPhase() {
	case statepb.NodePhase_NODE_PHASE_JOINING:
		return node + " is still joining the cluster"
	case statepb.NodePhase_NODE_PHASE_FAULTED:
		return node + " left the cluster unexpectedly and is not back"
	default:
		return node + " is down"
	}
}

// A machine that shuts down takes everything on it along. A freeze, a maintenance or a wait for a person can't keep a
// group running there: they would only turn its orderly stop into a kill.

// ShutsDown reports whether the machine of a node shuts down.
func (p *Pass) ShutsDown(node string) bool {
	_, leaving := p.Leaving[node]
	return leaving && state.ShutsDown(p.State, node)
}
