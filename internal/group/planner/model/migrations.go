package model

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Traffic counts the migrations that leave each node, and that arrive at it.
type Traffic struct{ From, To map[string]uint32 }

func (w *Instance) HandsOver() bool {
	return len(w.Resources) > 0 && w.Resources[w.Mover()].Migrates && w.Resources[w.Mover()].HandsOver
}

// Transit is what the node says of the resource that moves, about its newest order.
func (w *Instance) Transit(sp *Spot) v1.Transit {
	if sp == nil || !sp.Member || !sp.Confirmed() || len(w.Resources) == 0 {
		return 0
	}
	return w.Status(sp, w.Mover()).GetTransit()
}

// Said is the node's last word about the resource that moves.
func (w *Instance) Said(sp *Spot) string {
	if len(w.Resources) == 0 {
		return ""
	}
	return w.Status(sp, w.Mover()).GetMessage()
}

const (
	Await   = statepb.MigrationStep_MIGRATION_STEP_AWAIT
	Send    = statepb.MigrationStep_MIGRATION_STEP_SEND
	Receive = statepb.MigrationStep_MIGRATION_STEP_RECEIVE
	Sent    = statepb.MigrationStep_MIGRATION_STEP_SENT
	Seek    = statepb.MigrationStep_MIGRATION_STEP_SEEK
)

// Migration is what the newest order says of a move, this pass included; nil: it is about none.
func (sp *Spot) Migration() *statepb.Migration {
	if sp.Order != nil {
		return sp.Order.GetMigration()
	}
	return sp.On.GetMigration()
}

func (sp *Spot) Takes(s statepb.MigrationStep) bool { return sp.Migration().GetStep() == s }

// Mover is the resource that moves.
func (w *Instance) Mover() int {
	return max(0, slices.IndexFunc(w.Resources, func(r Resource) bool { return r.Migrates }))
}

// Awaited returns the node that awaits the instance; nil: none does. One that was lost with such an order, and is back,
// comes after the one to which it has left.
func (w *Instance) Awaited() *Spot {
	if to := w.Spot(w.Book.GetActive()); to != nil && to.Member && to.Takes(Await) {
		return to
	}
	i := slices.IndexFunc(w.Spots, func(sp *Spot) bool { return sp.Member && sp.Takes(Await) })
	if i < 0 {
		return nil
	}
	return w.Spots[i]
}

// CanMigrate: resources of the type are moved while they run.
func CanMigrate(s *statepb.State, r *v1.Resource) bool {
	t := s.GetTypes()[r.GetType()]
	return t.GetMigrate() && state.Enabled(r) && !r.GetMonitorOnly() &&
		t.GetOperations() != v1.Operations_OPERATIONS_NONE && t.GetOperations() != v1.Operations_OPERATIONS_ON_ONLY
}
