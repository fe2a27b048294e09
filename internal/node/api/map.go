package api

import (
	"context"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/servicemap"
)

// StorageBackend is a Backend whose node may have a volume manager.
type StorageBackend interface {
	Storage(context.Context) servicemap.Storage
}

// maxFaultSimulations bounds the time of a map. Beyond it, a dependent group counts as stopped.
const maxFaultSimulations = 64

type mapServer struct{ *server }

func (s *mapServer) Show(ctx context.Context, req *connect.Request[v1.ShowMapRequest]) (
	*connect.Response[v1.ShowMapResponse], error,
) {
	var f servicemap.Facts
	if b, ok := s.b.(StorageBackend); ok {
		f.Storage = b.Storage(ctx)
	}
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	l.State = secret.Hide(l.State) // attributes become plain text below
	f.Nodes = l.nodeInfos()
	f.ClusterFileSystems = l.clusterFileSystems()
	immobile := planner.Immobile(l.State, s.env(l))
	for _, g := range sortedValues(l.GetGroups()) {
		one := servicemap.Group{Config: g, Info: l.groupInfo(g), Immobile: immobile[g.GetName()]}
		for _, r := range g.GetResources() {
			one.Resources = append(one.Resources, l.resourceInfo(g, r))
		}
		f.Groups = append(f.Groups, one)
	}
	f.Stranded = func(node string) (groups []string) {
		if ctx.Err() != nil {
			return nil
		}
		step := &v1.SimulateStep{Step: &v1.SimulateStep_FailNodes{FailNodes: &v1.NodeNames{Nodes: []string{node}}}}
		after := planner.Simulate(l.State, s.env(l), &v1.SimulateRequest{Steps: []*v1.SimulateStep{step}})
		for _, g := range after.GetGroups() {
			if g.GetBefore() != "" && g.GetAfter() == "" {
				groups = append(groups, g.GetGroup())
			}
		}
		return groups
	}
	simulations := 0
	f.MovedByFault = func(group, resource string) (moved []string) {
		if simulations++; simulations > maxFaultSimulations || ctx.Err() != nil {
			return nil
		}
		fault := &v1.SimulateStep_Fault{Fault: &v1.ResourceOnNodeName{Group: group, Resource: resource}}
		after := planner.Simulate(l.State, s.env(l), &v1.SimulateRequest{Steps: []*v1.SimulateStep{{Step: fault}}})
		for _, g := range after.GetGroups() {
			if g.GetAfter() != "" && g.GetAfter() != g.GetBefore() {
				moved = append(moved, g.GetGroup())
			}
		}
		return moved
	}
	m, missing := servicemap.Build(f, req.Msg.GetTarget())
	if missing != nil {
		return nil, fail(CodeNotFound, missing.Hint, "%v", missing)
	}
	m.Source = l.source()
	return connect.NewResponse(m), ctx.Err()
}
