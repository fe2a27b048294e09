package manager

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/tiering"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// keepTiering is the mover's fiber.
func (g *group) keepTiering() {
	for g.life.Err() == nil {
		c, wakeups := g.Config(), g.tendWakeups
		changed := func() bool { return g.Config().Generation != c.Generation }
		if len(c.Shiftings)+len(layout.Pools(c)) == 0 && !slices.ContainsFunc(c.Volumes, tiering.Vacating) {
			g.m.Until(g.life, changed)
			continue
		}
		if err := g.tiers.Tend(g.life); g.life.Err() == nil {
			_ = g.m.warnOnce(err, "moves between tiers wait", "group", c.Name)
		}
		g.m.Sleep(g.life, calls.RetryFirst)
		g.m.Within(g.life, time.Second, func() bool { return changed() || g.tendWakeups != wakeups })
	}
}

// tieredGroup implements [tiering.Group].
type tieredGroup struct{ *group }

func (g tieredGroup) Runs(v *recordpb.Volume) bool { return g.runs(v) }

func (g tieredGroup) TakesShifts(disk []byte) bool {
	d := layout.DiskByID(g.Config(), disk)
	return d != nil && g.isHealthy(d) && !g.disk(disk).failed
}

func (g tieredGroup) Edit(ctx context.Context, f func(*recordpb.Group) error) error {
	return g.group.Edit(ctx, records.ByVold(records.Progress), false, f)
}

func (g tieredGroup) Upkeep(ctx context.Context, f func(*recordpb.Group) error) error {
	return g.group.Upkeep(ctx, records.Progress, f)
}

func (g tieredGroup) Blocked(why string) {
	g.m.announce("volume.tier-blocked", "group %s: %s", g.Config().Name, why)
}

func (g tieredGroup) Advance(ctx context.Context, volume []byte) error {
	defer g.m.Lock(&g.change)()
	state, err := g.m.iod.State(ctx)
	c := g.Config()
	s, v := layout.ShiftingOf(c, volume), layout.ByID(c, volume)
	if err != nil || s == nil {
		return err
	}
	step := layout.DropShifting
	if v != nil && !layout.Void(c, s) && s.Phase != layout.Switched && g.tiers.Wants(c, v, s) {
		live := state.Volume(volume)
		decided, err := layout.Table(c, v)
		switch progress := live.GetShifting(); {
		case err != nil || live == nil || !sameTable(live.Table, decided):
			return err
		case calls.NoSpace(errtag.In(progress)):
			g.tiers.Failed(v, progress.Error+"; the disk is full: "+records.FullAdvice+", or move less data there")
			g.m.Go(func() { g.reclaimAbandoned(s) }) // it waits for this change
		case progress.GetError() != "":
			g.tiers.Failed(v, progress.Error+"; check the disks, and run holdfast volume scrub "+c.Name+"/"+v.Name)
		case !progress.GetReady():
			return nil
		default:
			step = layout.AdvanceShifting
		}
	}
	if s.Phase == layout.Switched {
		g.tiers.Succeeded(volume)
		g.tendWakeups++ // a disk may be empty now
	}
	return g.amend(ctx, records.ByVold(records.Progress), state, func(next *recordpb.Group) { step(next, volume) })
}

// reclaimAbandoned gives back the new places of a dropped shifting. They would keep a thin pool full for all volumes.
func (g tieredGroup) reclaimAbandoned(s *recordpb.Shifting) {
	var places []*recordpb.Subdisk
	for _, x := range s.Shifts {
		places = append(places, x.To)
	}
	g.AwaitChange()
	if r, err := g.reclaim(g.life, places); err != nil || len(r.Skipped) > 0 {
		g.m.Log.Warn("not all space of a failed move was given back; holdfast dg reclaim does that",
			"group", g.Config().Name, "disks", r.Skipped, "error", err)
	}
}

func (g tieredGroup) Heat(ctx context.Context, pool layout.Pool) (map[string]layout.Heat, error) {
	all := map[string]layout.Heat{}
	seconds := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
	for _, v := range pool.Volumes {
		q := &iodpb.HeatRequest{Volume: v.Id, HalfLife: int64(tiering.HalfLifeOf(pool.Policy).Seconds())}
		h, err := calls.Ask[*iodpb.HeatResponse](ctx, g.m.iod, q)
		switch {
		case err == nil:
			all[v.Name] = layout.Heat{
				Region: h.Region, Accesses: h.Accesses, Watched: seconds(h.Watched), Span: seconds(h.Span),
			}
		case KindOf(err) != NotFound && KindOf(err) != Refused:
			return nil, err
		}
	}
	return all, nil
}
