package orders

import (
	"maps"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// With preOnlineVeto, a preonline that fails keeps the instance off its node. That is no fault: nothing has run there,
// and the answer may change by itself, as when a replica catches up.

// UnlessVetoed qualifies a prediction, which runs no programs.
func UnlessVetoed(g *v1.Group) string {
	if state.MayVeto(g) {
		return ", unless preonline vetoes that"
	}
	return ""
}

// HeedVeto takes note of a preonline that has failed, before a node is looked for.
func HeedVeto(w *model.Instance) {
	b, run := w.Book, w.Run
	if run.GetTrigger() != model.PreOnline || !state.MayVeto(w.Config) || run.GetEnded() && run.GetExitStatus() == 0 {
		return
	}
	if g := outcome(w); g.Waits == "" {
		if b.Vetoes == nil {
			b.Vetoes = map[string]string{}
		}
		b.Vetoes[run.GetNode()], b.VetoedMs, b.BoundFor = g.Why, w.NowMs, ""
	}
}

// ForgetVetoes has nodes asked again after a while. A search that is under way keeps them all, or slow programs on the
// first two nodes would keep the third from ever being asked.
func ForgetVetoes(w *model.Instance) {
	b := w.Book
	maps.DeleteFunc(b.Vetoes, func(node, _ string) bool { return !w.Members[node] || !state.MayVeto(w.Config) })
	if len(b.Vetoes) > 0 && w.Run == nil && b.Operation == 0 && w.Due(b.VetoedMs+model.VetoMs) {
		b.Vetoes = nil
	}
}
