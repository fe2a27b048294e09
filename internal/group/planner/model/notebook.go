package model

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// BestFound prefers the node that the group was ordered to, then the last one,
// then the one with most of it.
func (w *Instance) BestFound() *Spot {
	var best *Spot
	rank := func(sp *Spot) int {
		n := len(sp.Online)
		if sp.Node == w.Book.LastOnline {
			n += len(w.Resources) + 1
		}
		if sp.Node == w.Book.Active {
			n += 2 * (len(w.Resources) + 1)
		}
		return n
	}
	for _, sp := range w.Spots {
		if !sp.Member || !sp.On.GetProbed() || sp.Order != nil || sp.Want() != WantNothing || len(sp.Online) == 0 ||
			w.Leaves(sp) {
			continue
		}
		if best == nil || rank(sp) > rank(best) {
			best = sp
		}
	}
	return best
}

// StartsItself: the group starts by itself, on its AutoStartList.
func (w *Instance) StartsItself() bool {
	return w.Attr.autoStart && len(w.AutoStartList()) > 0
}

// Stranding is a search for a node that has found none.
type Stranding struct {
	Rank func() Ranking
	// It has been online, or an administrator wants it to be; else it would only have started by itself.
	Wanted bool
}

// Seeks: the instance is to be online, or will be once it can start by itself.
func (w *Instance) Seeks() bool {
	b := w.Book
	return b.GetIntentOnline() || w.StartsItself() && !b.GetAutoStarted() && !b.GetHeldOffline() &&
		b.GetWaitsForNode() == ""
}

func (w *Instance) FailsOver() bool { return w.Attr.AutoFailOver > 0 }

// LeftRunning: the node is being stopped, and what runs of the group there goes on (sysDownPolicy).
func (w *Instance) LeftRunning(sp *Spot) bool {
	l, leaving := w.Leaving[sp.Node]
	return leaving && !l.Stays && !l.Detach && w.Attr.LeftRunning && sp.Want() == WantOnline
}

// Loss says how an instance lost the node that it was ordered to be online on.
func (w *Instance) Loss(node string) string {
	where := "where " + w.Config.GetName() + " was online"
	if !w.Book.Online {
		where = "where " + w.Config.GetName() + " was to be online"
	}
	ns := w.State.GetNodeStatus()[node]
	switch {
	case ns.GetFence() != nil:
		return fmt.Sprintf("%s, %s, was evicted in epoch %d", node, where, ns.GetFence().GetEpoch())
	case w.Members[node]:
		return fmt.Sprintf("%s, %s, was started anew", node, where)
	case ns.GetPhase() == statepb.NodePhase_NODE_PHASE_FAULTED:
		return fmt.Sprintf("%s, %s, left the cluster unexpectedly", node, where)
	default:
		return fmt.Sprintf("%s, %s, has left the cluster", node, where)
	}
}

const (
	PreOnline   = "preonline"
	PreOffline  = "preoffline"
	PreSwitch   = "preswitch"
	PostOnline  = "postonline"
	PostOffline = "postoffline"
	NoFailover  = "nofailover"
	Violation   = "violation"
	LoadWarning = "loadwarning"
)

func (gr *Group) Enables(trigger string) bool {
	return slices.Contains(gr.Config.GetTriggersEnabled(), trigger)
}

// Bound: preonline runs there, and then the instance is brought online there.
func (w *Instance) Bound(sp *Spot) bool {
	return w.Run.GetTrigger() == PreOnline && w.Run.GetNode() == sp.Node
}

// Reset says why a node is to be reset; empty: it is not.
func (p *Pass) Reset(node string) string {
	return cmp.Or(p.State.GetNodeStatus()[node].GetReset_(), p.Plan.GetResets()[node])
}

// Clear takes the faults of the instance off a node. They count as gone in this very pass.
func (w *Instance) Clear(sp *Spot) {
	w.Plan.Clears = append(w.Plan.Clears, &statepb.Clear{Group: w.Config.GetName(), Node: sp.Node})
	if len(sp.Faulted)+len(sp.Stuck)+len(sp.Aborted) > 0 {
		sp.Faulted, sp.Stuck, sp.Aborted = nil, nil, nil
	}
	w.Faulted = slices.DeleteFunc(w.Faulted, func(n string) bool { return n == sp.Node })
}

// Retrying: the group is to be tried on that node once more after a fault there.
func (w *Instance) Retrying(sp *Spot) bool {
	b := w.Book
	return b.GetBoundFor() == sp.Node && b.GetRetries() > 0 && b.GetRetriedMs() >= b.GetPlacedMs()
}

// VetoMs is how long vetoes count after the last one.
const VetoMs = 30_000

// Vetoed says why preonline keeps the instance off a node; empty: it does not.
func (w *Instance) Vetoed(sp *Spot) string {
	why := w.Book.GetVetoes()[sp.Node]
	if why == "" || w.Op != nil {
		return why
	}
	return fmt.Sprintf("%s (the veto lasts %ds, or until holdfast group clear %s)",
		why, VetoMs/1000, w.Config.GetName())
}
