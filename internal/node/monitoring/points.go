package monitoring

import (
	"context"

	"github.com/holdfast-ha/holdfast/internal/node/history"
)

// Points are the machine's metrics now, for its history.
func (m Machine) Points(ctx context.Context) (all []history.Point, err error) {
	families, err := registry(func() *survey { return m.survey(ctx) }).Gather()
	for _, f := range families {
		for _, one := range f.GetMetric() {
			p := history.Point{Metric: f.GetName(), Value: one.GetGauge().GetValue()}
			if c := one.GetCounter(); c != nil {
				p.Value, p.Counter = c.GetValue(), true
			}
			for _, l := range one.GetLabel() {
				p.Labels = append(p.Labels, l.GetName(), l.GetValue())
			}
			all = append(all, p)
		}
	}
	return all, err
}
