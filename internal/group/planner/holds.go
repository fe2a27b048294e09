package planner

import (
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// What keeps the planner from doing what it would do: freezes, places that are
// disabled, switching that is off, maintenance, and resources that wait for a person.

// thawNodes takes temporary freezes of nodes out that have run out.
func thawNodes(p *model.Pass) {
	for _, node := range state.SortedKeys(p.State.GetNodeStatus()) {
		if f := p.State.GetNodeStatus()[node].GetFreeze(); f != nil && !p.Holds(f) {
			p.Plan.NodesUnfrozen = append(p.Plan.NodesUnfrozen, node)
		}
	}
}

// writeFlags writes down what was decided of the whole group.
func writeFlags(gr *model.Group) {
	thawed := gr.GroupStatus.GetFreeze() != nil && !gr.Holds(gr.GroupStatus.GetFreeze())
	if !thawed && gr.Off == gr.GroupStatus.GetSwitchingOff() {
		return
	}
	gr.Plan.Flags = append(gr.Plan.Flags, &statepb.GroupFlags{Group: gr.Config.GetName(), SwitchingOff: gr.Off,
		Unfreeze: thawed})
}

// switchOff ends that the group starts and moves by itself.
func switchOff(gr *model.Group, why string) {
	if gr.Off == "" {
		gr.Off = why
	}
}

// disable keeps the group from running there until an administrator allows it again.
func disable(w *model.Instance, sp *model.Spot, why string) {
	if w.DisabledOn(sp) == "" {
		placeChange(w, sp).Disabled = why
	}
}

func placeChange(w *model.Instance, sp *model.Spot) *statepb.PlaceChange {
	if sp.Place == nil {
		sp.Place = &statepb.PlaceChange{Group: w.Config.GetName(), Node: sp.Node,
			Disabled: w.GroupStatus.GetDisabled()[sp.Node], AutoDisabled: sp.On.GetAutoDisabled()}
	}
	return sp.Place
}

// tellUnknown says, beside the place, that nobody knows whether the group runs
// there, so that it is started nowhere else (VCS's AutoDisabled). It ends when that is
// known, or with an administrator's word ([spot.vouched]).
func tellUnknown(w *model.Instance, sp *model.Spot) {
	why := ""
	switch {
	case sp.On == nil || sp.On.GetVouched():
		return
	case sp.On.GetDetached():
		why = w.Detached(sp)
	case sp.Fence != nil:
		why = fmt.Sprintf("%s was evicted and is not yet proven to have stopped", sp.Node)
	case sp.Member && !sp.On.GetProbed():
		why = w.NotProbed(sp)
	case w.Untold(sp) != "":
		why = w.Untold(sp)
	case w.LeftRunning(sp):
		why = leftRunningSentence(w, sp)
	}
	if why != sp.On.GetAutoDisabled() {
		placeChange(w, sp).AutoDisabled = why
	}
}

// inMaintenance: somebody works on the group there.
func inMaintenance(w *model.Instance, sp *model.Spot) bool {
	return sp.Member && w.GroupStatus.GetMaintenance() == sp.Node
}

// hold says why nothing is done with the instance by itself; empty: nothing keeps the planner from it.
func hold(w *model.Instance) string {
	for _, sp := range w.Spots {
		if inMaintenance(w, sp) {
			return fmt.Sprintf("%s is in maintenance on %s: faults are ignored and nothing is done by itself",
				w.Config.GetName(), sp.Node)
		}
	}
	return w.WaitsForPerson()
}
