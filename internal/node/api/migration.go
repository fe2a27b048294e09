package api

import (
	"context"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// CancelMigration returns when it is known where the group runs.
func (s *groupServer) CancelMigration(
	ctx context.Context, req *connect.Request[v1.CancelMigrationRequest],
) (*connect.Response[v1.CancelMigrationResponse], error) {
	group := req.Msg.GetGroup()
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	if l.GetProtocol() < state.CancelProtocol {
		return nil, fail(CodeConflict, "finish the upgrade, or end the migration with holdfast group flush "+group,
			"some nodes can't cancel a migration yet")
	}
	gs := l.GetGroupStatus()[group]
	if state.Migrates(gs) && (l.GetGroups()[group].GetFrozen() || gs.GetFreeze() != nil) {
		return nil, fail(CodeConflict, "run holdfast group unfreeze "+group,
			"group %s is frozen, so its migration neither goes on nor ends", group)
	}
	from := l.orderedOn(group)
	cancel := &statepb.Command{Change: &statepb.Command_Flush{Flush: &statepb.Flush{Group: group, Migration: true}}}
	if err := s.onGroup(ctx, group, "", cancel); err != nil {
		return nil, err
	}
	resp := &v1.CancelMigrationResponse{}
	err = s.follow(ctx, func(l *look) (bool, error) {
		resp.Node = l.orderedOn(group)
		if resp.Node == from && l.GetNodeStatus()[from].GetPhase() == statepb.NodePhase_NODE_PHASE_LEAVING {
			resp.Node = "" // it can't stay there
		}
		return !state.Migrates(l.GetGroupStatus()[group]), nil
	})
	if err != nil {
		return nil, err
	}
	resp.TooLate = resp.Node != "" && resp.Node != from
	return connect.NewResponse(resp), nil
}

// orderedOn is a member that has the order to run a group; empty: none has.
func (l *look) orderedOn(group string) string { return state.OrderedOn(l.State, group) }

// movesLive: the group migrates between members, or is just being taken over. That is no trouble.
func (l *look) movesLive(group string) bool {
	gs := l.GetGroupStatus()[group]
	moves := false
	for node, on := range gs.GetNodes() {
		step := on.GetMigration().GetStep()
		if step == 0 || step == statepb.MigrationStep_MIGRATION_STEP_SEEK {
			continue
		}
		if state.MemberOf(l.State, node) == nil && step != statepb.MigrationStep_MIGRATION_STEP_SENT {
			return false
		}
		for _, st := range on.GetResources() {
			if st.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED {
				return false
			}
			moves = moves || st.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING
		}
		moves = moves || on.GetReportedIntent() != on.GetIntent()
	}
	return moves || state.Book(gs, "").GetMigratesTo() != "" && state.Book(gs, "").GetOnline()
}
