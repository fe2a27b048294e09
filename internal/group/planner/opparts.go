package planner

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
	"github.com/holdfast-ha/holdfast/internal/group/planner/refusal"
)

// An operation on a group with several instances is carried out by each of
// those that it concerns: all whose nodes are members, or the one that is at the
// operation's node. Each remembers in its notebook that it takes part, and how its part has
// ended, until all parts have: then the operation ends, failed if one of them has.

// takeOperations picks what is carried out on the instances: of each, one
// operation at a time. A later one is refused while an earlier one runs, but for
// offline, which supersedes it.
func takeOperations(gr *model.Group, ops []*v1.Operation) {
	for _, w := range gr.Instances {
		if w.Book.GetOperation() == 0 {
			continue
		}
		i := slices.IndexFunc(ops, func(op *v1.Operation) bool { return op.GetId() == w.Book.GetOperation() })
		switch {
		case i < 0:
			release(w)
		case w.Book.GetOutcome() == "":
			w.Op = ops[i]
		}
	}
	for _, op := range ops {
		if len(partsOf(gr, op)) == 0 {
			takeOperation(gr, op)
		}
	}
}

// partsOf are the instances that take part in an operation that has begun.
func partsOf(gr *model.Group, op *v1.Operation) []*model.Instance {
	return slices.DeleteFunc(slices.Clone(gr.Instances), func(w *model.Instance) bool {
		return w.Book.GetOperation() != op.GetId()
	})
}

// release ends all that the instance has to do with an operation.
func release(w *model.Instance) {
	w.Op, w.Awaits = nil, ""
	w.Book.Operation, w.Book.Outcome, w.Book.OutcomeFailed = 0, "", false
}

// takeOperation begins an operation, or refuses it.
func takeOperation(gr *model.Group, op *v1.Operation) {
	concerned := concerned(gr, op)
	if why := refusal.WhileBusy(gr, op, concerned); why != "" {
		gr.EndOperation(op, model.Failed, why)
		return
	}
	var ready, refused []*model.Instance
	var whys []string
	for _, w := range concerned {
		wantForSite(w, op)
		if why := refusal.Of(w, op); why != "" {
			refused, whys = append(refused, w), append(whys, why)
		} else {
			ready = append(ready, w)
		}
	}
	if len(ready) == 0 {
		if len(concerned) == 0 {
			whys = []string{placement.NotListed(gr, op.GetNode())}
		}
		gr.EndOperation(op, model.Failed, join(refused, whys))
		return
	}
	for _, w := range concerned {
		supersede(gr, w.Book.GetOperation(), op)
	}
	for i, w := range refused {
		w.Book.Operation, w.Book.Outcome, w.Book.OutcomeFailed = op.GetId(), whys[i], true
	}
	for _, w := range ready {
		w.Op = op
		begin(w)
	}
}

// concerned are the instances that an operation is about; nil: none is.
func concerned(gr *model.Group, op *v1.Operation) []*model.Instance {
	if !gr.Several() {
		return gr.Instances
	}
	if op.GetNode() != "" {
		if w := gr.At(op.GetNode()); w != nil {
			return []*model.Instance{w}
		}
		return nil
	}
	some := slices.DeleteFunc(slices.Clone(gr.Instances), func(w *model.Instance) bool {
		if op.GetResource() != "" {
			return w.ResourceSpot(op) == nil
		}
		return !orders.HasMember(w)
	})
	if len(some) == 0 {
		return gr.Instances
	}
	return some
}

// supersede ends an operation for a later one.
func supersede(gr *model.Group, id uint64, by *v1.Operation) {
	for _, op := range gr.Ops[gr.Config.GetName()] {
		if op.GetId() != id {
			continue
		}
		gr.EndOperation(op, model.Failed, fmt.Sprintf("superseded by operation %d (%s)", by.GetId(), gr.Describe(by)))
		for _, w := range partsOf(gr, op) {
			release(w)
		}
	}
}

// endOperations ends what all parts of have ended, and tells how far the others are.
func endOperations(gr *model.Group, ops []*v1.Operation) {
	for _, op := range ops {
		parts := partsOf(gr, op)
		if len(parts) == 0 {
			continue // refused or superseded
		}
		var going, failing []*model.Instance
		var awaits, outcomes, failures []string
		for _, w := range parts {
			switch {
			case w.Op != nil:
				going, awaits = append(going, w), append(awaits, w.Awaits)
			case w.Book.GetOutcomeFailed():
				failing, failures = append(failing, w), append(failures, w.Book.GetOutcome())
			default:
				outcomes = append(outcomes, w.Book.GetOutcome())
			}
		}
		switch {
		case len(going) > 0:
			if text := join(going, awaits); text != "" {
				gr.EndOperation(op, model.Running, text)
			}
			continue
		case len(failing) > 0:
			gr.EndOperation(op, model.Failed, join(failing, failures))
			gr.Plan.Operations[len(gr.Plan.Operations)-1].Held = onlyHolds(op, failing)
		default:
			gr.EndOperation(op, model.Done, atMost(outcomes))
		}
		for _, w := range parts {
			release(w)
		}
	}
}

// onlyHolds says whether an offline has set its hold, and has failed because a node can't tell what runs.
func onlyHolds(op *v1.Operation, failing []*model.Instance) bool {
	return op.GetKind() == model.OpOffline && slices.ContainsFunc(failing, func(w *model.Instance) bool {
		untold := func(sp *model.Spot) bool { return w.Untold(sp) != "" }
		return w.Book.GetHeldOffline() && slices.ContainsFunc(w.Spots, untold)
	})
}

// join says of each instance what there is to say, if there are several.
func join(of []*model.Instance, texts []string) string {
	if len(of) > 1 {
		for i, w := range of {
			texts[i] = w.Title() + ": " + texts[i]
		}
	}
	return atMost(texts)
}

// atMost joins texts that differ; of many it shows the first three.
func atMost(texts []string) string {
	texts = slices.Compact(texts)
	if n := len(texts); n > 3 {
		return fmt.Sprintf("%s; and %d more", strings.Join(texts[:3], "; "), n-3)
	}
	return strings.Join(texts, "; ")
}
