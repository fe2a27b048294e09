package planner

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/election"
	"github.com/holdfast-ha/holdfast/internal/group/planner/migration"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
)

// Env is what [Plan] needs to know beyond the replicated state.
type Env = model.Env

// Plan decides what the cluster wants next. It returns nil when nothing is to
// be decided. s is only read; the plan shares no memory with it that anyone
// changes. If nothing else happens before, it must be called again when the
// cluster's clock has gone on by wake; 0: need not.
func Plan(s *statepb.State, env Env) (plan *statepb.Plan, wake time.Duration) {
	p := model.NewPass(s, env)
	p.SortOperations()
	p.FindLeaving()
	thawNodes(p)
	p.OpenLedger() // groups that are tied to each other move together only to where there is room for all
	for _, gr := range p.Groups {
		reviewGroup(gr)
	}
	p.OpenLedger()
	for _, gr := range p.Groups {
		act(gr)
	}
	for _, gr := range p.Groups {
		finish(gr)
	}
	endNodeStops(p)
	warnOfLoad(p)
	if p.WakeMs > 0 {
		wake = time.Duration(p.WakeMs-p.NowMs) * time.Millisecond
	}
	if proto.Equal(p.Plan, &statepb.Plan{BasePlanRevision: s.GetPlanRevision()}) {
		return nil, wake
	}
	p.Plan.ClockMs = p.NowMs
	return p.Plan, wake
}

// act carries out operations, and finds places for what shall be online and is not.
func act(gr *model.Group) {
	ops := gr.Ops[gr.Config.GetName()]
	if why := gr.Frozen(); why != "" { // P5
		for _, op := range ops {
			gr.EndOperation(op, model.Failed, why)
		}
		return
	}
	for _, w := range gr.Instances {
		yield(w)
	}
	takeOperations(gr, ops)
	for _, w := range gr.Instances {
		migration.Forgo(w)
		if operate(w) {
			automatic(w)
		}
	}
}

// finish writes down what was decided of the group.
func finish(gr *model.Group) {
	if gr.Frozen() == "" {
		for _, w := range gr.Instances {
			strand(w)
			migration.AfterMoves(w)
			if w.Op == nil {
				relax(w)
			}
			orders.ForgetRun(w)
		}
		endOperations(gr, gr.Ops[gr.Config.GetName()])
		orders.Tidy(gr)
	}
	for _, w := range gr.Instances {
		election.NoteBallot(w)
		orders.Write(w)
	}
	writeFlags(gr)
	noteBusy(gr)
}
