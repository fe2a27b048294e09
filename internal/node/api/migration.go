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
