package planner

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
)

const (
	// passingAfterMs is how long a passing fault stays after another node has got the group.
	passingAfterMs = 1000
	// passingEveryMs is how often at most those of an instance are cleared: their cause may last.
	passingEveryMs = 10_000
)

// passes: the fault on a node came from the group's volumes or address, and says nothing about the node or the
// service. An administrator's autoClearLimit goes first.
func passes(w *model.Instance, sp *model.Spot) bool {
	passing := func(i int) bool { return w.Status(sp, i).GetVerdict() == v1.Verdict_VERDICT_PASSING }
	lasting := func(i int) bool { return !passing(i) && w.Status(sp, i).GetVerdict() != v1.Verdict_VERDICT_UNSPECIFIED }
	return w.Config.AutoClearLimit == nil && slices.ContainsFunc(sp.Faulted, passing) &&
		!slices.ContainsFunc(sp.Faulted, lasting)
}

func clearPassing(w *model.Instance, sp *model.Spot) {
	// Another node is tried first: it may reach the disks.
	other := slices.ContainsFunc(w.Spots, func(o *model.Spot) bool { return o.Member && !faultyAt(w, o) })
	placing := w.Home() == nil && w.Book.GetIntentOnline() && !w.Book.GetNoTarget()
	if other && (placing || !w.Due(max(sp.On.GetFaultedMs(), w.Book.GetPlacedMs())+passingAfterMs)) {
		return
	}
	if last := w.Book.GetClearedMs(); last != 0 && last != w.NowMs && !w.Due(last+passingEveryMs) {
		return
	}
	w.Clear(sp)
	again(w, sp)
	w.Book.ClearedMs = w.NowMs
	orders.Decided(w.Group, "clear "+w.Config.GetName()+" on "+sp.Node, sp.Node, nil,
		"its volumes or its address were not available when it faulted there")
}
