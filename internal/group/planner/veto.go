package planner

import (
	"fmt"
	"maps"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// With preOnlineVeto, a preonline that fails keeps the instance off its node. That is no fault: nothing has run there,
// and the answer may change by itself, as when a replica catches up.

// vetoMs is how long vetoes count after the last one.
const vetoMs = 30_000

// unlessVetoed qualifies a prediction, which runs no programs.
func unlessVetoed(g *v1.Group) string {
	if state.MayVeto(g) {
		return ", unless preonline vetoes that"
	}
	return ""
}

// heedVeto takes note of a preonline that has failed, before a node is looked for.
func (w *work) heedVeto() {
	b, run := w.book, w.run
	if run.GetTrigger() != preOnline || !state.MayVeto(w.g) || run.GetEnded() && run.GetExitStatus() == 0 {
		return
	}
	if g := w.outcome(); g.waits == "" {
		if b.Vetoes == nil {
			b.Vetoes = map[string]string{}
		}
		b.Vetoes[run.GetNode()], b.VetoedMs, b.BoundFor = g.why, w.nowMs, ""
	}
}

// vetoed says why preonline keeps the instance off a node; empty: it does not.
func (w *work) vetoed(sp *spot) string {
	why := w.book.GetVetoes()[sp.node]
	if why == "" || w.op != nil {
		return why
	}
	return fmt.Sprintf("%s (the veto lasts %ds, or until holdfast group clear %s)", why, vetoMs/1000, w.g.GetName())
}

// forgetVetoes has nodes asked again after a while. A search that is under way keeps them all, or slow programs on the
// first two nodes would keep the third from ever being asked.
func (w *work) forgetVetoes() {
	b := w.book
	maps.DeleteFunc(b.Vetoes, func(node, _ string) bool { return !w.members[node] || !state.MayVeto(w.g) })
	if len(b.Vetoes) > 0 && w.run == nil && b.Operation == 0 && w.due(b.VetoedMs+vetoMs) {
		b.Vetoes = nil
	}
}
