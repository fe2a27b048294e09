package api

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

// A MoveBackend can look for the other nodes at new addresses.
type MoveBackend interface {
	// SetMoves replaces those that it has, durably.
	SetMoves(ctx context.Context, moves link.Moves) error
}

func (s *clusterServer) Readdress(
	ctx context.Context, req *connect.Request[v1.ReaddressRequest],
) (*connect.Response[v1.ReaddressResponse], error) {
	b, ok := s.b.(MoveBackend)
	if !ok {
		return nil, fail(CodeConflict, "run it on a node", "there is no network here")
	}
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	moves, err := l.movesTo(req.Msg.GetNodes())
	if err != nil {
		return nil, err
	}
	if err := l.mayMove(moves); err != nil {
		return nil, err
	}
	if err := b.SetMoves(ctx, moves); err != nil {
		return nil, Answered(err)
	}
	return connect.NewResponse(&v1.ReaddressResponse{}), nil
}

// movesTo returns how some nodes' addresses differ from the configured ones.
func (l *look) movesTo(nodes []*v1.Node) (moves link.Moves, _ error) {
	named := map[string]bool{}
	for _, n := range nodes {
		name := n.GetName()
		if _, err := l.node(name); err != nil {
			return nil, err
		}
		links := l.GetNodes()[name].GetLinks()
		if named[name] || len(n.GetLinks()) != len(links) {
			return nil, fail(CodeBadRequest, "holdfast export shows their order",
				"name %s once, with an address for each of its %d links", name, len(links))
		}
		named[name] = true
		for i, old := range links {
			if to := n.Links[i].GetAddress(); link.Endpoint(to) != link.Endpoint(old.GetAddress()) {
				moves = append(moves, link.Move{Node: name, Link: old.GetName(), From: old.GetAddress(), To: to})
			}
		}
	}
	return moves, nil
}

// mayMove refuses what the configuration would not take, and what would cut links on which a lease rests.
func (l *look) mayMove(moves link.Moves) error {
	cfg, types := state.Configuration(l.State), catalog.Types()
	for i, n := range cfg.GetNodes() {
		cfg.Nodes[i] = moves.Apply(n)
	}
	if faults := config.Check(config.Complete(cfg, types), types, catalog.Check); len(faults) > 0 {
		return badConfig(faults)
	}
	for _, p := range l.local.Peers.GetPeers() {
		cuts := slices.ContainsFunc(moves, func(m link.Move) bool {
			return m.Node == p.GetNode() || m.Node == l.local.Node
		})
		if cuts && l.local.Lease.Held && slices.Contains(p.GetLinks(), guardpb.LinkState_LINK_STATE_UP) {
			return fail(CodeConflict, "change one link at a time with holdfast apply",
				"%s has a quorum, and reaches %s already", l.local.Node, p.GetNode())
		}
	}
	return nil
}
