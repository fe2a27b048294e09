package api

import (
	"context"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/config"
)

func (l *look) rewind(revision uint64) (*v1.Configuration, []state.Version, error) {
	cfg, since, err := state.Rewind(l.State, revision)
	if err != nil {
		return nil, nil, fail(CodeNotFound, "holdfast config history lists them", "%v", err)
	}
	return cfg, since, nil
}

func (s *configServer) History(ctx context.Context, req *connect.Request[v1.ConfigHistoryRequest]) (
	*connect.Response[v1.ConfigHistoryResponse], error,
) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	r := &v1.ConfigHistoryResponse{
		Source: l.source(), OldestRevision: state.OldestRevision(l.State), ConfigRevision: l.GetConfigRevision(),
	}
	if l.GetProtocol() < state.HistoryProtocol {
		r.Note = "changes are recorded once all nodes run this release; holdfast cluster security shows their versions"
	}
	_, all, err := l.rewind(r.OldestRevision)
	if err != nil {
		return nil, err
	}
	only := req.Msg.GetRevision()
	for _, v := range all {
		if only == 0 || only == v.GetRevision() {
			r.Versions = append(r.Versions, describeVersion(v, only != 0))
		}
	}
	if only != 0 && len(r.Versions) == 0 {
		return nil, fail(CodeNotFound, "holdfast config history lists what it has",
			"the history does not have the change that made revision %d", only)
	}
	return connect.NewResponse(r), nil
}

func describeVersion(v state.Version, withValues bool) *v1.ConfigVersion {
	changes := config.DiffHidden(v.Old, v.New)
	if !withValues {
		for _, c := range changes {
			c.Old, c.New = "", ""
		}
	}
	by := v.GetBy()
	return &v1.ConfigVersion{
		Revision: v.GetRevision(), TimeMs: v.GetTimeMs(), Changes: changes,
		Who: by.GetWho(), From: by.GetFrom(), Procedure: by.GetProcedure(),
	}
}

func (s *configServer) Rollback(ctx context.Context, req *connect.Request[v1.RollbackRequest]) (
	*connect.Response[v1.ApplyResponse], error,
) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	old, _, err := l.rewind(req.Msg.GetRevision())
	if err != nil {
		return nil, err
	}
	far := commit
	if req.Msg.GetDryRun() {
		far = tryOut
	}
	resp, err := s.change(ctx, req.Msg.GetBaseRevision(), far, func(l *look) (*v1.Configuration, []config.Fault) {
		return l.forToday(old), nil
	})
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(resp), nil
}

// forToday returns an earlier configuration with what must not go back. Nodes and their links describe machines as
// they are now, and somebody may be working behind a freeze.
func (l *look) forToday(old *v1.Configuration) *v1.Configuration {
	cfg := proto.CloneOf(old)
	for _, g := range cfg.Groups {
		if now := l.GetGroups()[g.Name]; now != nil {
			g.Frozen, g.FrozenReason = now.Frozen, now.FrozenReason
		}
	}
	nodes := state.Configuration(l.State).Nodes
	for _, n := range cfg.Nodes {
		if i := slices.IndexFunc(nodes, func(now *v1.Node) bool { return now.Name == n.Name }); i >= 0 {
			n.Links = nodes[i].Links
			n.Frozen, n.FrozenReason = nodes[i].Frozen, nodes[i].FrozenReason
			nodes[i] = n
		}
	}
	cfg.Nodes = nodes
	return cfg
}
