package enrol

import (
	"context"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// setZones comes last, since a coordination point gets its zone once it is in use.
func (s *setupRun) setZones(ctx context.Context) error {
	have, err := operation.Ask[v1.ExportResponse](ctx, s.c.Ask, &v1.ExportRequest{HideSecrets: true})
	if err != nil {
		return err
	}
	for _, q := range s.Zones() {
		s.recordZone(q, have.GetConfiguration())
		if s.OnlyCheck {
			continue
		}
		m, err := operation.Ask[v1.SetZoneResponse](ctx, s.c.Ask, q)
		if err != nil {
			return err
		}
		if len(m.GetChanges()) > 0 {
			s.changes++
		}
		s.say("%s: %s", q.GetZone(), strings.Join(slices.Concat(q.GetNodes(), q.GetPoints()), ", "))
	}
	return nil
}

// recordZone records the nodes and points that are not in it yet.
func (s *setupRun) recordZone(q *v1.SetZoneRequest, have *v1.Configuration) {
	for _, node := range q.GetNodes() {
		if named.Find(have.GetNodes(), node).GetSite() != q.GetZone() {
			s.record("put the node %s into zone %s", node, q.GetZone())
		}
	}
	for _, point := range q.GetPoints() {
		if have.GetCluster().GetPointSites()[point] != q.GetZone() {
			s.record("put the coordination point %s into zone %s", point, q.GetZone())
		}
	}
}

// keepZones keeps the documents in want from undoing, on each run, what setZones has done.
func (s *setupRun) keepZones(want, have *v1.Configuration) {
	// Setup never removes a point, so one that the response file no longer names keeps its zone too.
	if cluster := want.GetCluster(); cluster != nil && len(cluster.PointSites) == 0 {
		cluster.PointSites = maps.Clone(have.GetCluster().GetPointSites())
	}
	for _, q := range s.Zones() {
		for _, node := range q.GetNodes() {
			if n := named.Find(want.GetNodes(), node); n != nil {
				n.Site = q.GetZone()
			}
		}
		for _, point := range q.GetPoints() {
			if want.GetCluster() == nil || have.GetCluster().GetPointSites()[point] != q.GetZone() {
				continue
			}
			if want.Cluster.PointSites == nil {
				want.Cluster.PointSites = map[string]string{}
			}
			want.Cluster.PointSites[point] = q.GetZone()
		}
	}
}
