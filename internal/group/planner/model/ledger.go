package model

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner/room"
)

// Holder is an instance on a node. It implements [room.Holder].
type Holder struct {
	W  *Instance
	Sp *Spot
}

func (p *Pass) OpenLedger() {
	p.Ledger = room.Ledger{}
	for name, n := range p.State.GetNodes() {
		var measured map[string]int64
		st := p.State.GetNodeStatus()[name]
		if until := st.GetLoadUntilMs(); until == 0 || !p.Due(until) { // what was measured long ago says nothing
			measured = st.GetDynamicLoad()
		}
		p.Ledger.Open(name, n, measured)
	}
	for _, gr := range p.Groups {
		for _, w := range gr.Instances {
			for _, sp := range w.Spots {
				if w.occupies(sp) {
					p.Ledger.Enter(sp.Node, Holder{w, sp})
				}
			}
		}
	}
}

// occupies: the instance takes its load on that node.
func (w *Instance) occupies(sp *Spot) bool {
	if !sp.Member {
		return false // nothing is placed on such a node
	}
	return sp.Want() == WantOnline || sp.Runs() || sp.Takes(Await) || w.Bound(sp) || sp.Want() == WantOffline &&
		(!sp.Confirmed() || sp.Alone() != "")
}

// Going: it is on its way off the node.
func (h Holder) Going() bool { return h.Sp.Want() == WantOffline && h.Sp.Alone() == "" }

// Promised: what it takes there cannot have been measured yet.
func (h Holder) Promised() bool {
	return !h.Going() && (!h.W.Book.GetOnline() || h.W.Book.GetActive() != h.Sp.Node)
}

func (h Holder) Tenant() room.Tenant { return h.W }

// Demands implements [room.Tenant].
func (gr *Group) Demands() *v1.Group { return gr.Config }

// LoadInfo of a node; nil: the configuration lacks it.
func (p *Pass) LoadInfo(node string) []*v1.LoadInfo {
	a := p.Ledger.Of(node)
	if a == nil {
		return nil
	}
	return a.Info(int64(Value(p.State.GetNodes()[node].LoadWarningLevel, p.Unset.Node.LoadWarningLevel)))
}
