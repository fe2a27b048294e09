package refusal

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

func ofResource(w *model.Instance, op *v1.Operation) string {
	g, name := w.Config.GetName(), op.GetResource()
	i := w.Position(name)
	if i < 0 {
		return fmt.Sprintf("%s has no managed resource %s", g, name)
	}
	if why := ofManual(w, op); why != "" {
		return why
	}
	sp := w.ResourceSpot(op)
	switch {
	case sp == nil && op.GetNode() != "":
		return placement.NotListed(w.Group, op.GetNode())
	case sp == nil:
		return fmt.Sprintf("%s is not online: say on which node with --node", g)
	case sp.Fence != nil:
		return w.NotProven(sp)
	case !sp.Member:
		return w.Absent(sp.Node)
	case sp.On == nil || !sp.On.GetProbed():
		return fmt.Sprintf("%s has not yet found out what of %s runs there", sp.Node, g)
	case w.Resources[i].Persistent():
		return fmt.Sprintf("%s is only monitored: it cannot be brought online or offline", name)
	}
	if op.GetKind() == model.OpResourceOffline {
		return ofResourceOffline(w, sp, i)
	}
	return ofResourceOnline(w, sp, i)
}

func ofResourceOnline(w *model.Instance, sp *model.Spot, i int) string {
	g, name := w.Config.GetName(), w.Resources[i].Name
	if w.Permit.Lacks != "" {
		return w.Permit.Lacks
	}
	if w.Status(sp, i).GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED {
		return fmt.Sprintf("%s is faulted on %s: clear it first: holdfast resource clear %s --node %s",
			name, sp.Node, name, sp.Node)
	}
	serves := func(j int) bool {
		return w.Status(sp, j).GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE &&
			(sp != w.Home() || sp.ResourceWants()[w.Resources[j].Name] != model.WantOffline)
	}
	for _, j := range w.Resources[i].Requires {
		if !serves(j) {
			return fmt.Sprintf("%s requires %s, which is not online on %s: bring that online first",
				name, w.Resources[j].Name, sp.Node)
		}
	}
	for _, set := range w.Resources[i].AtLeast {
		missing := slices.DeleteFunc(slices.Clone(set.Of), serves)
		if up := len(set.Of) - len(missing); up < set.Count {
			return fmt.Sprintf("%s requires %d of %s, and %d are online on %s: bring more of them online first",
				name, set.Count, w.Names(set.Of), up, sp.Node)
		}
	}
	h := w.Home()
	if h == sp {
		return w.Rival(h)
	}
	if h != nil {
		return fmt.Sprintf("%s is wanted online on %s: nothing of it may run on %s", g, h.Node, sp.Node)
	}
	if w.Election != nil {
		return fmt.Sprintf("%s runs only where it has been elected: holdfast group online %s --node %s", g, g, sp.Node)
	}
	if no := placement.Reject(w, sp, true); no != nil {
		return no.Text()
	}
	if w.Book.IntentOnline {
		return aboutToStart(w)
	}
	return w.Blocked(sp)
}

// aboutToStart refuses what would leave resources online by themselves: they would keep the group from starting.
func aboutToStart(w *model.Instance) string {
	return fmt.Sprintf("%[1]s is about to be brought online as a whole: take it offline first with "+
		"holdfast group offline %[1]s", w.Config.GetName())
}

func ofResourceOffline(w *model.Instance, sp *model.Spot, i int) string {
	name := w.Resources[i].Name
	if !w.Resources[i].Counts() {
		return fmt.Sprintf("%s is of a type that is never taken offline", name)
	}
	if len(sp.Stuck) > 0 && slices.Contains(sp.Stuck, i) {
		return w.StuckSentence(sp)
	}
	above := w.Dependants([]int{i}, w.Broken(sp))
	for j := range w.Resources {
		if j != i && above[j] && w.Resources[j].Counts() &&
			(w.Status(sp, j).GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE || !model.Idle(w.Status(sp, j))) {
			return fmt.Sprintf("%s requires %s and is not offline on %s: take that offline first",
				w.Resources[j].Name, name, sp.Node)
		}
	}
	othersRun := slices.ContainsFunc(sp.Online, func(j int) bool { return j != i })
	if w.Book.IntentOnline && w.Home() == nil && sp.Want() == model.WantNothing && othersRun {
		return aboutToStart(w)
	}
	return ""
}
