package planner

import (
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
)

// orderResource gives the order of a resource operation.
func orderResource(w *model.Instance) {
	op := w.Op
	sp := w.ResourceSpot(op)
	name, on := op.GetResource(), op.GetKind() == model.OpResourceOnline
	why := fmt.Sprintf("an administrator took %s offline by itself", name)
	if on {
		why = fmt.Sprintf("an administrator brought %s online by itself", name)
	}
	if sp == w.Home() {
		held := slices.DeleteFunc(slices.Clone(sp.Held()), func(n string) bool { return n == name })
		if !on {
			held = append(held, name)
		}
		wants, held := w.Lasting(sp, held)
		if on {
			// somebody outside had taken it offline
			maps.DeleteFunc(wants, func(r string, want v1.Want) bool { return r == name && want == model.WantNothing })
			wants = w.WithNamed(wants, w.Position(name))
		}
		if !on && nothingLeft(w, wants) {
			unwant(w, why)
			orders.TakeOff(w, sp, why, "nothing of "+w.Config.GetName()+" is left to be online")
			return
		}
		orders.Order(w, sp, model.WantOnline, wants, held)
		orders.Decided(w.Group, w.Describe(op), sp.Node, nil, why)
		return
	}
	// Elsewhere the group as a whole is wanted offline, and single resources are not.
	wants := map[string]v1.Want{}
	for i := range w.Resources {
		if r := w.Resources[i].Name; sp.ResourceWants()[r] == model.WantOnline || slices.Contains(sp.Online, i) &&
			sp.Want() == model.WantNothing {
			wants[r] = model.WantOnline
		}
	}
	delete(wants, name)
	if on {
		wants[name] = model.WantOnline
	}
	orders.Order(w, sp, model.WantOffline, tenable(w, sp, wants), nil)
	w.Ledger.Enter(sp.Node, model.Holder{W: w, Sp: sp})
	orders.Decided(w.Group, w.Describe(op), sp.Node, nil, why)
}

// nothingLeft: no resource that counts is still to be online.
func nothingLeft(w *model.Instance, wants map[string]v1.Want) bool {
	for i := range w.Resources {
		want, single := wants[w.Resources[i].Name]
		if w.Resources[i].Counts() && (!single || want == model.WantOnline) {
			return false
		}
	}
	return true
}

// operateResource waits until the resource is where it shall be.
func operateResource(w *model.Instance) bool {
	op := w.Op
	name, on := op.GetResource(), op.GetKind() == model.OpResourceOnline
	var sp *model.Spot
	if sp = w.ResourceSpot(op); sp == nil && !on {
		for _, x := range w.Spots { // it was the last one of its group
			if x.Member && x.Want() == model.WantOffline && x.Runs() {
				sp = x
			}
		}
	}
	i := w.Position(name)
	switch {
	case i < 0:
		orders.End(w, model.Failed, name+" has been removed")
		return true
	case sp == nil && !on:
		orders.End(w, model.Done, name+" is offline")
		return true
	case sp == nil:
		orders.End(w, model.Failed, fmt.Sprintf("%s is not wanted online any more", w.Config.GetName()))
		return true
	case !sp.Member || sp.Fence != nil:
		orders.End(w, model.Failed, fmt.Sprintf("%s was lost meanwhile", sp.Node))
		return true
	}
	st := w.Status(sp, i)
	online, settled := st.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE, sp.Confirmed() && model.Idle(st)
	off := st.GetState() == v1.ResourceState_RESOURCE_STATE_OFFLINE ||
		st.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED
	switch {
	case on && st.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED:
		orders.End(w, model.Failed, fmt.Sprintf("%s faulted on %s: %s", name, sp.Node, st.GetMessage()))
	case st.GetUnableToOffline():
		orders.End(w, model.Failed, w.StuckSentence(sp))
	case on && settled && online:
		orders.End(w, model.Done, name+" is online on "+sp.Node)
	case on && settled && off:
		orders.End(w, model.Failed, fmt.Sprintf("%s did not come online on %s: %s", name, sp.Node, st.GetMessage()))
	case !on && settled && off:
		orders.End(w, model.Done, name+" is offline on "+sp.Node)
	case on:
		orders.Progress(w, "bringing "+name+" online on "+sp.Node)
	default:
		orders.Progress(w, "taking "+name+" offline on "+sp.Node)
	}
	return true
}
