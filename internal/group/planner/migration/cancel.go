package migration

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// A switch that is cancelled. Before the order to stop, the instance stays. After it, the stop ends, and the source is
// the target. After the order to start, or if the source takes no group, it is too late.

// StaysAfterCancel ends a cancelled switch that has ordered nothing yet.
func StaysAfterCancel(w *model.Instance, h *model.Spot) bool {
	if !w.Op.GetCancelled() {
		return false
	}
	w.Book.BoundFor = ""
	orders.End(w, model.Failed, fmt.Sprintf("%s: %s stays on %s", state.Cancelled, w.Config.GetName(), h.Node))
	return true
}

// TurnedBack is a cancelled switch with its source as the target. Any other operation is returned as it is.
func TurnedBack(w *model.Instance) *v1.Operation {
	if !w.Op.GetCancelled() {
		return w.Op
	}
	back := proto.CloneOf(w.Op)
	if source := w.Spot(w.Book.GetActive()); source != nil &&
		cmp.Or(placement.RejectNode(w, source), w.DisabledOn(source)) != "" {
		back.Cancelled = false // the source can't take it back, so the switch goes on
		return back
	}
	back.Node, w.Book.BoundFor = w.Book.GetActive(), ""
	return back
}

// RestartsAfterCancel ends a cancelled switch with its order to start. Agents carry that out without it.
func RestartsAfterCancel(w *model.Instance, to *model.Spot) {
	orders.End(w, model.Failed, fmt.Sprintf("%s: %s starts again on %s", state.Cancelled, w.Config.GetName(), to.Node))
}

// arrival says that an operation has brought the instance to a node.
func arrival(w *model.Instance, h *model.Spot) string {
	text := w.Config.GetName() + " is online on " + h.Node
	if w.Op.GetCancelled() {
		text += ": it was too late to cancel"
	}
	return text
}
