package manager

import (
	"context"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// usagePatience is how long a command waits for a count. A longer one goes on, and the next command shows it.
const usagePatience = time.Second

// A usage is how much of a volume is no hole.
type usage struct {
	// bytes is the last count, or nil if there is none.
	bytes    *int64
	counting bool
}

// countUsed returns nil if the volume's disks can't tell.
func (g *group) countUsed(ctx context.Context, v *recordpb.Volume) *int64 {
	used := v.Length
	for at := int64(0); at < v.Length; {
		m, err := calls.Ask[*iodpb.HolesResponse](ctx, g.m.iod, &iodpb.HolesRequest{Volume: v.Id, Offset: at,
			Below: true})
		if err != nil || !m.Sparse || m.End <= at {
			return nil
		}
		used -= records.SpansOf(m.Bounds).Within(at, v.Length).Bytes()
		at = m.End
	}
	return &used
}

// usageOf a volume, for which a count begins unless one is under way.
func (g *group) usageOf(v *recordpb.Volume) *usage {
	if g.usages == nil {
		g.usages = map[string]*usage{}
	}
	u := g.usages[string(v.Id)]
	if u == nil {
		u = &usage{}
		g.usages[string(v.Id)] = u
	}
	if !u.counting {
		u.counting = true
		g.m.Go(func() { u.bytes, u.counting = g.countUsed(g.life, v), false })
	}
	return u
}

// addUsage to those of some volumes that are in these groups, and are served from disks of their own.
func (m *Manager) addUsage(ctx context.Context, list []*v1.VolumeInfo, groups ...*group) {
	usages := make([]*usage, len(list))
	for _, g := range groups {
		c := g.Config()
		for id := range g.usages {
			if layout.ByID(c, []byte(id)) == nil {
				delete(g.usages, id)
			}
		}
		for i, info := range list {
			if v := layout.Find(c, info.GetName()); info.GetGroup() == c.Name && len(v.GetPlexes()) > 0 && g.runs(v) {
				usages[i] = g.usageOf(v)
			}
		}
	}
	counting := func(u *usage) bool { return u != nil && u.counting }
	m.Within(ctx, usagePatience, func() bool { return !slices.ContainsFunc(usages, counting) })
	for i, u := range usages {
		if u != nil {
			list[i].Used = u.bytes
		}
	}
}

// relayoutStep is the one that was asked for, or a longer one than usual for a volume with many holes.
func (g *group) relayoutStep(ctx context.Context, v *recordpb.Volume, q *v1.RelayoutRequest) int64 {
	if q.Step != 0 || q.Reverse || layout.ThinStep(v.Length, 0) == 0 {
		return q.Step
	}
	u := g.usageOf(v)
	g.m.Within(ctx, 5*usagePatience, func() bool { return !u.counting })
	if u.bytes == nil {
		return 0
	}
	return layout.ThinStep(v.Length, *u.bytes)
}
