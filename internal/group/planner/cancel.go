package planner

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// A switch that is cancelled. Before the order to stop, the instance stays. After it, the stop ends, and the source is
// the target. After the order to start, or if the source takes no group, it is too late.

// staysAfterCancel ends a cancelled switch that has ordered nothing yet.
func (w *work) staysAfterCancel(h *spot) bool {
	if !w.op.GetCancelled() {
		return false
	}
	w.book.BoundFor = ""
	w.end(failed, fmt.Sprintf("%s: %s stays on %s", state.Cancelled, w.g.GetName(), h.node))
	return true
}

// turnedBack is a cancelled switch with its source as the target. Any other operation is returned as it is.
func (w *work) turnedBack() *v1.Operation {
	if !w.op.GetCancelled() {
		return w.op
	}
	back := proto.CloneOf(w.op)
	if source := w.spot(w.book.GetActive()); source != nil && or(w.rejectNode(source), w.disabledOn(source)) != "" {
		back.Cancelled = false // the source can't take it back, so the switch goes on
		return back
	}
	back.Node, w.book.BoundFor = w.book.GetActive(), ""
	return back
}

// restartsAfterCancel ends a cancelled switch with its order to start. Agents carry that out without it.
func (w *work) restartsAfterCancel(to *spot) {
	w.end(failed, fmt.Sprintf("%s: %s starts again on %s", state.Cancelled, w.g.GetName(), to.node))
}

// arrival says that an operation has brought the instance to a node.
func (w *work) arrival(h *spot) string {
	text := w.g.GetName() + " is online on " + h.node
	if w.op.GetCancelled() {
		text += ": it was too late to cancel"
	}
	return text
}
