package planner

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

const (
	// passingAfterMs is how long a passing fault stays after another node has got the group.
	passingAfterMs = 1000
	// passingEveryMs is how often at most those of an instance are cleared: their cause may last.
	passingEveryMs = 10_000
)

// passes: the fault on a node came from the group's volumes or address, and says nothing about the node or the
// service. An administrator's autoClearLimit goes first.
func (w *work) passes(sp *spot) bool {
	passing := func(i int) bool { return w.status(sp, i).GetVerdict() == v1.Verdict_VERDICT_PASSING }
	lasting := func(i int) bool { return !passing(i) && w.status(sp, i).GetVerdict() != v1.Verdict_VERDICT_UNSPECIFIED }
	return w.g.AutoClearLimit == nil && slices.ContainsFunc(sp.faulted, passing) &&
		!slices.ContainsFunc(sp.faulted, lasting)
}

func (w *work) clearPassing(sp *spot) {
	// Another node is tried first: it may reach the disks.
	other := slices.ContainsFunc(w.spots, func(o *spot) bool { return o.member && !w.faultyAt(o) })
	placing := w.home() == nil && w.book.GetIntentOnline() && !w.book.GetNoTarget()
	if other && (placing || !w.due(max(sp.on.GetFaultedMs(), w.book.GetPlacedMs())+passingAfterMs)) {
		return
	}
	if last := w.book.GetClearedMs(); last != 0 && last != w.nowMs && !w.due(last+passingEveryMs) {
		return
	}
	w.clear(sp)
	w.again(sp)
	w.book.ClearedMs = w.nowMs
	w.decided("clear "+w.g.GetName()+" on "+sp.node, sp.node, nil,
		"its volumes or its address were not available when it faulted there")
}
