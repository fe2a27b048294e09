package api

import (
	"context"
	"maps"
	"slices"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

func (s *quorumServer) ListZones(
	ctx context.Context, _ *connect.Request[v1.ListZonesRequest],
) (*connect.Response[v1.ListZonesResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	status, layout := l.status(), health.LayoutOf(l.State)
	facts := l.factsOf(status)
	resp := &v1.ListZonesResponse{Source: l.source()}
	for _, zone := range append(layout.Zones(), "") {
		info := &v1.ZoneInfo{Name: zone, Nodes: layout.Nodes.In(zone), Points: layout.Points.In(zone)}
		if zone != "" {
			info.Promises = health.PromisesOfZone(facts, s.env(l), zone)
		}
		if len(info.Nodes)+len(info.Points) > 0 {
			resp.Zones = append(resp.Zones, info)
		}
	}
	for _, c := range status.GetConditions() {
		if health.IsAboutZones(c) {
			resp.Conditions = append(resp.Conditions, c)
		}
	}
	return connect.NewResponse(resp), nil
}

func (s *quorumServer) SetZone(
	ctx context.Context, req *connect.Request[v1.SetZoneRequest],
) (*connect.Response[v1.SetZoneResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	if err := l.checkSetZone(req.Msg); err != nil {
		return nil, err
	}
	out, err := s.setZone(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.SetZoneResponse{
		ConfigRevision: out.GetConfigRevision(), Changes: out.GetChanges(), Notes: out.GetNotes(),
	}), nil
}

func (l *look) checkSetZone(q *v1.SetZoneRequest) error {
	switch zone := q.GetZone(); {
	case len(q.GetNodes())+len(q.GetPoints()) == 0:
		return fail(CodeBadRequest, "", "name at least one node or coordination point")
	case zone != "" && !isName(zone):
		return fail(CodeBadRequest, "use up to 63 letters, digits, '-', '_' and '.', beginning with a letter or digit",
			"%q is not a valid name for a zone", zone)
	case zone != "" && l.isCluster(zone): // a simulation could not tell them apart
		return fail(CodeConflict, "give the zone another name", "%s is the name of a cluster", zone)
	}
	for _, node := range q.GetNodes() {
		if l.GetNodes()[node] == nil {
			return fail(CodeNotFound, protoyaml.DidYouMean(node, state.SortedKeys(l.GetNodes()), "nodes"),
				"there is no node %s", node)
		}
	}
	points := state.SortedKeys(state.PointZones(l.State))
	for _, point := range q.GetPoints() {
		isLeftOver := q.GetZone() == "" && l.GetCluster().GetPointSites()[point] != ""
		if !slices.Contains(points, point) && !isLeftOver {
			return fail(CodeNotFound, protoyaml.DidYouMean(point, points, "coordination points"),
				"there is no coordination point %s", point)
		}
	}
	return l.checkSpelling(q)
}

// checkSpelling refuses a second zone that differs only in letter case. Both would seem to survive each other's loss.
func (l *look) checkSpelling(q *v1.SetZoneRequest) error {
	others := health.LayoutOf(l.State)
	maps.DeleteFunc(others.Nodes, func(node, _ string) bool { return slices.Contains(q.GetNodes(), node) })
	maps.DeleteFunc(others.Points, func(point, _ string) bool { return slices.Contains(q.GetPoints(), point) })
	for _, zone := range others.Zones() {
		if zone != q.GetZone() && strings.EqualFold(zone, q.GetZone()) {
			return fail(CodeConflict, "write it the same way, or choose another name", "there is a zone %s", zone)
		}
	}
	return nil
}

func (s *server) setZone(ctx context.Context, q *v1.SetZoneRequest) (*v1.ApplyResponse, error) {
	return s.change(ctx, 0, commit, func(l *look) (*v1.Configuration, []config.Fault) {
		cfg := state.Configuration(l.State)
		for _, n := range cfg.GetNodes() {
			if slices.Contains(q.GetNodes(), n.GetName()) {
				n.Site = q.GetZone()
			}
		}
		points := state.Zones{}
		maps.Copy(points, cfg.GetCluster().GetPointSites())
		for _, point := range q.GetPoints() {
			points[point] = q.GetZone()
		}
		cfg.Cluster.PointSites = points.Known()
		return cfg, nil
	})
}

// forgetZones of points that go. A later point of the same name may stand elsewhere.
func (s *server) forgetZones(ctx context.Context, l *look, points []string) error {
	hasZone := func(point string) bool { return l.GetCluster().GetPointSites()[point] != "" }
	if !slices.ContainsFunc(points, hasZone) {
		return nil
	}
	_, err := s.setZone(ctx, &v1.SetZoneRequest{Points: points})
	return err
}

// unknownPointZones refuses these while a member would drop them from its exports.
func (l *look) unknownPointZones(cfg *v1.Configuration) []config.Fault {
	if len(cfg.GetCluster().GetPointSites()) == 0 || l.GetProtocol() >= state.PointZonesProtocol {
		return nil
	}
	return []config.Fault{{Path: "cluster, pointSites", Problem: "a member runs an older release without this setting",
		Fix: "upgrade all nodes; holdfast cluster security shows their versions"}}
}

// rezoned returns a layout as it is once some documents are applied.
func rezoned(old health.Layout, documents *v1.Configuration) health.Layout {
	next := health.Layout{Nodes: state.Zones{}, Points: maps.Clone(old.Points)}
	maps.Copy(next.Nodes, old.Nodes)
	maps.Copy(next.Nodes, state.ZonesOf(documents.GetNodes()))
	if cluster := documents.GetCluster(); cluster != nil {
		for point := range next.Points {
			next.Points[point] = cluster.GetPointSites()[point]
		}
	}
	return next
}

// zoneNotes warn of a layout that a new configuration brings.
func (l *look) zoneNotes(cfg *v1.Configuration) (notes []config.Fault) {
	old := health.LayoutOf(l.State)
	next := rezoned(health.Layout{Points: old.Points}, cfg)
	if maps.Equal(old.Nodes, next.Nodes) && maps.Equal(old.Points, next.Points) {
		return nil
	}
	warnings := next.Warnings()
	if len(old.Zones()) > 0 && len(next.Zones()) == 0 {
		warnings = []string{"no zone is left, so new mirrors ignore zones, and nothing tells what survives their loss"}
	}
	for _, warning := range warnings {
		notes = append(notes, config.Fault{Path: "cluster", Problem: warning, Note: true})
	}
	return notes
}

// zonePromises are those of the status, if a simulation only loses a zone of the live cluster.
func (s *server) zonePromises(l *look, steps []*v1.SimulateStep) []*v1.Promise {
	if len(steps) != 1 {
		return nil
	}
	zone := steps[0].GetFailSite()
	if l.isCluster(zone) || !slices.Contains(health.LayoutOf(l.State).Zones(), zone) {
		return nil
	}
	return health.PromisesOfZone(l.factsOf(l.status()), s.env(l), zone)
}
