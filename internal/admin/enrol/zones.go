package enrol

import (
	"context"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// setZones comes last, since a coordination point gets its zone once it is in use.
func (s *setupRun) setZones(ctx context.Context) error {
	for _, q := range s.Zones() {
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
